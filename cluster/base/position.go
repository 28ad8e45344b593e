package base

import (
	"encoding/base64"
	"encoding/binary"
	"slices"
)

// ShardID numbers a shard: 0 is the control group, data shards are 1 and up.
type ShardID uint16

// MaxShardID is the highest shard ID.
const MaxShardID = 1<<15 - 1

// maxPositionShards bounds what a client's header can make us allocate. It allows for every shard that can exist at
// once, whatever their IDs.
const maxPositionShards = 1024

// LogPosition is a position in one shard's log.
type LogPosition struct {
	Shard ShardID
	// Generation increases with each split or merge of the shard. A slot's log index keeps increasing across both.
	Generation uint32
	// Index is a log index.
	Index uint64
}

// Position is a set of log positions, at most one per shard. A client passes it back to read its own writes. The zero
// value precedes everything. A Position is immutable.
type Position struct{ places []LogPosition }

// PositionOf returns the least position that is at or after all the places. It reuses their memory, so that a search
// needs no copy for each shard.
func PositionOf(places []LogPosition) Position {
	sorted := places[:0]
	for _, place := range places {
		sorted = withPlace(sorted, place)
	}
	return Position{sorted}
}

// Places returns the position in each shard that p mentions, sorted by shard. The caller must not modify the slice.
func (p Position) Places() []LogPosition { return p.places }

// With returns p advanced to at least place.
func (p Position) With(place LogPosition) Position {
	return Position{withPlace(slices.Clone(p.places), place)}
}

// withPlace is like Position.With, but modifies places.
func withPlace(places []LogPosition, place LogPosition) []LogPosition {
	at, found := slices.BinarySearchFunc(places, place.Shard, compareShard)
	switch {
	case !found:
		places = slices.Insert(places, at, place)
	default:
		places[at].Generation, places[at].Index = max(places[at].Generation, place.Generation), max(places[at].Index, place.Index)
	}
	return places
}

// Join returns the least position that is at or after both p and q.
func (p Position) Join(q Position) Position {
	if !q.IsZero() {
		p.places = slices.Clone(p.places)
	}
	for _, place := range q.places {
		p.places = withPlace(p.places, place)
	}
	return p
}

// Of returns the position in one shard. The index is 0 if p does not mention the shard.
func (p Position) Of(shard ShardID) LogPosition {
	if at, found := slices.BinarySearchFunc(p.places, shard, compareShard); found {
		return p.places[at]
	}
	return LogPosition{Shard: shard}
}

func compareShard(place LogPosition, shard ShardID) int { return int(place.Shard) - int(shard) }

// IsZero reports whether p is empty.
func (p Position) IsZero() bool { return len(p.places) == 0 }

// String returns the opaque token used in the Vertebra-Position header.
func (p Position) String() string {
	if p.IsZero() {
		return ""
	}
	b := make([]byte, 0, 1+8*len(p.places))
	b = append(b, positionFormat)
	for _, place := range p.places {
		b = binary.AppendUvarint(b, uint64(place.Shard))
		b = binary.AppendUvarint(b, uint64(place.Generation))
		b = binary.AppendUvarint(b, place.Index)
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

const positionFormat = 1

// ParsePosition is the inverse of [Position.String]. It returns ErrBadPosition for any other input.
func ParsePosition(s string) (Position, error) {
	if s == "" {
		return Position{}, nil
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	if err != nil || len(b) == 0 || b[0] != positionFormat {
		return Position{}, ErrBadPosition
	}
	var p Position
	for b = b[1:]; len(b) > 0; {
		var n [3]uint64
		for i := range n {
			v, size := binary.Uvarint(b)
			if size <= 0 {
				return Position{}, ErrBadPosition
			}
			n[i], b = v, b[size:]
		}
		if n[0] > 1<<16-1 || n[1] > 1<<32-1 || len(p.places) == maxPositionShards {
			return Position{}, ErrBadPosition
		}
		p = p.With(LogPosition{ShardID(n[0]), uint32(n[1]), n[2]})
	}
	if p.String() != s { // accept only the canonical form: no line breaks or repeated shards
		return Position{}, ErrBadPosition
	}
	return p, nil
}
