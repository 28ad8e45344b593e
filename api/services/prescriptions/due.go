package prescriptions

import (
	"strings"
	"time"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The expiry and retention periods.
const (
	firstExpiry = 6  // months, for the first issue
	laterExpiry = 12 // months, for later issues

	day            = 24 * time.Hour
	activeExpiry   = 180 * day // after the last notification
	noClaimAfter   = 180 * day
	purgeAfter     = 365 * day
	responseKept   = 36 * day
	documentMonths = 18
)

// deletedAfter is how long a completed issue remains visible.
var deletedAfter = [endOfStatuses]time.Duration{
	Expired: 90 * day, Cancelled: 180 * day, NotDispensed: 30 * day, Claimed: 36 * day, NoClaimed: 36 * day,
}

// expiry returns when the issue at an index expires, or zero if it cannot.
func (p *Prescription) expiry(place int) time.Time {
	issue := &p.Issues[place]
	switch {
	case issue.Status == Active:
		at := issue.Released
		if last := issue.last(); last != nil {
			at = last.At
		}
		return at.Add(activeExpiry)
	case !isValidFrom(EventExpire, issue.Status):
		return time.Time{}
	}
	months := laterExpiry
	if place == 0 {
		months = firstExpiry
	}
	at := calendar.AddMonths(p.effectiveDate(), months)
	if !awaitingRelease.has(issue.Status) {
		return at
	}
	if until := p.validUntil(); !until.IsZero() && until.Before(at) {
		return until
	}
	return at
}

// scheduledEvent is a scheduled event for an issue, or for the whole prescription if the index is -1.
type scheduledEvent struct {
	at    time.Time
	event Event
	index int
}

// nextDue returns the earliest due time, or zero if there is none, and all events that are due then. For a deleted
// prescription it returns the time of the purge: a year later, but not before its documents' retention ends.
func (p *Prescription) nextDue() (at time.Time, due []scheduledEvent) {
	if !p.Deleted.IsZero() {
		at = p.Deleted.Add(purgeAfter)
		if documents := calendar.AddMonths(p.Written, documentMonths); documents.After(at) {
			at = documents
		}
		return at, nil
	}
	var expiry time.Time
	for place := range p.Issues {
		// Consecutive future issues expire together, and a repeat can have 99 of them.
		if place < 2 || p.Issues[place].Status != FutureIssue || p.Issues[place-1].Status != FutureIssue {
			expiry = p.expiry(place)
		}
		both := [2]scheduledEvent{{expiry, EventExpire, place}}
		switch issue := &p.Issues[place]; issue.Status {
		case PostDated:
			both[1] = scheduledEvent{p.effectiveDate(), EventStart, place}
		case AwaitingRelease:
			both[1] = scheduledEvent{p.releaseDate(place), EventStart, place}
		case Dispensed:
			both[1] = scheduledEvent{issue.Completed.Add(noClaimAfter), EventNoClaim, place}
		}
		for _, t := range both {
			switch {
			case t.at.IsZero() || !at.IsZero() && t.at.After(at):
			case t.at.Equal(at):
				due = append(due, t)
			default:
				at, due = t.at, []scheduledEvent{t}
			}
		}
	}
	if at.IsZero() {
		at = p.deletion()
		due = []scheduledEvent{{at, EventDelete, -1}}
	}
	return at, due
}

// deletion returns when a completed prescription stops being visible.
func (p *Prescription) deletion() (at time.Time) {
	for i := range p.Issues {
		issue := &p.Issues[i]
		since := issue.Completed
		if issue.Status == Claimed && len(issue.Claims) > 0 {
			since = issue.Claims[len(issue.Claims)-1].At
		}
		if end := since.Add(deletedAfter[issue.Status]); end.After(at) {
			at = end
		}
	}
	return at
}

// Due is the timer for prescriptions, release plans and stored status updates. Each call handles one due time and
// schedules the next.
//
// An overdue event takes effect as of its due time, so a delayed timer does not extend the periods that follow.
//
// Guard: a document is written together with its prescription, which is a precondition.
func Due(tx *txn.Tx, key record.Key, now time.Time) error {
	if key.Table == record.PrescriptionReleases || key.Table == record.PrescriptionUpdates {
		tx.BlindDelete(key)
		return nil
	}
	p, found, err := load(tx, key)
	if err != nil || !found {
		return err
	}
	at, due := p.nextDue()
	if at.IsZero() || at.After(now) {
		p.save(tx)
		return nil
	}
	if !p.Deleted.IsZero() {
		tx.Delete(key) // the alias stays, because it may be in another shard
		first := p.documentKey("")
		for rec, err := range tx.Untracked().ScanFrom(first.Subject, first.Table, first.Rest) {
			if err != nil || !strings.HasPrefix(rec.Key.Rest, first.Rest) {
				return err
			}
			tx.BlindDelete(rec.Key)
		}
		return nil
	}
	return p.applyDue(at, due).finish(tx)
}

// applyDue applies the events that are due at one time.
func (p *Prescription) applyDue(at time.Time, due []scheduledEvent) *draft {
	d := p.begin(due[0].event, "", Actor{}, max(due[0].index, 0), at)
	for _, t := range due {
		// An earlier event with the same due time may have made this one obsolete.
		switch {
		case t.event == EventDelete:
			d.prescription.Deleted = t.at
		case !isValidFrom(t.event, d.prescription.Issues[t.index].Status):
		case t.event == EventStart:
			d.applyStep(t.index, EventStart, ToBeDispensed, nil)
		case t.event == EventNoClaim:
			d.applyStep(t.index, EventNoClaim, NoClaimed, nil)
		case t.event == EventExpire:
			d.expire(t.index)
		}
	}
	return d
}

// expire expires an issue. If that is the current issue, all later ones expire too, and the last becomes current.
func (d *draft) expire(place int) {
	to := Expired
	if d.prescription.Issues[place].Status == Active {
		to = Dispensed
	}
	d.applyStep(place, EventExpire, to, nil)
	if place < d.prescription.Current {
		return
	}
	for i := place + 1; i < len(d.prescription.Issues); i++ {
		if isValidFrom(EventExpire, d.prescription.Issues[i].Status) {
			d.applyStep(i, EventExpire, Expired, nil)
		}
	}
	if place == d.prescription.Current {
		d.prescription.Current = len(d.prescription.Issues) - 1
	}
}
