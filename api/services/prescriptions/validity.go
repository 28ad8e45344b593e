package prescriptions

import (
	"time"

	"vertebra/api/fhir/calendar"
)

// awaitingRelease holds the statuses of an issue that is next in turn, and that no pharmacy has. The end of the
// validity period expires only these: a pharmacy must still be able to report what it has supplied.
const awaitingRelease = statusSet(1<<AwaitingRelease | 1<<ToBeDispensed | 1<<PostDated)

// LastValidInstant returns the value of Order.End for a validity period whose end was written with the given date, and
// begins at the given instant. Validity lasts to the end of that British day, or through the second of end if that is
// later.
func LastValidInstant(written calendar.Day, end time.Time) time.Time {
	return latest(written.End(), end.Truncate(time.Second).Add(time.Second)).Add(-time.Microsecond)
}

// validUntil returns the first instant after the validity period. It returns zero if the period has no end, or had
// already ended when the order arrived.
func (p *Prescription) validUntil() time.Time {
	if p.End.IsZero() {
		return time.Time{}
	}
	until := p.End.Add(time.Microsecond)
	if until.Nanosecond() != 0 {
		until = LastValidInstant(probableDate(p.End), p.End).Add(time.Microsecond)
	}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Event == EventOrder && c.At.Before(until) {
			return until
		}
	}
	return time.Time{}
}

// probableDate returns the date with which an end was most likely written. Releases before 0.5 stored only its instant,
// which is ambiguous in the first hour of a summer day. The later date is assumed there, because an expiry cannot be
// undone, except for the common 23:59:59Z. BackfillTimers replaces the estimate with the date in the order.
func probableDate(end time.Time) calendar.Day {
	if hour, minute, second := end.UTC().Clock(); hour == 23 && minute == 59 && second == 59 {
		return calendar.Date(end.UTC().Date())
	}
	return calendar.DayOf(end)
}

// expireAfterValidity expires the issues that await release, if the validity period has ended.
func (d *draft) expireAfterValidity() {
	if until := d.prescription.validUntil(); until.IsZero() || d.now.Before(until) {
		return
	}
	for i := range d.prescription.Issues {
		if awaitingRelease.has(d.prescription.Issues[i].Status) {
			d.expire(i)
		}
	}
}

// OnBritishDay returns t with an offset under which its date is the British one. That is UTC, except in the first hour
// of a summer day.
func OnBritishDay(t time.Time) time.Time {
	if calendar.DayOf(t) == calendar.Date(t.UTC().Date()) {
		return t.UTC()
	}
	return calendar.Local(t)
}

// latest returns the later of two times.
func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
