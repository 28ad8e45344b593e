package indexer

import (
	"context"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard/candidates"
	"vertebra/consensus/pacing"
	"vertebra/index"
	"vertebra/storage"
)

const (
	// preloadEvery is how often a node looks for replicas whose sketches it has not cached.
	preloadEvery = 5 * time.Second
	// preloadFrom is the size of records on disk from which a replica is preloaded. A few hundred searches cache a
	// smaller one.
	preloadFrom = 32 << 20
)

// sketchEpoch changes whenever the store drops a replica's cached sketches: in a split, a merge or a snapshot transfer.
type sketchEpoch struct {
	generation uint32
	index      uint64
}

// PreloadSketches fills the cache of sketches for large replicas, until ctx is done. Without it, the first two fuzzy
// searches for each birth date would take ten times as long, which in a nation is tens of thousands after every start.
func (x *Indexer) PreloadSketches(ctx context.Context) {
	done := map[*Replica]sketchEpoch{}
	for pacing.SleepOn(ctx, x.config.Clock, preloadEvery) {
		before := done
		done = map[*Replica]sketchEpoch{}
		for _, r := range *x.replicas.Load() {
			bounds := r.State.Bounds()
			epoch := sketchEpoch{bounds.Generation, r.epoch.Load()}
			if last, found := before[r]; found && last == epoch {
				done[r] = epoch
			} else if r.IsSearchable() && !bounds.MigratingKeys() && r.State.DiskBytes() >= preloadFrom {
				// A replica that fails has closed or changed. Searches report any lasting error.
				if x.preloadSketches(ctx, r) == nil {
					done[r] = epoch
				}
			}
		}
	}
}

// preloadSketches caches the sketches of all profiles, as far as they fit.
func (x *Indexer) preloadSketches(ctx context.Context, r *Replica) error {
	for _, profile := range x.config.Profiles {
		if profile.SketchField == 0 {
			continue
		}
		if err := x.preloadProfile(ctx, r, profile); err != nil {
			return err
		}
	}
	return nil
}

func (x *Indexer) preloadProfile(ctx context.Context, r *Replica, p *index.Profile) (err error) {
	open := func() (*storage.View, error) { return r.State.View(r.Visible()) }
	worker := x.config.Scheduler.Worker(background.Index)
	for from := []byte{}; from != nil && err == nil; {
		if from, err = storage.PreloadSketches(open, p.SketchField, from, candidates.Summariser(p)); err == nil {
			err = worker.Pace(ctx)
		}
	}
	return err
}
