package placement

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Merge is a plan to hand all of a shard's slots to an adjacent shard and retire it. Progress is not recorded here but
// derived from the state of the shards.
type Merge struct {
	Shard ShardID `json:"shard"`
	// Into is the surviving shard. It is the one with the longer log, because a slot's log index must never decrease.
	Into ShardID `json:"into"`
	// Started is when the merge was planned, in cluster time.
	Started time.Time `json:"started"`
}

// MaxLogGap is how far the surviving shard's log index may trail that of the absorbed shard. Only a recovery creates so
// large a gap.
const MaxLogGap = 1 << 32

// MergeOf returns the merge in progress that involves the shard on either side.
func (p Placement) MergeOf(id ShardID) (Merge, bool) {
	i := slices.IndexFunc(p.Merges, func(m Merge) bool { return m.Shard == id || m.Into == id })
	if i < 0 {
		return Merge{}, false
	}
	return p.Merges[i], true
}

// WithMerge returns p with the merge added, or an error if the shards cannot be merged.
func (p Placement) WithMerge(merge Merge) (Placement, error) {
	a, _ := p.Shard(merge.Shard)
	b, _ := p.Shard(merge.Into)
	switch {
	case a.ID == 0 || b.ID == 0:
		return p, errors.New("shard 0 is the control group, which is not merged")
	case a.ID == b.ID:
		return p, errors.New("a merge takes two shards")
	case a.High+1 != b.Low && b.High+1 != a.Low:
		return p, fmt.Errorf("shard %d has the slots %d-%d and shard %d has %d-%d: only neighbours can be merged", a.ID, a.Low, a.High, b.ID, b.Low, b.High)
	}
	for _, id := range []ShardID{a.ID, b.ID} {
		if _, under := p.SplitOf(id); under {
			return p, fmt.Errorf("a split of shard %d is under way", id)
		}
		if _, under := p.MergeOf(id); under {
			return p, fmt.Errorf("a merge of shard %d is under way", id)
		}
	}
	p = p.clone()
	p.Merges = append(p.Merges, merge)
	return p, nil
}

// SwapMergeDirections reverses each merge whose surviving shard trails by more than MaxLogGap after a recovery. This is safe
// because a shard is never frozen across such a gap.
func (p Placement) SwapMergeDirections(groups []Group) (_ Placement, changed bool) {
	for i, m := range p.Merges {
		if into := groupOf(p, groups, m.Into).Changed; into > 0 && groupOf(p, groups, m.Shard).Changed > into+MaxLogGap {
			p, changed = p.clone(), true
			p.Merges[i].Shard, p.Merges[i].Into = m.Into, m.Shard
		}
	}
	return p, changed
}

// retire removes an absorbed shard. The caller must have cloned p.
func (p *Placement) retire(id ShardID) {
	p.Shards = slices.DeleteFunc(p.Shards, func(s Shard) bool { return s.ID == id })
	p.Replicas = slices.DeleteFunc(p.Replicas, func(r Replica) bool { return r.Shard == id })
	p.Leaders = slices.DeleteFunc(p.Leaders, func(l Leader) bool { return l.Shard == id })
	p.Moves = slices.DeleteFunc(p.Moves, func(m Move) bool { return m.Shard == id })
	p.Splits = slices.DeleteFunc(p.Splits, func(s Split) bool { return s.Shard == id })
	p.Merges = slices.DeleteFunc(p.Merges, func(m Merge) bool { return m.Shard == id || m.Into == id })
	p.Retired = max(p.Retired, id)
}

// align moves a replica of a shard that will be absorbed to a node that holds the surviving shard. Repairs of either
// shard take priority, and neither shard is moved for balance.
func (d *draft) align() (change, bool) {
	for _, m := range d.merges {
		s, known := d.shard(m.Shard)
		if !known || d.settled[m.Shard] || d.settled[m.Into] {
			continue
		}
		for _, role := range []Role{Voter, Learner} {
			has, wants := d.serversWithRole(m.Shard, role), d.serversWithRole(m.Into, role)
			spare := slices.DeleteFunc(slices.Clone(has), func(server Server) bool { return slices.Contains(wants, server) })
			for _, server := range wants {
				if n, _ := d.node(server); len(spare) > 0 && d.mayTake(n, s, role) && d.healthy(s.ID, spare[0]) {
					return change{shard: s.ID, add: server, as: role, remove: spare[0], reason: fmt.Sprint("merge into shard ", m.Into)}, true
				}
			}
		}
	}
	return change{}, false
}

// movable returns the shards that may be moved for balance.
func (d *draft) movable() []Shard {
	return slices.DeleteFunc(d.unplannedShards(), func(s Shard) bool {
		_, merging := Placement{Merges: d.merges}.MergeOf(s.ID)
		return merging
	})
}
