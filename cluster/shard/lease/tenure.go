package lease

// Tenure is a replica's state of leadership.
type Tenure struct {
	// Leading means that the replica leads Term, and has applied the entry at Marker, which it appended in that term.
	Leading      bool
	Term, Marker uint64
	// Released is the newest entry that the replica has released to a member, which may already show it.
	Released uint64
}

// Needed returns the index from which the leader's visible index covers all that other replicas could show when t was
// obtained. The marker covers earlier leaders, because leases can keep a new leader's visible index below theirs.
func (t Tenure) Needed() uint64 { return max(t.Marker, t.Released) }

// ReadIndex returns the index that must be visible before the leader serves a read without a lease, given the term
// that a majority has confirmed. It returns false if the replica does not lead that term.
func (t Tenure) ReadIndex(confirmed uint64) (index uint64, ok bool) {
	return t.Needed(), t.Leading && t.Term == confirmed
}

// ShowsMarker reports whether the replica leads, and its visible index covers all that earlier leaders made visible.
//
// If t was obtained after a lease was checked, no replica then showed more than this one, apart from the entries up to
// Released: a later leader shows nothing until the holder has its marker, and hence its term.
func (t Tenure) ShowsMarker(visible uint64) bool { return t.Leading && visible >= t.Marker }

// IsCurrent is like ShowsMarker, but also requires the released entries, so that no replica was ahead of this one.
func (t Tenure) IsCurrent(visible uint64) bool {
	return t.ShowsMarker(visible) && visible >= t.Released
}
