package placement

import "time"

// Backups reports how recent the backups are, in cluster time.
type Backups struct {
	// Last is the time of the last successful backup, or zero if there is none.
	Last time.Time `json:"last,omitzero"`
	// Restorable is the latest point in time that can be restored. It is zero without log shipping.
	Restorable time.Time `json:"restorable,omitzero"`
}

// line returns the status line about backups, including the newline.
func (b *Backups) line(now time.Time) string {
	switch {
	case b == nil:
		return ""
	case b.Last.IsZero():
		return "no backup has been taken\n"
	case b.Restorable.IsZero():
		return "last backup " + formatElapsed(b.Last, now) + " ago\n"
	}
	return "last backup " + formatElapsed(b.Last, now) + " ago, restorable up to " + formatElapsed(b.Restorable, now) + " ago\n"
}
