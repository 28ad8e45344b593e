package prescriptions

import (
	"slices"
	"time"

	"vertebra/api/fhir/calendar"
)

// leadDays is how long before the previous supply runs out a nominated release includes an issue.
const leadDays = 7

// releaseDate returns the start of the first day on which a nominated release includes the issue at an index.
func (p *Prescription) releaseDate(place int) time.Time {
	return calendar.DayOf(p.effectiveDate()).AddDays(p.SupplyDays*place - leadDays).Start()
}

// SuppliedBefore returns when the item at an index was last handed over in the issues before a number, or zero.
func (p *Prescription) SuppliedBefore(issue, item int) (last time.Time) {
	for place := range issue - 1 {
		last = latest(last, p.Issues[place].Items[item].Dispensed)
	}
	return last
}

// advance moves the current issue past those that are completed, including cancelled and expired ones. After the
// validity period, an issue that has been returned or has become current expires at once.
func (d *draft) advance() {
	for d.prescription.Current < len(d.prescription.Issues)-1 && d.prescription.CurrentIssue().Status.Completed() {
		d.prescription.Current++
		if d.prescription.CurrentIssue().Status != FutureIssue {
			continue
		}
		to := AwaitingRelease
		if !d.prescription.releaseDate(d.prescription.Current).After(d.now) {
			to = ToBeDispensed
		}
		d.applyStep(d.prescription.Current, EventCurrent, to, nil)
		active := func(item ItemState) bool { return activeItems.has(item.Status) }
		if !slices.ContainsFunc(d.prescription.CurrentIssue().Items, active) { // each item has had its last issue
			d.applyStep(d.prescription.Current, EventExpire, Expired, nil)
		}
	}
	d.expireAfterValidity()
}

// revert makes a reopened issue current again. If a later issue has been released, both proceed independently.
func (d *draft) revert(place int) {
	for i := place + 1; i <= d.prescription.Current; i++ {
		if d.prescription.Issues[i].Release != "" || len(d.prescription.Issues[i].Notifications) > 0 {
			return
		}
	}
	for i := place + 1; i <= d.prescription.Current; i++ {
		if s := d.prescription.Issues[i].Status; s == AwaitingRelease || s == ToBeDispensed {
			d.applyStep(i, EventRevert, FutureIssue, nil)
		}
	}
	d.prescription.Current = min(d.prescription.Current, max(place, 0))
}
