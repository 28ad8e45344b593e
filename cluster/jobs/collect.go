package jobs

import (
	"context"
	"math"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

const (
	// collectEvery is how often a leader looks whether old versions can go.
	collectEvery = 10 * time.Second
	// collectAfter is how long a version that was replaced stays readable, so that a search
	// with several pages, or a client with a position, still finds it.
	collectAfter = time.Minute
	// A collection goes in steps of firstStep versions, each a sixteenth longer than the one before: so it keeps up with any rate
	// of writes. From lastStep on it takes no rests.
	firstStep, lastStep = 64, 1024
	// stepRest is how many times as long as a step took is rested after it, for mostStepRest at most.
	stepRest, mostStepRest = 3, 100 * time.Millisecond
	// versionCost estimates the CPU time to collect one version.
	versionCost = 30 * time.Microsecond
)

// collector proposes "collect up to F" for one shard, where F was visible
// collectAfter ago. Collection goes through the log so that replicas stay equal.
type collector struct {
	marks   []mark
	done    uint64
	changes uint64
}

// mark says that index was visible at a time.
type mark struct {
	at    time.Time
	index uint64
}

// maxMarks bounds what is remembered while a replica that is away holds collection up.
const maxMarks = 1000

// floor notes the present visible index and returns the one to collect up to, or
// 0 when there is nothing to gain; it is never above what every replica shows. changes
// counts the mutations applied so far: the
// collections themselves move the visible index too, and must not call for more.
func (c *collector) floor(now time.Time, visible, everywhere, changes uint64) uint64 {
	if c.changes != changes && len(c.marks) < maxMarks {
		c.changes = changes
		c.marks = append(c.marks, mark{now, visible})
	}
	var floor uint64
	for len(c.marks) > 0 && now.Sub(c.marks[0].at) >= collectAfter && c.marks[0].index <= everywhere {
		floor = c.marks[0].index
		c.marks = c.marks[1:]
	}
	if floor <= c.done {
		return 0
	}
	c.done = floor
	return floor
}

// CollectLoop runs until the node closes.
func (a *All) CollectLoop(ctx context.Context) {
	collectors := map[shard.ShardID]*collector{}
	for {
		select {
		case <-a.host.Clock.Base.After(collectEvery):
		case <-ctx.Done():
			return
		}
		for _, s := range a.Shards() {
			r := s.Held.Load()
			if r == nil || !r.Established() {
				continue
			}
			Of(r).splitting.size.Store(&size{r.State.Bounds().Generation, r.State.DiskBytes()})
			now := a.host.Clock.Base.Now()
			everywhere, told := r.Reports.Least(r.Group().Members().Servers, r.Server, now.Add(-collectEvery))
			if !told {
				continue // one that is away would be left with positions that nobody can read
			}
			if collectors[s.ID] == nil {
				collectors[s.ID] = &collector{}
			}
			if len(collectors[s.ID].marks) > 0 {
				kept, err := a.kept(ctx, r)
				if err != nil {
					continue
				}
				everywhere = min(everywhere, kept)
			}
			floor := collectors[s.ID].floor(now, r.Visible.Load(), everywhere, r.Changes.Load())
			if err := Of(r).Collect(ctx, floor); err != nil && ctx.Err() == nil {
				a.host.Log.Warn("collection put off", "shard", r.ID, "error", err)
			}
		}
	}
}

// kept is the log index above which a replica's shard must not be collected, for a moment that is being read.
func (a *All) kept(ctx context.Context, r *shard.Replica) (uint64, error) {
	if a.host.Places.Version() < shard.VersionBulk {
		return math.MaxUint64, nil
	}
	ctx, cancel := context.WithTimeout(ctx, shard.ProofPatience)
	defer cancel()
	low, high := r.State.Slots()
	return a.Kept(ctx, low, high)
}

// Collect has everything up to the floor collected, in small steps with rests. Reads of the shard wait while a step is applied, at
// all replicas at once, and a thousand versions take some 50 ms. 0 is no floor.
func (j *jobs) Collect(ctx context.Context, floor uint64) error {
	for versions := firstStep; versions < lastStep && floor > 0; versions += versions / 16 {
		began := j.Clock.Base.Now()
		step, err := j.State.FloorAfter(versions, floor)
		if err != nil {
			return err
		}
		if step == floor || step <= j.State.Floor() {
			break
		}
		if err := j.collectUpTo(ctx, step); err != nil {
			return err
		}
		// The rest leaves the shard's apply loop to clients' writes, however many cores the share has.
		rested := j.Clock.Base.After(min(stepRest*j.Clock.Base.Now().Sub(began), mostStepRest))
		if err := j.Host.Scheduler.Spend(ctx, background.Collection, time.Duration(versions)*versionCost); err != nil {
			return err
		}
		select {
		case <-rested:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return j.collectUpTo(ctx, floor)
}

// collectUpTo proposes collections until everything up to the floor is collected: one command does a bounded piece of it.
func (j *jobs) collectUpTo(ctx context.Context, floor uint64) error {
	for floor > 0 {
		collected, err := j.Shard.Propose(ctx, record.Command{Kind: record.KindCollect, Floor: floor}, shard.Turn{})
		if err != nil {
			return err
		}
		if j.Visible.Load() < collected.Index {
			return nil // another leads by now, and collects: what is left here does not tell what there is
		}
		if more, err := j.State.Collectable(); !more || err != nil {
			return err
		}
	}
	return nil
}
