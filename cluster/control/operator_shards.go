package control

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// sizing has the calls by which operators say how many shards and replicas there are.
type sizing struct{ control *Control }

// SetReplicas says how many voters each shard shall have, the control group too. Moves then add or remove them one at a time.
// One voter survives no failure, so going down to that takes force.
func (s sizing) SetReplicas(ctx context.Context, voters int, force bool) error {
	return s.setSettings(ctx, func(now *placement.Settings) error {
		may := 0
		for _, of := range s.control.Directory.Load().Nodes {
			if of.State == placement.Active && !slices.Contains(now.ReadingCentres, of.DataCentre) {
				may++
			}
		}
		switch was := now.Replicas(); {
		case voters < 1:
			return refuse("a shard has at least one replica")
		case voters > may && voters > was:
			return refuse("%d replicas need as many active nodes that may vote, and there are %d: add nodes first", voters, may)
		case voters == 1 && was > 1 && !force:
			return refuse("with one replica, one lost disk loses data; nothing was done. If that is meant: --yes")
		}
		now.Voters = voters
		return nil
	})
}

// SetAutoSplit says whether shards are split as soon as that is due.
func (s sizing) SetAutoSplit(ctx context.Context, on bool) error {
	return s.setSettings(ctx, func(now *placement.Settings) error {
		if now.AutoSplit = on; on {
			return s.refuseSplits()
		}
		return nil
	})
}

// setSettings changes the settings in the control group.
func (s sizing) setSettings(ctx context.Context, change func(*placement.Settings) error) error {
	return s.control.setRecord(ctx, settingsKey(), func(old []byte) ([]byte, error) {
		if old == nil {
			return nil, fmt.Errorf("%w: the cluster has only just formed", shard.ErrUnavailable)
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

// refuseSplits names the nodes whose builds cannot read what a split writes; nil if there are none.
func (s sizing) refuseSplits() error {
	e := s.control.Directory.Load()
	if e.Version >= shard.VersionSplits {
		return nil
	}
	var older []string
	for _, of := range e.Nodes {
		if of.State != placement.Removed && e.Knows[of.ID] < shard.VersionSplits {
			older = append(older, of.ID)
		}
	}
	return refuse("shards are split only when all nodes run a build that can: upgrade %s first", strings.Join(older, ", "))
}

// SplitShard begins to split a shard. Its leader does it, whatever becomes of this call or this node.
func (s sizing) SplitShard(ctx context.Context, id placement.ShardID) (split placement.Split, err error) {
	err = s.control.setRecord(ctx, placementKey(), func(old []byte) ([]byte, error) {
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

// withSplit is a placement with the split that an operator asks for, or why there may be none.
func (s sizing) withSplit(p placement.Placement, id placement.ShardID) (_ placement.Placement, split placement.Split, err error) {
	if _, known := p.Shard(id); !known {
		return p, split, fmt.Errorf("%w: %d", ErrNoSuchShard, id)
	}
	if err := s.refuseSplits(); err != nil {
		return p, split, err
	}
	if p, split, err = p.WithSplit(id, "asked for", s.control.Now()); err != nil {
		return p, split, &RefusedError{err.Error()}
	}
	return p, split, nil
}

// claimsIn lists the slots that a placement gives to its shards.
func claimsIn(p placement.Placement) (claims []shard.Claim) {
	for _, s := range p.Shards {
		claims = append(claims, shard.Claim{Shard: shard.ShardID(s.ID), Generation: s.Generation, Low: record.Slot(s.Low), High: record.Slot(s.High)})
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

// Split returns the split of a shard that is under way.
func (d *Directory) Split(id shard.ShardID) shard.PlannedSplit {
	now := d.Load().Placement
	split, _ := now.SplitOf(placement.ShardID(id))
	_, moving := now.MoveOf(placement.ShardID(id))
	return shard.PlannedSplit{Generation: split.Generation, New: shard.ShardID(split.New), Moving: moving}
}
