package placement

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
)

// Split is a plan to hand the upper half of a shard's slots to a new shard. Progress is not recorded here but derived
// from the shard's state.
type Split struct {
	Shard ShardID `json:"shard"`
	// Generation is the shard's generation before the split.
	Generation uint32 `json:"generation"`
	// New is the ID of the new shard. IDs are never reused.
	New ShardID `json:"new"`
	// Reason is shown to operators.
	Reason string `json:"reason"`
	// Started is when the split was planned, in cluster time.
	Started time.Time `json:"started"`
}

const (
	// MaxShards limits the data shards that exist at once, including those that pending splits will create.
	MaxShards = 1023
	// MaxShardID is the highest shard ID. IDs are never reused, so it limits the splits in a cluster's life.
	MaxShardID = 1<<15 - 1
)

// SplitOf returns the shard's pending split, if any.
func (p Placement) SplitOf(id ShardID) (Split, bool) {
	i := slices.IndexFunc(p.Splits, func(s Split) bool { return s.Shard == id })
	if i < 0 {
		return Split{}, false
	}
	return p.Splits[i], true
}

// WithSplit returns p with a split of the shard added, or an error if the shard cannot be split.
func (p Placement) WithSplit(id ShardID, reason string, now time.Time) (Placement, Split, error) {
	s, _ := p.Shard(id)
	split := Split{Shard: id, Generation: s.Generation, New: p.Retired + 1, Reason: reason, Started: now}
	for _, other := range p.Shards {
		split.New = max(split.New, other.ID+1)
	}
	for _, other := range p.Splits {
		split.New = max(split.New, other.New+1)
	}
	_, merging := p.MergeOf(id)
	switch _, under := p.SplitOf(id); {
	case id == 0:
		return p, split, errors.New("shard 0 is the control group, which is not split")
	case under:
		return p, split, fmt.Errorf("a split of shard %d is under way", id)
	case merging:
		return p, split, fmt.Errorf("a merge of shard %d is under way", id)
	case s.Low == s.High:
		return p, split, fmt.Errorf("shard %d has one slot, which cannot be divided", id)
	case len(p.Shards)-1+len(p.Splits) >= MaxShards:
		return p, split, fmt.Errorf("a cluster has at most %d shards: merge two others first", MaxShards)
	case split.New > MaxShardID:
		return p, split, fmt.Errorf("the cluster has used all %d shard IDs, which are never reused", MaxShardID)
	}
	p = p.clone()
	p.Splits = append(p.Splits, split)
	return p, split, nil
}

// ObserveSlots returns p updated with completed splits and merges. shards must give the slot range of every shard, in a
// generation no older than the one in p. A new shard inherits its parent's replicas until its own leader is observed.
func (p Placement) ObserveSlots(shards []Shard) (_ Placement, changed bool) {
	next := p.clone()
	for _, s := range shards {
		if at := slices.IndexFunc(p.Shards, func(was Shard) bool { return was.ID == s.ID }); at >= 0 {
			if was := &next.Shards[at]; s.Generation > was.Generation {
				was.Generation, was.Low, was.High, changed = s.Generation, s.Low, s.High, true
			}
			continue
		}
		for _, parent := range p.Shards {
			if parent.Low <= s.Low && s.Low <= parent.High && parent.Generation < s.Generation {
				next.Shards, changed = append(next.Shards, Shard{ID: s.ID, Generation: s.Generation, Low: s.Low, High: s.High}), true
				for _, r := range p.ReplicasOf(parent.ID) {
					next.Replicas = append(next.Replicas, Replica{s.ID, r.Server, r.Role})
				}
			}
		}
	}
	if !changed {
		return p, false
	}
	for _, was := range p.Shards {
		lives := slices.ContainsFunc(shards, func(s Shard) bool { return s.ID == was.ID })
		if !lives && slices.ContainsFunc(shards, func(s Shard) bool { return s.Low <= was.Low && was.Low <= s.High && s.Generation > was.Generation }) {
			next.retire(was.ID)
		}
	}
	slices.SortFunc(next.Shards, func(a, b Shard) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(next.Replicas, compareReplicas)
	next.Splits = slices.DeleteFunc(next.Splits, func(split Split) bool {
		s, _ := next.Shard(split.Shard)
		return s.Generation > split.Generation
	})
	next.Version++
	return next, true
}

// Unobserved reports whether the shard was created by a split and its leader has not yet reported a configuration.
func (s Shard) Unobserved() bool { return s.Generation > 0 && s.Configured == 0 }

// plannedShards is the number of data shards in docs/operations/capacity.md. Every shard adds to the cost of a fuzzy
// search and of an idle node, so a cluster with this many lets them grow instead.
const plannedShards = 96

// Split thresholds, as the size of a shard on its leader's disk.
const (
	// largeBytes is about two million patients. From this size on, replacing a lost replica takes minutes.
	largeBytes = 4 << 30
	// hugeBytes replaces largeBytes from plannedShards on. It is about twice a national shard's size after ten years.
	hugeBytes = 256 << 30
	// minSplitBytes is the minimum size for a split whose purpose is to give every node a shard to lead.
	minSplitBytes = 256 << 20
)

// DueSplit returns the shard that should be split next, with a reason that is empty if there is none. It picks the
// largest shard, if that exceeds the size threshold or some node has no shard to lead. No split is due while a split or
// merge is in progress.
func (p Placement) DueSplit(groups []Group, nodes []Node, settings Settings) (_ ShardID, reason string) {
	var largest Group
	for _, g := range groups {
		if g.Bytes < minSplitBytes || g.Bytes <= largest.Bytes {
			continue
		}
		s, known := p.Shard(g.Shard)
		_, _, err := p.WithSplit(g.Shard, "", time.Time{})
		if err == nil && known && s.Generation == g.Generation {
			largest = g
		}
	}
	leaders := 0
	for _, n := range nodes {
		if n.State == Active && !slices.Contains(settings.ReadingCentres, n.DataCentre) {
			leaders++
		}
	}
	switch shards := len(p.Shards) - 1; {
	case len(p.Splits)+len(p.Merges) > 0:
	case largest.Bytes >= hugeBytes, largest.Bytes >= largeBytes && shards < plannedShards:
		return largest.Shard, fmt.Sprintf("it takes %s, and a lost replica takes long to copy", humanize.IBytes(largest.Bytes))
	case largest.Bytes > 0 && shards < leaders:
		return largest.Shard, fmt.Sprintf("%s may lead, and there %s %s", count(leaders, "node"), verb(shards, "is", "are"), count(shards, "shard"))
	}
	return 0, ""
}

// WithDueSplit adds the split that DueSplit recommends, if AutoSplit is set and no move is pending.
func (p Placement) WithDueSplit(groups []Group, nodes []Node, settings Settings, now time.Time) (_ Placement, begun bool) {
	id, reason := p.DueSplit(groups, nodes, settings)
	if reason == "" || !settings.AutoSplit || len(p.Moves) > 0 {
		return p, false
	}
	next, _, err := p.WithSplit(id, reason, now)
	return next, err == nil
}
