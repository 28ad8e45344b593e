package prescriptions

import (
	"slices"
	"time"
)

// lead is how long before the previous supply runs out an issue can be released.
const lead = 7 * 24 * time.Hour

// releaseDate returns the start of the first day on which the issue at an index can be released.
func (p *Prescription) releaseDate(place int) time.Time {
	y, m, day := p.effectiveDate().UTC().Date()
	return time.Date(y, m, day+p.SupplyDays*place, 0, 0, 0, 0, time.UTC).Add(-lead)
}

// advance moves the current issue past those that are completed, including cancelled and expired ones.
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
