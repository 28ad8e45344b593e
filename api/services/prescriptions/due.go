package prescriptions

import (
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The times of contract 2.11.
const (
	firstExpiry = 6  // months, of the first issue
	laterExpiry = 12 // months, of later ones

	day            = 24 * time.Hour
	activeExpiry   = 180 * day // after the last notification
	noClaimAfter   = 180 * day
	purgeAfter     = 365 * day
	responseKept   = 36 * day
	documentMonths = 18
)

// deletedAfter is how long a completed issue stays to be seen.
var deletedAfter = [endOfStatuses]time.Duration{
	Expired: 90 * day, Cancelled: 180 * day, NotDispensed: 30 * day, Claimed: 36 * day, NoClaimed: 36 * day,
}

// monthsAfter is t so many months later; the last day of the month where that month
// has no such day.
func monthsAfter(t time.Time, months int) time.Time {
	later := t.AddDate(0, months, 0)
	if later.Day() != t.Day() {
		later = later.AddDate(0, 0, -later.Day())
	}
	return later
}

// expiry is when the issue at a place expires; zero when it does not.
func (p *Prescription) expiry(place int) time.Time {
	issue := &p.Issues[place]
	switch {
	case issue.Status == Active:
		at := issue.Released
		if last := issue.last(); last != nil {
			at = last.At
		}
		return at.Add(activeExpiry)
	case !starts(EventExpire, issue.Status):
		return time.Time{}
	case place == 0:
		return monthsAfter(p.prescribed(), firstExpiry)
	}
	return monthsAfter(p.prescribed(), laterExpiry)
}

// turn is what the clock does to an issue, or with place -1 to the prescription.
type turn struct {
	at    time.Time
	event Event
	place int
}

// next is when something becomes due without anybody's message, and all that does then. The
// time is zero when nothing ever does. Of a prescription that is not shown any more nothing is left a year later, and not
// before its documents may go.
func (p *Prescription) next() (at time.Time, due []turn) {
	if !p.Deleted.IsZero() {
		at = p.Deleted.Add(purgeAfter)
		if documents := monthsAfter(p.Written, documentMonths); documents.After(at) {
			at = documents
		}
		return at, nil
	}
	for place := range p.Issues {
		both := [2]turn{{p.expiry(place), EventExpire, place}}
		switch issue := &p.Issues[place]; issue.Status {
		case PostDated:
			both[1] = turn{p.prescribed(), EventStart, place}
		case AwaitingRelease:
			both[1] = turn{p.download(place), EventStart, place}
		case Dispensed:
			both[1] = turn{issue.Completed.Add(noClaimAfter), EventNoClaim, place}
		}
		for _, t := range both {
			switch {
			case t.at.IsZero() || !at.IsZero() && t.at.After(at):
			case t.at.Equal(at):
				due = append(due, t)
			default:
				at, due = t.at, []turn{t}
			}
		}
	}
	if at.IsZero() {
		at = p.deletion()
		due = []turn{{at, EventDelete, -1}}
	}
	return at, due
}

// deletion is when a prescription, all of which is complete, is not shown any more.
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

// Due says what happens to a prescription, to the plan of a nominated release, or to an
// update that was remembered, whose time has come. One time a call: what is due behind it,
// after a move of the clock, has a due of its own.
//
// Where the clock was moved far, things happen as of the time when they were due: a
// prescription that expired half a year ago has been expired for that long.
func Due(tx *txn.Tx, key record.Key, now time.Time) error {
	if key.Table == record.PrescriptionReleases || key.Table == record.PrescriptionUpdates {
		tx.BlindDelete(key)
		return nil
	}
	p, found, err := load(tx, key)
	if err != nil || !found {
		return err
	}
	at, due := p.next()
	if at.IsZero() || at.After(now) {
		p.save(tx)
		return nil
	}
	if !p.Deleted.IsZero() {
		tx.Delete(key) // the alias stays, because it may be in another shard
		for rec, err := range tx.Untracked().Scan(p.Person, record.PrescriptionDocuments) {
			if err != nil {
				return err
			}
			if len(rec.Key.Rest) > keyLength && rec.Key.Rest[:keyLength] == p.ID.Key() {
				tx.BlindDelete(rec.Key)
			}
		}
		return nil
	}
	d := p.begin(due[0].event, "", Actor{}, max(due[0].place, 0), at)
	d.change.At = now
	for _, t := range due {
		// Another turn of the same time may have left nothing of it.
		switch {
		case t.event == EventDelete:
			d.Deleted = t.at
		case !starts(t.event, d.Issues[t.place].Status):
		case t.event == EventStart:
			d.take(t.place, EventStart, ToBeDispensed, nil)
		case t.event == EventNoClaim:
			d.take(t.place, EventNoClaim, NoClaimed, nil)
		case t.event == EventExpire:
			d.expire(t.place)
		}
	}
	return d.finish(tx)
}

// expire takes the step of the expiry timer. When the current issue expires, so do all
// later ones, and the last is the current one.
func (d *draft) expire(place int) {
	to := Expired
	if d.Issues[place].Status == Active {
		to = Dispensed
	}
	d.take(place, EventExpire, to, nil)
	if place < d.Current {
		return
	}
	for i := place + 1; i < len(d.Issues); i++ {
		if starts(EventExpire, d.Issues[i].Status) {
			d.take(i, EventExpire, Expired, nil)
		}
	}
	if place == d.Current {
		d.Current = len(d.Issues) - 1
	}
}
