package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// Sizing implements the operator commands that change the numbers of shards and replicas.
// Its state is in the control group, so it is immutable and safe for concurrent use.
type Sizing struct {
	records   recordStore
	directory *Directory
	now       func() time.Time
	// visible returns a shard's current visible index.
	visible   func(context.Context, base.ShardID) (uint64, error)
	bootstrap func() BootstrapInfo
}

func newSizing(
	records recordStore,
	directory *Directory,
	now func() time.Time,
	visible func(context.Context, base.ShardID) (uint64, error),
	bootstrap func() BootstrapInfo,
) *Sizing {
	return &Sizing{records: records, directory: directory, now: now, visible: visible, bootstrap: bootstrap}
}

// SetReplicas sets the number of voters for every shard, including the control group. The planner then adds or removes
// voters one at a time. Reducing the number to one, which tolerates no failure, requires force.
func (s *Sizing) SetReplicas(ctx context.Context, voters int, force bool) error {
	return s.setSettings(ctx, func(now *placement.Settings) error {
		eligible := 0
		for _, of := range s.directory.Load().Nodes {
			if of.State == placement.Active && !slices.Contains(now.ReadingCentres, of.DataCentre) {
				eligible++
			}
		}
		switch was := now.Replicas(); {
		case voters < 1:
			return refuse("a shard has at least one replica")
		case voters > eligible && voters > was:
			return refuse("%d replicas need as many active nodes that may vote, and there are %d: add nodes first", voters, eligible)
		case voters == 1 && was > 1 && !force:
			return refuse("with one replica, one lost disk loses data; nothing was done. If that is meant: --yes")
		}
		now.Voters = voters
		return nil
	})
}

// SetAutoSplit enables or disables automatic splits.
func (s *Sizing) SetAutoSplit(ctx context.Context, on bool) error {
	return s.setSettings(ctx, func(now *placement.Settings) error {
		now.AutoSplit = on
		return nil
	})
}

// setSettings changes the settings in the control group. A second run of change must be harmless.
func (s *Sizing) setSettings(ctx context.Context, change func(*placement.Settings) error) error {
	return s.records.repeatable().set(ctx, settingsKey(), func(old []byte) ([]byte, error) {
		if old == nil {
			return nil, fmt.Errorf("%w: the cluster has only just formed", base.ErrUnavailable)
		}
		now, err := placement.DecodeSettings(old)
		if err == nil {
			err = change(&now)
		}
		if err != nil {
			return nil, err
		}
		return placement.EncodeSettings(now)
	})
}

// SplitShard starts a split. The shard's leader completes it independently of this call and this node.
func (s *Sizing) SplitShard(ctx context.Context, id placement.ShardID) (split placement.Split, err error) {
	err = s.records.set(ctx, placementKey(), func(old []byte) ([]byte, error) {
		now, err := placementIn(old)
		if err != nil {
			return nil, err
		}
		if now, split, err = s.withSplit(now, id); err != nil {
			return nil, err
		}
		now.Version++
		return placement.EncodePlacement(now)
	})
	return split, err
}

// withSplit validates an operator's split and adds it to p.
func (s *Sizing) withSplit(
	p placement.Placement, id placement.ShardID,
) (_ placement.Placement, split placement.Split, err error) {
	if _, known := p.Shard(id); !known {
		return p, split, fmt.Errorf("%w: %d", base.ErrNoSuchShard, id)
	}
	if p, split, err = p.WithSplit(id, "asked for", s.now()); err != nil {
		return p, split, &base.RefusedError{Reason: err.Error()}
	}
	return p, split, nil
}

// MergeShards starts a merge of two adjacent shards. Their leaders complete it independently of this call and this
// node.
func (s *Sizing) MergeShards(ctx context.Context, a, b placement.ShardID) (merge placement.Merge, err error) {
	if err := s.records.AwaitControl(ctx); err != nil { // one of the shards may be new
		return merge, err
	}
	if _, merge, err = s.withMerge(s.directory.Load().Placement, a, b); err != nil {
		return merge, err
	}
	var visible [2]uint64
	for i, id := range []placement.ShardID{a, b} {
		if visible[i], err = s.visible(ctx, base.ShardID(id)); err != nil {
			return merge, err
		}
	}
	if visible[1] > visible[0] {
		a, b = b, a
	}
	err = s.records.set(ctx, placementKey(), func(old []byte) ([]byte, error) {
		now, err := placementIn(old)
		if err != nil {
			return nil, err
		}
		if now, merge, err = s.withMerge(now, a, b); err != nil {
			return nil, err
		}
		now.Version++
		return placement.EncodePlacement(now)
	})
	return merge, err
}

// withMerge validates an operator's merge and adds it to p.
func (s *Sizing) withMerge(
	p placement.Placement, into, absorbed placement.ShardID,
) (_ placement.Placement, merge placement.Merge, err error) {
	for _, id := range []placement.ShardID{into, absorbed} {
		if _, known := p.Shard(id); !known {
			return p, merge, fmt.Errorf("%w: %d", base.ErrNoSuchShard, id)
		}
	}
	merge = placement.Merge{Shard: absorbed, Into: into, Started: s.now()}
	if p, err = p.WithMerge(merge); err != nil {
		return p, merge, &base.RefusedError{Reason: err.Error()}
	}
	p.Formed = s.bootstrap().Shards
	return p, merge, nil
}

// claimsIn lists the slots that a placement gives to its shards.
func claimsIn(p placement.Placement) (claims []shard.Claim) {
	for _, s := range p.Shards {
		claims = append(claims, shard.Claim{Shard: base.ShardID(s.ID), Generation: s.Generation, Low: record.Slot(s.Low), High: record.Slot(s.High)})
	}
	return claims
}

// shardsOf is the inverse of claimsIn.
func shardsOf(claims []shard.Claim) (shards []placement.Shard) {
	for _, c := range claims {
		shards = append(shards, placement.Shard{
			ID: placement.ShardID(c.Shard), Generation: c.Generation, Low: uint16(c.Low), High: uint16(c.High), Everywhere: c.Shard == 0,
		})
	}
	return shards
}

// Split returns the shard's pending split.
func (d *Directory) Split(id base.ShardID) shard.PlannedSplit {
	now := d.Load().Placement
	split, _ := now.SplitOf(placement.ShardID(id))
	_, moving := now.MoveOf(placement.ShardID(id))
	return shard.PlannedSplit{Generation: split.Generation, New: base.ShardID(split.New), Moving: moving}
}

// Merge returns the pending merge that will absorb the shard.
func (d *Directory) Merge(id base.ShardID) shard.PlannedMerge {
	now := d.Load().Placement
	merge, pending := now.MergeOf(placement.ShardID(id))
	if !pending || merge.Shard != placement.ShardID(id) {
		return shard.PlannedMerge{}
	}
	absorbed, _ := now.Shard(merge.Shard)
	into, _ := now.Shard(merge.Into)
	moving := slices.ContainsFunc(now.Moves, func(m placement.Move) bool { return m.Shard == merge.Shard || m.Shard == merge.Into })
	return shard.PlannedMerge{Generation: absorbed.Generation, IntoGeneration: into.Generation, Into: base.ShardID(merge.Into), Moving: moving}
}
