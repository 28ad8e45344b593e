package jobs

import (
	"context"
	"math"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

const (
	// collectEvery is the interval between garbage collection checks.
	collectEvery = 10 * time.Second
	// collectAfter is how long a superseded version stays readable, for paged searches and clients that hold a
	// position.
	collectAfter = time.Minute
	// Collection starts with steps of firstStep versions and grows each by a sixteenth, up to pacedStep.
	firstStep, pacedStep = 64, 256
	// A collection that has lasted for hurryAfter stops pausing and takes steps of hurriedStep, so that it outpaces any
	// write rate.
	hurryAfter, hurriedStep = 5 * time.Minute, 1024
	// After each step, collection pauses for stepRest times the step's duration, up to mostStepRest.
	stepRest, mostStepRest = 3, 100 * time.Millisecond
	// versionCost estimates the CPU time to collect one version.
	versionCost = 30 * time.Microsecond
)

// collector chooses a shard's garbage collection floor: the index that was visible collectAfter ago. Collection goes
// through the log so that replicas stay identical.
type collector struct {
	marks   []mark
	done    uint64
	changes uint64
}

// mark records the visible index at a time.
type mark struct {
	at    time.Time
	index uint64
}

// maxMarks limits the marks that accumulate while an unreachable replica blocks collection.
const maxMarks = 1000

// floor records the visible index and returns the index to collect up to, or 0 if there is nothing to collect. The
// result never exceeds everywhere, the lowest index that anything still needs. changes counts applied mutations, so that a
// collection, which also advances the visible index, does not trigger another.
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

// CollectLoop collects old versions in the shards that this node leads, until ctx is done.
func (a *Supervisor) CollectLoop(ctx context.Context) {
	collectors := map[base.ShardID]*collector{}
	for pacing.SleepOn(ctx, a.Host.Clock.Base, collectEvery) {
		for _, s := range a.Shards() {
			r := s.Local()
			if r == nil {
				continue
			}
			r.ReviewGivenUpLog(ctx)
			if !r.Established() {
				continue
			}
			Of(r).splitting.size.Store(&size{r.State.Bounds().Generation, r.State.DiskBytes()})
			if collectors[s.ID] == nil {
				collectors[s.ID] = &collector{}
			}
			a.collectOnce(ctx, r, collectors[s.ID])
		}
	}
}

// collectOnce collects as much of a leader's garbage as is old enough, and as its members and exports allow.
func (a *Supervisor) collectOnce(ctx context.Context, r *shard.Replica, c *collector) {
	now := a.Host.Clock.Base.Now()
	limit, err := a.collectionLimit(ctx, r, now.Add(-collectEvery))
	if err != nil {
		return // the control group is unavailable
	}
	if len(c.marks) == 0 && hasLeftovers(r) {
		*c = collector{changes: math.MaxUint64}
	}
	highest := limit.Floor
	if len(c.marks) > 0 {
		kept, err := a.kept(ctx, r)
		if err != nil {
			return
		}
		highest = min(highest, kept)
	}
	floor := c.floor(now, r.Visible.Load(), highest, r.AppliedMutations())
	Of(r).collectionWait.Store(c.waitFor(limit, now))
	if err := Of(r).Collect(ctx, floor); err != nil && ctx.Err() == nil {
		a.Host.Log.Warn("garbage collection failed; will retry", "shard", r.ID, "error", err)
	}
}

// hasLeftovers reports whether a shard has garbage. After a restart or a failed collection, a quiet shard would
// otherwise keep it until its next change.
func hasLeftovers(r *shard.Replica) bool {
	left, _ := r.State.HasGarbage(r.Visible.Load()) // the next check repeats a failed read
	return left && !Of(r).isFrozen()
}

// kept returns the highest collection floor that preserves all retained snapshots.
func (a *Supervisor) kept(ctx context.Context, r *shard.Replica) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, shard.ConfirmTimeout)
	defer cancel()
	low, high := r.State.Slots()
	return a.OldestRetainedIndex(ctx, low, high)
}

// Collect removes obsolete versions up to floor, and does nothing if floor is 0. It works in small steps with pauses,
// because a step delays reads on all replicas at once.
//
// A step is one command. It raises the floor past a few more versions, unless the last step has left some below the
// floor, as it does if one entry replaced more than a command removes.
func (j *jobs) Collect(ctx context.Context, floor uint64) error {
	r, clock := j.Replica, j.Replica.Clock.Base
	hurryAt := clock.Now().Add(hurryAfter)
	for count, left := firstStep, false; floor > 0; count = min(count+count/16, pacedStep) {
		began, step := clock.Now(), min(r.State.Floor(), floor)
		hurried := began.After(hurryAt)
		if hurried {
			count = hurriedStep
		}
		var err error
		if !left {
			if step, err = r.State.FloorAfter(count, floor); err != nil {
				return err
			}
		}
		collected, err := r.Shard.Propose(ctx, record.Command{Kind: record.KindCollect, Floor: step})
		if err != nil || r.Visible.Load() < collected.Index {
			return err // if leadership has moved, the local state is stale and the new leader continues
		}
		if left, err = r.State.Collectable(); err != nil || !left && (step == floor || r.State.Floor() < step) {
			return err // the floor stays below the step while a merge suspends collection
		}
		if !hurried {
			if err := j.rest(ctx, count, clock.Now().Sub(began)); err != nil {
				return err
			}
		}
	}
	return nil
}

// rest pays for a step of collection, and leaves the shard's apply loop to clients' writes for a while, however many
// cores the share has.
func (j *jobs) rest(ctx context.Context, count int, took time.Duration) error {
	rested := j.Replica.Clock.Base.After(min(stepRest*took, mostStepRest))
	err := j.Replica.Host.Workers.Scheduler.Spend(ctx, background.Collection, time.Duration(count)*versionCost)
	if err != nil {
		return err
	}
	select {
	case <-rested:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
