package placement

import "time"

// Backups is what a status says of backups, in cluster time.
type Backups struct {
	// Last is the moment of the last good backup; zero where none was taken.
	Last time.Time `json:"last,omitzero"`
	// Restorable is the newest moment that the archive has; zero unless the log is shipped.
	Restorable time.Time `json:"restorable,omitzero"`
}

// line is the line of the status, with its end.
func (b *Backups) line(now time.Time) string {
	switch {
	case b == nil:
		return ""
	case b.Last.IsZero():
		return "no backup has been taken\n"
	case b.Restorable.IsZero():
		return "last backup " + lasted(b.Last, now) + " ago\n"
	}
	return "last backup " + lasted(b.Last, now) + " ago, restorable up to " + lasted(b.Restorable, now) + " ago\n"
}
