package record

import (
	"errors"
	"time"
)

// Moment is a consistent point in time across all shards. It identifies log indexes by slot range rather than by shard,
// so it remains valid after splits and merges.
type Moment struct {
	Time time.Time `json:"time"`
	// Spans cover every slot exactly once, in order, including ControlSlot.
	Spans []Span `json:"spans"`
}

// Span holds the visible log index for the slots from Low to High inclusive.
type Span struct {
	Low   Slot   `json:"low"`
	High  Slot   `json:"high"`
	Index uint64 `json:"index"`
}

// ErrMomentGone indicates that record versions visible at a [Moment] have been garbage collected.
var ErrMomentGone = errors.New("record: the moment is no longer kept")

// SpanOf returns the span that contains slot.
func (m Moment) SpanOf(slot Slot) Span {
	for _, s := range m.Spans {
		if slot <= s.High {
			return s
		}
	}
	return Span{Low: slot, High: slot}
}

// Cursor is a position in the sequence of all subjects, ordered by slot and then by subject. It points just past the
// subject After in Slot.
type Cursor struct {
	Slot  Slot   `json:"slot"`
	After string `json:"after,omitempty"`
}

// CursorAfter returns the position immediately after s.
func CursorAfter(s Subject) Cursor { return Cursor{s.Slot(), string(s)} }

// Done reports whether the cursor is past the last subject of the data shards.
func (c Cursor) Done() bool { return c.Slot >= Slots }
