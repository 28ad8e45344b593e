package prescriptions

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// unreleasable maps a status to the error for a release. The default is InvalidTransition.
var unreleasable = [endOfStatuses]Refusal{
	WithDispenser: AnotherDispenser, Active: AnotherDispenser,
	Expired: IsExpired, Cancelled: IsCancelled, Placeholder: IsCancelled,
	Dispensed: IsDispensed, NotDispensed: IsDispensed, Claimed: IsDispensed, NoClaimed: IsDispensed,
}

// release releases one prescription to a pharmacy. If nominated is set, it must still be nominated to that pharmacy,
// and its download date must have come.
func release(tx *txn.Tx, key Candidate, c *Release, nominated bool, now time.Time) (Result, error) {
	p, found, err := loadVisible(tx, key.Person, key.ID)
	switch {
	case err != nil:
		return Result{}, err
	case !found:
		return Result{}, NotFound
	}
	p.CatchUp(now)
	if earlier := p.findRelease(c.Response); earlier != nil {
		replay, err := p.replay(tx, earlier)
		if err == nil && !replay.Failed && !p.IssueAt(earlier.Issue).isOutUnder(c.Response) {
			err = ReleaseEnded
		}
		return replay, err
	}
	if nominated && p.Nominated != c.By.Organisation {
		return Result{}, NotFound
	}
	// The earliest ready issue precedes the current one if it was returned after the next issue was released.
	place := slices.IndexFunc(p.Issues, func(i Issue) bool { return isValidFrom(EventRelease, i.Status) })
	if place < 0 {
		place = p.Current
	}
	issue := &p.Issues[place]
	early := issue.Status == AwaitingRelease && !nominated
	if !early && !isValidFrom(EventRelease, issue.Status) {
		return Result{}, p.unreleasable(tx)
	}
	if err := checkPatient(tx, p.Person); err != nil {
		return Result{}, err
	}
	d := p.begin(EventRelease, MessageID(c.Response), c.By, place, now)
	d.change.Reference = c.Response
	if early {
		d.applyStep(place, EventStart, ToBeDispensed, nil)
	}
	d.applyStep(place, EventRelease, WithDispenser, nil)
	issue.Release, issue.Released, issue.Dispenser = c.Response, now, c.By
	holder := Holder{Owner: c.Owner, Agent: c.Agent}
	if body, err := encode(holder.code); err == nil {
		d.attach(documentOfHolder(c.Response), body)
	} else {
		return Result{}, err
	}
	order, err := p.OrderBody(tx.Untracked())
	if err != nil {
		return Result{}, err
	}
	fails := p.SignatureFails || c.SignatureFails != nil && c.SignatureFails(p, order)
	result := Result{At: now, Prescription: p, Issue: number(place), Item: -1, Response: c.Response, Failed: fails, Body: order}
	result.Holder = Holder{Actor: c.By, Owner: c.Owner, Agent: c.Agent}
	if fails {
		d.change.Reason = ReasonSignature
		d.returnIssue(place)
	}
	result.Items = d.change.finalItemStatuses()
	return result, d.finish(tx)
}

// checkPatient rejects a release for a patient who has died or has a new identity. Either ends the prescriptions, but
// not always in the transaction that records it.
func checkPatient(r record.Reader, person record.Subject) error {
	dead, err := deceased(r, person)
	if err != nil || dead {
		return cmp.Or(err, error(IsCancelled))
	}
	decision, err := people.DecisionOf(r, fhir.Number(person))
	if decision.Kind == people.DecidedNewIdentity {
		return NotFound
	}
	return err
}

// isOutUnder reports whether the issue is still out under the given release.
func (i *Issue) isOutUnder(release string) bool {
	return sameUUID(i.Release, release) && !i.Status.Completed()
}

// ReasonSignature is the reason code for the automatic return of a prescription with an invalid signature.
const ReasonSignature = "0005"

// findRelease returns the log entry of the release with the given response ID, or nil.
func (p *Prescription) findRelease(response string) *Change {
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Event == EventRelease && response != "" && sameUUID(c.Reference, response) {
			return c
		}
	}
	return nil
}

func (p *Prescription) unreleasable(r record.Reader) error {
	switch why := unreleasable[p.CurrentIssue().Status]; why {
	case 0:
		return InvalidTransition
	case AnotherDispenser:
		holder, err := p.HolderOf(r, p.IssueNumber())
		if err != nil {
			return err
		}
		return &HeldError{holder}
	default:
		return why
	}
}

// checkHolder returns a *HeldError if a message names an organisation other than the issue's dispenser. The token's
// organisation is not checked, because systems send messages on behalf of pharmacies.
func (p *Prescription) checkHolder(r record.Reader, place int, by Actor) error {
	if by.Organisation == "" || p.Issues[place].Dispenser.Organisation == "" || p.Issues[place].dispensedBy(by) {
		return nil
	}
	held, err := p.HolderOf(r, number(place))
	if err != nil {
		return err
	}
	return &HeldError{held}
}

// dispensedBy reports whether the sender's organisation is the issue's dispenser.
func (i *Issue) dispensedBy(by Actor) bool {
	return i.Dispenser.Organisation != "" && strings.EqualFold(by.Organisation, i.Dispenser.Organisation)
}

// returnIssue makes an issue available to any pharmacy again, and ends the nomination, unless the patient has moved
// that to another pharmacy.
func (d *draft) returnIssue(place int) bool {
	if !d.applyStep(place, EventReturn, ToBeDispensed, nil) {
		return false
	}
	p := d.prescription
	issue := &p.Issues[place]
	moved := len(p.Nominations) > 0 && p.Nominated != issue.Dispenser.Organisation
	if p.Nominated != "" && !moved {
		p.nominate("", d.now)
	}
	issue.Release, issue.Released, issue.Dispenser = "", time.Time{}, Actor{}
	return true
}
