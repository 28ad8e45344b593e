package prescriptions

import (
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// giveReturn is the rule that takes a prescription back from a pharmacy that has
// handed over nothing. What was to be cancelled is cancelled then.
func giveReturn(tx *txn.Tx, p *Prescription, t *Return, now time.Time) (Result, error) {
	if said := p.said(t.Message, EventReturn); said != nil {
		return p.replayIf(tx, said, p.sameIssue(said, t.Issue) && !p.releasedSince(said, t.Release))
	}
	place, err := p.issueOf(t.Issue, releasedBy(t.Release), func(i *Issue) bool {
		return starts(EventReturn, i.Status) && i.dispensedBy(t.By)
	}, func(i *Issue) bool { return starts(EventReturn, i.Status) })
	if err != nil {
		return Result{}, err
	}
	if !starts(EventReturn, p.Issues[place].Status) {
		return Result{}, InvalidTransition
	}
	if err := p.returnedBefore(tx, place, t); err != nil {
		return Result{}, err
	}
	d := p.begin(EventReturn, t.Message, t.By, place, now)
	d.change.Reason, d.change.Reference = t.Reason, t.Release
	if d.giveBack(place) {
		// What was marked for cancellation while it was with the dispenser is cancelled now.
		for k := range d.Issues[place].Items {
			if asked := d.Issues[place].Items[k].Cancellation; asked.Asked() {
				d.cancelIn(place, k, asked)
			}
		}
		d.advance()
	}
	if err := d.finish(tx); err != nil {
		return Result{}, err
	}
	return Result{
		At: now, Prescription: p, Issue: number(place), Item: -1, Response: t.Release, Subsequent: p.toBeTold(&d.change),
	}, p.tellLater(tx, &d.change)
}

// returnedBefore refuses a return that comes late: of an earlier release, or of a pharmacy
// that had the prescription before the one that has it now and would take it from that one.
//
// Nothing else is asked of the sender. Pharmacies name releases by ids of their own, and
// the prescriber as the organisation.
func (p *Prescription) returnedBefore(r record.Reader, place int, t *Return) error {
	issue := &p.Issues[place]
	if releasedBy(t.Release)(issue) {
		return nil
	}
	if p.released(t.Release) != nil {
		return InvalidTransition
	}
	if t.By.Organisation == "" || strings.EqualFold(t.By.Organisation, p.Prescriber.Organisation) || issue.dispensedBy(t.By) {
		return nil
	}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Event == EventRelease && strings.EqualFold(c.By.Organisation, t.By.Organisation) {
			return p.heldBy(r, place, t.By)
		}
	}
	return nil
}

// releasedSince reports whether a message follows a release that came after a change. It is
// not the message that made the change then, though it has its id.
func (p *Prescription) releasedSince(c *Change, response string) bool {
	release := p.released(response)
	return release != nil && release.Sequence > c.Sequence
}
