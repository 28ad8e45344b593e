package prescriptions

import (
	"slices"
	"time"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/txn"
)

// amendDay is the last day of the following month on which a claim can be amended.
const amendDay = 5

// claim applies a claim, or an amendment of the latest one.
func claim(tx *txn.Tx, p *Prescription, c *Claim, now time.Time) (Result, error) {
	if earlier := p.findChange(c.Message, EventClaim, EventAmendClaim); earlier != nil {
		same, err := p.matchesDocument(tx, documentClaim+string(c.Message), c.Same)
		if err != nil {
			return Result{}, err
		}
		return p.replayIf(tx, earlier, same && p.sameIssue(earlier, c.Issue))
	}
	event, fits := EventClaim, func(i *Issue) bool { return i.Status == Dispensed }
	if c.Replaces != "" {
		event, fits = EventAmendClaim, p.claimedAs(c.Replaces)
	}
	place, err := p.issueOf(c.Issue, fits)
	if err != nil {
		return Result{}, err
	}
	issue := &p.Issues[place]
	if err := issue.claimable(c, now); err != nil {
		return Result{}, err
	}
	if err := p.checkHolder(tx, place, c.By); err != nil {
		return Result{}, err
	}
	d := p.begin(event, c.Message, c.By, place, now)
	d.change.Reference = string(c.Replaces)
	if d.applyStep(place, event, Claimed, nil) {
		issue.Claims = append(issue.Claims, AcceptedClaim{c.Message, now})
	}
	d.attach(documentClaim+string(c.Message), c.Body)
	return Result{At: now, Prescription: p, Issue: number(place), Item: -1}, d.finish(tx)
}

// claimedAs returns a predicate for the issue that has the replaced claim. If none has, it matches any claimed issue.
func (p *Prescription) claimedAs(replaced MessageID) func(*Issue) bool {
	made := func(i *Issue) bool {
		return slices.ContainsFunc(i.Claims, func(m AcceptedClaim) bool { return sameUUID(string(m.Message), string(replaced)) })
	}
	for i := range p.Issues {
		if made(&p.Issues[i]) {
			return made
		}
	}
	return func(i *Issue) bool { return i.Status == Claimed }
}

// claimable checks that a new claim is for a dispensed issue, and that an amendment replaces the latest claim in time.
func (i *Issue) claimable(c *Claim, now time.Time) error {
	if c.Replaces == "" {
		if !isValidFrom(EventClaim, i.Status) {
			return NotClaimable
		}
		return nil
	}
	if !isValidFrom(EventAmendClaim, i.Status) && !isValidFrom(EventClaim, i.Status) {
		return NotClaimable
	}
	if len(i.Claims) == 0 || !sameUUID(string(i.Claims[len(i.Claims)-1].Message), string(c.Replaces)) {
		return NotTheLast
	}
	lastDay := calendar.DayOf(i.Claims[0].At).LastOfMonth().AddDays(amendDay)
	if calendar.DayOf(now) > lastDay {
		return AmendTooLate
	}
	return nil
}
