package prescriptions

import (
	"slices"
	"time"
)

// lead is how long before the last issue is used up the next may be downloaded.
const lead = 7 * 24 * time.Hour

// download is when the issue at a place may be released: its date less the lead, from
// the beginning of that day (contract 2.10).
func (p *Prescription) download(place int) time.Time {
	y, m, day := p.prescribed().UTC().Date()
	return time.Date(y, m, day+p.SupplyDays*place, 0, 0, 0, 0, time.UTC).Add(-lead)
}

// advance makes the next issue the current one for as long as the current one is
// complete. What was cancelled or has expired in the meantime is passed over.
func (d *draft) advance() {
	for d.Current < len(d.Issues)-1 && d.CurrentIssue().Status.Completed() {
		d.Current++
		if d.CurrentIssue().Status != FutureIssue {
			continue
		}
		to := AwaitingRelease
		if !d.download(d.Current).After(d.now) {
			to = ToBeDispensed
		}
		d.take(d.Current, EventCurrent, to, nil)
		active := func(item ItemState) bool { return activeItems.has(item.Status) }
		if !slices.ContainsFunc(d.CurrentIssue().Items, active) { // each item has had its last issue
			d.take(d.Current, EventExpire, Expired, nil)
		}
	}
}

// revert makes an issue that is not complete any more the current one again, unless a
// later one has been given out meanwhile: then both go their ways.
func (d *draft) revert(place int) {
	for i := place + 1; i <= d.Current; i++ {
		if d.Issues[i].Release != "" || len(d.Issues[i].Notifications) > 0 {
			return
		}
	}
	for i := place + 1; i <= d.Current; i++ {
		if s := d.Issues[i].Status; s == AwaitingRelease || s == ToBeDispensed {
			d.take(i, EventRevert, FutureIssue, nil)
		}
	}
	d.Current = min(d.Current, max(place, 0))
}
