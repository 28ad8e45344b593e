package jobs

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
)

// drainTime limits how long a clock change waits for timers, in case a timer keeps rescheduling itself as already due.
const drainTime = time.Minute

// RunTimers blocks until all timers due at the time of the call have run on every shard, including any that they set
// for that time or earlier. It does not wait for timers that have failed repeatedly or for jobs that take more than a
// few seconds. After a minute it returns ErrTimersLeft.
func (a *Supervisor) RunTimers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	_, err := a.runTimers(ctx)
	return err
}

// advancePasses limits the passes of RunDue. Timers emit events whose delivery can set more timers that are already
// due.
const advancePasses = 64

// RunDue runs due timers and delivers pending events until neither produces more work.
func (a *Supervisor) RunDue(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	for range advancePasses {
		ran, err := a.runTimers(ctx)
		if err != nil {
			return err
		}
		delivered, err := a.drainOutboxes(ctx)
		if err != nil || !ran && !delivered {
			return err
		}
	}
	return nil
}

// errClockSetBack means that the cluster's clock was set back while a caller waited for the shards to reach its time.
var errClockSetBack = errors.New("cluster: the clock was set back")

// runTimers waits for the due timers on all shards and reports whether any fired.
func (a *Supervisor) runTimers(ctx context.Context) (ran bool, err error) {
	for {
		ran, err = a.runTimersUpTo(ctx, a.Host.Clock.Now())
		if err != nil && ctx.Err() != nil {
			return ran, fmt.Errorf("%w: %w", jobapi.ErrTimersLeft, err)
		}
		if !errors.Is(err, errClockSetBack) {
			return ran, err
		}
	}
}

// runTimersUpTo waits for the timers that are due by a time. If another client resets the clock meanwhile, no shard
// reaches that time, so it returns errClockSetBack.
func (a *Supervisor) runTimersUpTo(ctx context.Context, until time.Time) (ran bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for pacing.SleepOn(ctx, a.Host.Clock.Base, shard.Tick) {
			if a.Host.Clock.Now().Before(until) {
				cancel(errClockSetBack)
			}
		}
	}()
	to := until.UnixMicro()
	ran, err = a.ForEachShard(func(s *shard.Shard) (bool, error) {
		return drainAt(ctx, s, rpc.CallDrain, binary.AppendVarint(nil, to), func(j *jobs) (bool, error) { return j.drainTimers(ctx, to) })
	})
	if err != nil && ctx.Err() != nil {
		return ran, context.Cause(ctx)
	}
	return ran, err
}

// workCounter counts a shard's finished timers or deliveries. A drain reports all work since the previous drain, because
// work between the two may have left more in a shard that has already been drained.
type workCounter struct {
	atomic.Uint64
	drained atomic.Uint64 // the count at the end of the last drain
}

// endDrain records and returns the count.
func (c *workCounter) endDrain() uint64 {
	count := c.Load()
	c.drained.Store(count)
	return count
}

// drainTimers waits for all local timers due by to, including newly set ones but excluding those that keep failing.
func (j *jobs) drainTimers(ctx context.Context, to int64) (ran bool, err error) {
	// An acknowledged write may have set a timer that only another member shows so far.
	if _, err := j.Replica.ConfirmLeadership(ctx); err != nil {
		return false, err
	}
	before := j.timers.fired.drained.Load()
	err = j.timers.drains.Wait(ctx, j.Replica.Ctx, to, j.timers.wake)
	return j.timers.fired.endDrain() != before, err
}

// drainAt runs a drain on the shard's leader, locally or by RPC, and reports whether it did any work.
func drainAt(ctx context.Context, s *shard.Shard, kind byte, req []byte, here func(*jobs) (bool, error)) (yes bool, err error) {
	err = s.AtLeader(ctx,
		func(r *shard.Replica) error {
			yes, err = here(Of(r))
			return err
		},
		func(leader string) error {
			resp, err := s.Host.Peers.Call(ctx, leader, kind, append(binary.AppendUvarint(nil, uint64(s.ID)), req...))
			if err != nil || len(resp) == 0 {
				s.SetLeaderHint("")
				return base.ErrNotLeader // retried, possibly at a new leader
			}
			if err := s.ResponseError(resp); err != nil {
				return err
			}
			yes = len(resp) > 1 && resp[1] == 1
			return nil
		})
	return yes, err
}

// HandleDrainTimers handles shard.CallDrain.
func (a *Supervisor) HandleDrainTimers(ctx context.Context, s *shard.Shard, to int64) ([]byte, error) {
	return handleDrain(s, func(j *jobs) (bool, error) { return j.drainTimers(ctx, to) })
}

// HandleDrainOutbox handles shard.CallDeliver.
func (a *Supervisor) HandleDrainOutbox(ctx context.Context, s *shard.Shard) ([]byte, error) {
	return handleDrain(s, func(j *jobs) (bool, error) { return j.drainOutbox(ctx) })
}

// handleDrain runs a drain for a peer and encodes the result.
func handleDrain(s *shard.Shard, here func(*jobs) (bool, error)) ([]byte, error) {
	r := s.LocalLeader()
	if r == nil {
		return s.NotLeaderResponse(), nil
	}
	yes, err := here(Of(r))
	if errors.Is(err, base.ErrNotLeader) {
		return s.NotLeaderResponse(), nil
	}
	if yes {
		return rpc.EncodeResponse([]byte{1}, err)
	}
	return rpc.EncodeResponse([]byte{0}, err)
}

// WakeTimers wakes every timer loop. Call it after the cluster clock changes.
func (a *Supervisor) WakeTimers() {
	for _, s := range a.Shards() {
		if r := s.Local(); r != nil {
			Of(r).timers.wake()
		}
	}
}
