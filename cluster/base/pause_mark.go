package base

// PauseMark is the point from which a request relies on the node's own look-ups in the control group, and on caches of
// them. The zero value means that no pause can make those out of date.
type PauseMark struct {
	// Suspected means that they may be out of date already: the machine has just been paused, or would not notice that.
	Suspected bool
	// Watched means that the node's method PausedSince has to decide.
	Watched bool
	// If set, Index is the control group's visible index, which a write can use as its [Premise]. Only a mark that is
	// suspected has one.
	Index uint64

	// Begun and Latest are the node's state when it made a watched mark: the number of readings of the outside clock
	// that had begun, and a pointer to its latest pause. Only that node interprets them.
	Begun  uint64
	Latest any
}
