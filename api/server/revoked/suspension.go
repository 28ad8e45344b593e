package revoked

import (
	"encoding/binary"
	"time"

	"vertebra/api/framework/trust"
)

// suspensionBytes is the encoded size of a trust.Suspension.
const suspensionBytes = 72

func appendSuspension(b bucket, s trust.Suspension) bucket {
	b, _ = binary.Append(b, binary.BigEndian, &s) // it fails only for a type without a fixed size
	return b
}

// decodeSuspension returns the zero value for nil.
func decodeSuspension(value []byte) trust.Suspension {
	if value == nil {
		return trust.Suspension{}
	}
	var s trust.Suspension
	_, _ = binary.Decode(value, binary.BigEndian, &s) // a value always has the right size
	return s
}

func appendMergedSuspension(b bucket, first, second []byte) bucket {
	return appendSuspension(b, decodeSuspension(first).Merge(decodeSuspension(second)))
}

// isSuspensionNeeded keeps a lifted suspension too, because its card may have expired before that.
func isSuspensionNeeded(value []byte, now time.Time) bool {
	s := decodeSuspension(value)
	return s.IsOpen() || time.Unix(s.Lifted.Issued, 0).UTC().Year() >= now.UTC().Year()-keptYears
}

// Suspension implements trust.Memory.
func (r *Register) Suspension(name string) trust.Suspension {
	return decodeSuspension(r.find(suspensions, name))
}

// followFiles makes the register's suspensions follow a new version of the node's files.
func (r *Register) followFiles(files *trust.Store) {
	listed := spread(files.Suspensions(), appendSuspension)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.files, r.listed = files, listed
	for number := range listed {
		p := place{suspensions, byte(number)}
		r.change(p, r.followed(p, r.bucket(p)))
	}
}

// followed returns a bucket after the node's files have had their say. r.mu must be held.
func (r *Register) followed(p place, remembered bucket) bucket {
	if p.kind != suspensions || r.files == nil {
		return remembered
	}
	l, listed := p.layout(), r.listed[p.number]
	all := l.merge(remembered, listed) // only for its ids
	result := make(bucket, 0, len(all))
	for i := range l.count(all) {
		of, _ := l.entry(all, i)
		s := r.files.Follow(decodeSuspension(l.find(remembered, of)), decodeSuspension(l.find(listed, of)))
		result = appendSuspension(append(result, of[:]...), s)
	}
	return result
}
