package prescriptions

import (
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// applyReturn returns an issue from which nothing was dispensed, and applies its pending cancellations.
func applyReturn(tx *txn.Tx, p *Prescription, t *Return, now time.Time) (Result, error) {
	if earlier := p.findChange(t.Message, EventReturn); earlier != nil {
		return p.replayIf(tx, earlier, p.sameIssue(earlier, t.Issue) && !p.releasedSince(earlier, t.Release))
	}
	place, err := p.issueOf(t.Issue, releasedBy(t.Release), func(i *Issue) bool {
		return isValidFrom(EventReturn, i.Status) && i.dispensedBy(t.By)
	}, func(i *Issue) bool { return isValidFrom(EventReturn, i.Status) })
	if err != nil {
		return Result{}, err
	}
	if !isValidFrom(EventReturn, p.Issues[place].Status) {
		return Result{}, InvalidTransition
	}
	if err := p.checkLateReturn(tx, place, t); err != nil {
		return Result{}, err
	}
	if err := p.checkThirdParty(tx, place, t.By, t.Sender); err != nil {
		return Result{}, err
	}
	d := p.begin(EventReturn, t.Message, t.By, place, now)
	d.change.Reason, d.change.Reference = t.Reason, t.Release
	if d.returnIssue(place) {
		for k := range d.prescription.Issues[place].Items {
			if asked := d.prescription.Issues[place].Items[k].Cancellation; asked.IsRequested() {
				d.cancelIn(place, k, asked)
			}
		}
		d.advance()
	}
	d.attach(documentReturn+string(t.Message), t.Body)
	if err := d.finish(tx); err != nil {
		return Result{}, err
	}
	return Result{
		At: now, Prescription: p, Issue: number(place), Item: -1, Response: t.Release, Subsequent: p.cancelledItems(&d.change),
	}, p.emitCancellations(tx, &d.change)
}

// checkLateReturn rejects a late return: one that names an earlier release, or comes from a previous holder. It would
// take the prescription from the pharmacy that has it now.
//
// An unknown release proves nothing, because pharmacies send their own release IDs.
func (p *Prescription) checkLateReturn(r record.Reader, place int, t *Return) error {
	issue := &p.Issues[place]
	if releasedBy(t.Release)(issue) {
		return nil
	}
	if p.findRelease(t.Release) != nil {
		return InvalidTransition
	}
	if t.By.Organisation == "" || strings.EqualFold(t.By.Organisation, p.Prescriber.Organisation) || issue.dispensedBy(t.By) {
		return nil
	}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Event == EventRelease && strings.EqualFold(c.By.Organisation, t.By.Organisation) {
			return p.checkHolder(r, place, t.By)
		}
	}
	return nil
}

// checkThirdParty rejects a return or a withdrawal that names neither the issue's holder nor its prescriber, unless the
// token is the holder's. It would let a second pharmacy supply what the first still holds.
//
// Pharmacies' systems name the prescriber. The token alone cannot decide, because a locum's role is at another
// organisation.
func (p *Prescription) checkThirdParty(r record.Reader, place int, named Actor, sender string) error {
	if strings.EqualFold(named.Organisation, p.Prescriber.Organisation) || p.Issues[place].dispensedBy(Actor{Organisation: sender}) {
		return nil
	}
	return p.checkHolder(r, place, named)
}

// releasedSince reports whether the given release came after a change. A message that names such a release cannot be a
// retry of that change, even if it has the same ID.
func (p *Prescription) releasedSince(c *Change, response string) bool {
	release := p.findRelease(response)
	return release != nil && release.Sequence > c.Sequence
}
