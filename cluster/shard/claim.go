package shard

import (
	"cmp"
	"fmt"
	"slices"

	"vertebra/cluster/base"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Claim is the slot range that a shard owns in one generation. A split gives both halves the next generation, and a
// merge gives the survivor a generation above those of both shards. Of two claims to a slot, the higher generation
// therefore wins.
type Claim struct {
	Shard      base.ShardID `json:"shard"`
	Generation uint32       `json:"generation"`
	Low        record.Slot  `json:"low"`
	High       record.Slot  `json:"high"`
}

// ClaimsKey is the key under which a node persists all claims. It is written together with the node's list of
// replicas, which may include a shard that the control group's state on disk does not have yet.
const ClaimsKey = "claims"

// InitialShardCount returns the number of data shards that the cluster started with. It assumes that there have been no
// merges, so that each generation has halved a shard.
func InitialShardCount(claims []Claim) int {
	shares := 0
	for _, c := range claims {
		shares += record.Slots >> c.Generation
	}
	return shares/record.Slots - 1 // excluding the control group
}

// FirstClaims returns the claims of a new cluster with the given number of data shards, control group first.
func FirstClaims(shards int) []Claim {
	claims := make([]Claim, shards+1)
	for id := range claims {
		slots := SlotsOf(base.ShardID(id), shards)
		claims[id] = Claim{Shard: base.ShardID(id), Low: slots.Low, High: slots.High}
	}
	return claims
}

// ClaimOf returns the claim that corresponds to a shard's stored bounds.
func ClaimOf(id base.ShardID, b *storage.Bounds) Claim { return Claim{id, b.Generation, b.Low, b.High} }

// HomeOf returns the claim that a shard had before it absorbed others.
func HomeOf(id base.ShardID, b *storage.Bounds) Claim {
	home := b.Base()
	return Claim{id, home.Generation, home.Low, home.High}
}

// Supersedes reports whether c overlaps other and has a higher generation.
func (c Claim) Supersedes(other Claim) bool {
	return c.Generation > other.Generation && c.Low <= other.High && other.Low <= c.High
}

// ClaimsOf returns the claim of each stored shard.
func ClaimsOf(states []*storage.Shard) (claims []Claim) {
	for _, s := range states {
		claims = append(claims, ClaimOf(base.ShardID(s.ID()), s.Bounds()))
	}
	return claims
}

// Bounds returns the claim as storage bounds.
func (c Claim) Bounds() storage.Bounds {
	return storage.Bounds{Low: c.Low, High: c.High, Generation: c.Generation}
}

// InternalSubject returns an internal subject that hashes into the claim's slots and is unique to the name and generation. After a
// split, subjects of earlier generations stay in whichever half owns their slot.
func (c Claim) InternalSubject(name string) record.Subject {
	if c.Shard == 0 {
		return record.Subject(record.ControlPrefix + "outbox/" + name)
	}
	if c.Generation > 0 {
		name = fmt.Sprintf("%d.%d/%s", c.Shard, c.Generation, name)
	}
	for salt := 0; ; salt++ {
		subject := record.Subject(fmt.Sprintf("outbox/%d/%s", salt, name))
		if slot := subject.Slot(); c.Low <= slot && slot <= c.High {
			return subject
		}
	}
}

// Covers reports whether claims assign every slot, including the control slot, to exactly one shard.
func Covers(claims []Claim) bool {
	next := record.Slot(0)
	for _, c := range slices.SortedFunc(slices.Values(claims), func(a, b Claim) int { return cmp.Compare(a.Low, b.Low) }) {
		if c.Low != next || c.High < c.Low {
			return false
		}
		next = c.High + 1
	}
	return next == record.ControlSlot+1
}
