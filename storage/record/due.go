package record

import (
	"encoding/binary"
	"math"
	"time"
)

// FieldDue is the posting field that holds a record's timer. The number is stored on disk. No search profile includes
// this field, so a search cannot reveal when a patient's records are due.
const FieldDue uint16 = math.MaxUint16

// Due returns a posting that schedules its record for processing at the given cluster time. Like any posting, it
// belongs to a single version: a later write must include it again to keep the timer. Times before the Unix epoch are
// clamped to the epoch.
func Due(at time.Time) Posting {
	return Posting{Field: FieldDue, Value: DueValue(at.UnixMicro())}
}

// DueValue encodes a time in Unix microseconds as a posting value. The encoding is eight big-endian bytes, so a shard's
// timers sort chronologically.
func DueValue(micros int64) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(max(micros, 0)))
}

// Due returns the time of a [FieldDue] posting in Unix microseconds. For any other posting, ok is false.
func (p Posting) Due() (micros int64, ok bool) {
	if p.Field != FieldDue || len(p.Value) != 8 {
		return 0, false
	}
	at := binary.BigEndian.Uint64(p.Value)
	return int64(min(at, math.MaxInt64)), true
}
