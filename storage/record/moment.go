package record

import (
	"errors"
	"time"
)

// Moment is one moment of all shards. It names log indexes by slot, so it holds after splits and merges.
type Moment struct {
	Time time.Time `json:"time"`
	// Spans have every slot once, in their order, the control group's too.
	Spans []Span `json:"spans"`
}

// Span is the log index that was visible of the slots from Low to High.
type Span struct {
	Low   Slot   `json:"low"`
	High  Slot   `json:"high"`
	Index uint64 `json:"index"`
}

// ErrMomentGone: versions that were visible at a moment have been collected.
var ErrMomentGone = errors.New("record: the moment is no longer kept")

// Of returns the span of a slot.
func (m Moment) Of(slot Slot) Span {
	for _, s := range m.Spans {
		if slot <= s.High {
			return s
		}
	}
	return Span{Low: slot, High: slot}
}

// Cursor is a place in the order of all subjects, which is by slot and then by subject: behind After in Slot.
type Cursor struct {
	Slot  Slot   `json:"slot"`
	After string `json:"after,omitempty"`
}

// CursorBehind is the place right behind a subject.
func CursorBehind(s Subject) Cursor { return Cursor{s.Slot(), string(s)} }

// Ended reports whether the cursor is behind all subjects of the data shards.
func (c Cursor) Ended() bool { return c.Slot >= Slots }
