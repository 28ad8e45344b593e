package shard

import (
	"cmp"
	"fmt"
	"slices"

	"vertebra/storage"
	"vertebra/storage/record"
)

// Claim says which slots a shard has in one of its generations. A split gives both halves the next generation, and a merge
// one above those of both shards. So of two claims to a slot the one with the higher generation is right.
type Claim struct {
	Shard      ShardID     `json:"shard"`
	Generation uint32      `json:"generation"`
	Low        record.Slot `json:"low"`
	High       record.Slot `json:"high"`
}

// ClaimsNote names a node's durable note of all claims. It is written with the note of its replicas, which may have a shard of
// which the control group's state on disk does not know yet.
const ClaimsNote = "claims"

// FormedWith returns how many data shards a cluster began with that has these claims now, and has had no merge: each split has
// halved a share.
func FormedWith(claims []Claim) int {
	shares := 0
	for _, c := range claims {
		shares += record.Slots >> c.Generation
	}
	return shares/record.Slots - 1 // but for the control group
}

// FirstClaims are those of a cluster that is formed with so many data shards, the control group's first.
func FirstClaims(shards int) []Claim {
	claims := make([]Claim, shards+1)
	for id := range claims {
		slots := SlotsOf(ShardID(id), shards)
		claims[id] = Claim{Shard: ShardID(id), Low: slots.Low, High: slots.High}
	}
	return claims
}

// ClaimOf is the claim of a shard's state.
func ClaimOf(id ShardID, b *storage.Bounds) Claim { return Claim{id, b.Generation, b.Low, b.High} }

// HomeOf is the claim that a shard had before it absorbed others.
func HomeOf(id ShardID, b *storage.Bounds) Claim {
	home := b.Home()
	return Claim{id, home.Generation, home.Low, home.High}
}

// Supersedes reports whether a claim has, in a later generation, a slot of another one.
func (c Claim) Supersedes(other Claim) bool {
	return c.Generation > other.Generation && c.Low <= other.High && other.Low <= c.High
}

// ClaimsOf lists the claims of states.
func ClaimsOf(states []*storage.Shard) (claims []Claim) {
	for _, s := range states {
		claims = append(claims, ClaimOf(ShardID(s.ID()), s.Bounds()))
	}
	return claims
}

// Bounds are those of a state that has nothing but the claim.
func (c Claim) Bounds() storage.Bounds {
	return storage.Bounds{Low: c.Low, High: c.High, Generation: c.Generation}
}

// Own returns a subject of the shard's own, of which there is one for each name and generation. Those of an earlier generation
// are left in whichever half their slot is.
func (c Claim) Own(name string) record.Subject {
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

// Covers reports whether claims give each slot, that of the control group too, to exactly one shard.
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
