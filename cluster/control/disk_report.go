package control

import (
	"context"
	"math"
	"time"

	"vertebra/cluster/placement"
	"vertebra/consensus/pacing"
)

// measureEvery is the interval between estimates of the replicas' sizes.
const measureEvery = 10 * time.Second

// shardSizes holds the sizes of a node's replicas.
type shardSizes map[placement.ShardID]placement.ShardSize

// measureLoop estimates the sizes of this node's replicas until ctx is done. A report must not do so itself, because it
// is needed most when the disk hangs.
func (g *Control) measureLoop(ctx context.Context) {
	for {
		sizes := g.measureSizes()
		g.sizes.Store(&sizes)
		if !pacing.SleepOn(ctx, g.Host.Clock.Base, measureEvery) {
			return
		}
	}
}

// measureSizes estimates the sizes of this node's replicas. They share one search index, which it divides by slots.
func (g *Control) measureSizes() shardSizes {
	sizes, slots := shardSizes{}, map[placement.ShardID]uint64{}
	var allSlots uint64
	for _, s := range g.Table.Shards() {
		r := s.Local()
		if r == nil || s.ID == 0 {
			continue
		}
		id, bounds := placement.ShardID(s.ID), r.State.Bounds()
		sizes[id] = placement.ShardSize{Data: r.State.DiskBytes() + r.State.PostingBytes()}
		slots[id] = uint64(bounds.High-bounds.Low) + 1
		allSlots += slots[id]
	}
	if allSlots == 0 {
		return sizes
	}
	index := g.Host.Index.Metrics().DiskBytes
	for id, size := range sizes {
		size.Index = index * slots[id] / allSlots
		sizes[id] = size
	}
	return sizes
}

// diskReport describes this node's disk space, or returns nil if the disk has no known size.
func (g *Control) diskReport() *placement.DiskReport {
	if g.config.Room == nil {
		return nil
	}
	room, known := g.config.Room()
	if !known {
		return nil
	}
	report := &placement.DiskReport{Room: room}
	if sizes := g.sizes.Load(); sizes != nil {
		report.Sizes = *sizes
	}
	for _, s := range g.Table.Shards() {
		r := s.Local()
		if r == nil || s.ID == 0 || r.State.AppliedIndex() == 0 {
			continue
		}
		report.Filled = append(report.Filled, placement.ShardID(s.ID))
		if !r.IsSearchable() {
			report.Unindexed = append(report.Unindexed, placement.ShardID(s.ID))
		}
	}
	return report
}

// indexReport describes the search indexes that this node is building, or returns nil if there are none.
func (g *Control) indexReport() *placement.IndexReport {
	b := g.Host.Workers.Indexer.Backlog()
	if len(b.Shards) == 0 {
		return nil
	}
	report := &placement.IndexReport{
		Percent: min(int(100*b.Done), 99), SecondsLeft: int64(math.Ceil(b.Remaining.Seconds())), Brief: b.Brief,
	}
	for _, id := range b.Shards {
		report.Shards = append(report.Shards, placement.ShardID(id))
	}
	return report
}
