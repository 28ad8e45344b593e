package jobs

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/shard"
)

// drainTime bounds how long the move of a clock waits for timers: a rule whose records come
// due again and again, each time at once, would have it wait for ever.
const drainTime = time.Minute

// ErrTimersLeft: timers that are due have not all run in the time there was.
var ErrTimersLeft = errors.New("cluster: timers that are due have not all run")

// RunTimers returns when every timer has run, on every shard, that is due at the time of
// the call, and so have those that these have set for a time before. Those whose rules
// have failed several times are not waited for, nor jobs that take longer than a few
// seconds. After a minute it returns ErrTimersLeft.
func (a *All) RunTimers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	_, err := a.runTimers(ctx)
	return err
}

// advancePasses bounds how often it is looked again: what timers cause is delivered, and
// sets timers where it gets, which are due at once.
const advancePasses = 64

// RunDue returns when every timer that is due has run, and the events are delivered that they made, with the timers that
// those set in turn.
func (a *All) RunDue(ctx context.Context) error {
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

// runTimers says whether any timer has run meanwhile.
func (a *All) runTimers(ctx context.Context) (ran bool, err error) {
	to := a.host.Clock.Now().UnixMicro()
	ran, err = a.AtEach(func(s *shard.Shard) (bool, error) {
		return drainAt(ctx, s, shard.CallDrain, binary.AppendVarint(nil, to), func(j *jobs) (bool, error) { return j.drainTimers(ctx, to) })
	})
	if err != nil && ctx.Err() != nil {
		return ran, fmt.Errorf("%w: %w", ErrTimersLeft, err)
	}
	return ran, err
}

// drainTimers returns when every timer due by a time has run here: those that were set
// meanwhile too, but not those whose rules keep failing.
func (j *jobs) drainTimers(ctx context.Context, to int64) (ran bool, err error) {
	before := j.timers.fired.Load()
	err = j.timers.drains.Wait(ctx, j.Ctx, to, j.timers.wake)
	return j.timers.fired.Load() != before, err
}

// drainAt asks the leader of a shard, here or elsewhere, a question that is answered yes
// or no when something has come to rest.
func drainAt(ctx context.Context, s *shard.Shard, kind byte, question []byte, here func(*jobs) (bool, error)) (yes bool, err error) {
	err = s.AtLeader(ctx,
		func(r *shard.Replica) error {
			yes, err = here(Of(r))
			return err
		},
		func(leader string) error {
			answer, err := s.Host.Peers.Call(ctx, leader, kind, append(binary.AppendUvarint(nil, uint64(s.ID)), question...))
			if err != nil || len(answer) == 0 {
				s.Tell("")
				return shard.ErrNotLeader // it is asked again, or the next leader
			}
			if err := s.Judge(answer); err != nil {
				return err
			}
			yes = len(answer) > 1 && answer[1] == 1
			return nil
		})
	return yes, err
}

// AnswerTimers answers another node whose timers up to a time are to have run.
func (a *All) AnswerTimers(ctx context.Context, s *shard.Shard, to int64) ([]byte, error) {
	return answerDrain(s, func(j *jobs) (bool, error) { return j.drainTimers(ctx, to) })
}

// AnswerOutboxes answers another node whose events are to be delivered.
func (a *All) AnswerOutboxes(ctx context.Context, s *shard.Shard) ([]byte, error) {
	return answerDrain(s, func(j *jobs) (bool, error) { return j.drainOutbox(ctx) })
}

// answerDrain answers such a question.
func answerDrain(s *shard.Shard, here func(*jobs) (bool, error)) ([]byte, error) {
	r := s.Leads()
	if r == nil {
		return s.NotLeading(), nil
	}
	yes, err := here(Of(r))
	if errors.Is(err, shard.ErrNotLeader) {
		return s.NotLeading(), nil
	}
	if yes {
		return shard.SayVerdict([]byte{1}, err)
	}
	return shard.SayVerdict([]byte{0}, err)
}

// WakeTimers has every shard's timers looked at: the clock was moved.
func (a *All) WakeTimers() {
	for _, s := range a.Shards() {
		if r := s.Held.Load(); r != nil {
			Of(r).timers.wake()
		}
	}
}
