package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus"
	"vertebra/storage/record"
)

// ErrNotLeader means that the node does not lead the shard. Nothing was changed.
var ErrNotLeader = errors.New("cluster: not the shard's leader")

// errNoResponse means that the presumed leader did not respond. The request is safe to retry.
var errNoResponse = fmt.Errorf("%w: no response", ErrNotLeader)

const (
	// LeaderTimeout is how long a request waits for a leader. It allows for one failed election round and fits within
	// clients' deadlines.
	LeaderTimeout = 4 * time.Second
	// ConfirmTimeout is how long a read waits for a leadership confirmation. It is twice the length of an election.
	// After it, a partitioned node fails the read so that the client can try another node.
	ConfirmTimeout = 2500 * time.Millisecond
	// LeaderPoll is the maximum interval between attempts to find the leader. The interval starts at leaderSoon,
	// because a leadership transfer is quick.
	LeaderPoll = 15 * time.Millisecond
	leaderSoon = time.Millisecond
	// readOnlyRetry is the retry delay returned with ErrReadOnly.
	readOnlyRetry = 5 * time.Second
	// leaderHints is the number of consecutive leader redirects that are followed without a pause.
	leaderHints = 3
)

// AtLeader calls here if this node leads the shard, and otherwise calls there with the presumed leader. It retries on
// ErrNotLeader until LeaderTimeout has passed or ctx is done.
func (s *Shard) AtLeader(ctx context.Context, here func(*Replica) error, there func(leader string) error) error {
	defer beginWait(ctx, nil, readtrace.Unaccounted, "").end(nil)
	var patience <-chan time.Time
	wait, hint, hints, silent := leaderSoon, "", 0, ""
	for attempt := 0; ; attempt++ {
		if s.IsRetired() {
			return ErrMoved
		}
		err, leader := ErrNotLeader, hint
		if leader == "" {
			leader = s.leaderAt(attempt)
		}
		if leader == silent && !s.Follows(leader) || s.avoids(leader) {
			leader = "" // avoid a second timeout while a new leader is being elected
		}
		if r := s.LocalLeader(); r != nil {
			err, leader = here(r), ""
		} else if leader != "" && leader != s.Host.Server {
			err = there(leader)
		}
		if err == nil {
			s.noteLeader()
		}
		if errors.Is(err, errNoResponse) {
			silent = leader
		}
		if !errors.Is(err, ErrNotLeader) {
			return err
		}
		if hint = s.hint(leader); hint != "" && hints < leaderHints {
			hints++
			continue // follow the redirect
		}
		hint, hints = "", 0
		if patience == nil { // created lazily, as a timer would dominate the cost of a read
			patience = s.Host.Clock.Base.After(LeaderTimeout)
		}
		if !s.Host.pause(ctx, readtrace.Election, wait, patience) {
			return Retry(ErrUnavailable, time.Second)
		}
		wait = min(wait+wait/2, LeaderPoll)
	}
}

// pause waits for d before a retry. It returns false if ctx ends or timeout fires first. timeout may be nil.
func (h *Host) pause(ctx context.Context, cause readtrace.Cause, d time.Duration, timeout <-chan time.Time) bool {
	defer beginWait(ctx, nil, cause, "").end(nil)
	select {
	case <-h.Clock.Base.After(d):
		return true
	case <-timeout:
	case <-ctx.Done():
	}
	return false
}

// hint returns the leader named by the last redirect, unless it is this node or the server just tried.
func (s *Shard) hint(asked string) string {
	leader := s.leaderHint.Load()
	if asked == "" || leader == nil || *leader == asked || *leader == s.Host.Server {
		return ""
	}
	return *leader
}

// Ready returns nil once the shard has a confirmed leader and the local replica has caught up with it. A replica that
// is still receiving a snapshot need not catch up.
func (s *Shard) Ready(ctx context.Context) error {
	r := s.Local()
	if r == nil || r.Group() == nil || r.LacksState() {
		return s.AtLeader(ctx,
			func(r *Replica) error { return r.ReadBarrier(ctx) },
			func(leader string) error {
				_, err := s.FetchReadIndex(ctx, leader)
				return err
			})
	}
	return r.NoReplicaIfClosed(r.ReadBarrier(ctx))
}

// Propose replicates a command and returns its result once it is visible on the leader. It releases t, even if t was
// granted by a former leader.
func (s *Shard) Propose(ctx context.Context, command record.Command, t Turn) (result record.Result, err error) {
	err = s.AtLeader(ctx,
		func(r *Replica) error {
			made := r.proposeLocal(ctx, []record.Command{command}, s.Host.DataCentre)[0]
			result = made.result
			return made.err
		},
		func(leader string) error {
			result, err = s.proposeRemote(ctx, leader, command, t.at(leader))
			if err == nil && t.Server == leader {
				t = Turn{} // the leader released it
			}
			return err
		})
	s.endTurn(t)
	return result, err
}

// proposalResult is the result of proposing one command.
type proposalResult struct {
	result record.Result
	err    error
}

// proposeAll proposes a batch to the presumed leader, without retrying. If that node is not the leader, the commands
// fail with ErrNotLeader and have no effect.
func (s *Shard) proposeAll(ctx context.Context, commands []record.Command) []proposalResult {
	defer beginWait(ctx, nil, readtrace.Unaccounted, "").end(nil)
	if r := s.LocalLeader(); r != nil {
		return r.proposeLocal(ctx, commands, s.Host.DataCentre)
	}
	if leader := s.Leader(); leader != "" && leader != s.Host.Server {
		return s.proposeAllRemote(ctx, leader, commands)
	}
	return failing(len(commands), ErrNotLeader)
}

// failing returns n results with the same error.
func failing(n int, err error) []proposalResult {
	all := make([]proposalResult, n)
	for i := range all {
		all[i].err = err
	}
	return all
}

// proposeLocal stamps commands with the cluster time and replicates them. from is their data centre of origin.
func (r *Replica) proposeLocal(ctx context.Context, commands []record.Command, from string) []proposalResult {
	ctx, hop := r.Shard.StartSpan(ctx, SpanPropose)
	r.AsLeader.Origins.Count(from, len(commands), r.Clock.Base.Now())
	ctx, done := r.UntilStuck(ctx)
	defer done()
	if held := r.AsLeader.eventsHeld.Load(); held != nil && slices.ContainsFunc(commands, isHeld) {
		wait := beginWait(ctx, nil, readtrace.Resharding, "")
		<-*held // a second at most
		wait.end(nil)
	}
	made := make([]proposalResult, len(commands))
	proposals := make([]consensus.Proposal, 0, len(commands))
	places := make([]int, 0, len(commands))
	for i := range commands {
		p, err := r.proposal(&commands[i])
		if err != nil {
			made[i].err = err
			continue
		}
		p.Measure = hop.On() && len(proposals) == 0
		proposals, places = append(proposals, p), append(places, i)
	}
	wait := beginWait(ctx, r, readtrace.Replication, "")
	responses := r.Group().ProposeAll(ctx, proposals)
	wait.end(nil)
	for i, resp := range responses {
		hop.Stages(resp.Stages)
		made[places[i]] = r.awaitResult(ctx, resp)
	}
	hop.End(made[0].err)
	return made
}

// proposal validates, timestamps and encodes a command.
func (r *Replica) proposal(command *record.Command) (p consensus.Proposal, err error) {
	if err := r.checkAccepting(command.Kind); err != nil {
		return p, err
	}
	if r.State.Bounds().MergeTarget != 0 && command.Kind != record.KindMarker {
		return p, ErrMoved
	}
	if command.Kind == record.KindMutation {
		if err := r.State.CheckMutation(&command.Mutation); err != nil {
			if hasMoved(r.State.Bounds(), command.Mutation.Subject.Slot()) {
				return p, ErrMoved
			}
			return p, err // applying it would halt every replica
		}
		p.Footprint = command.Mutation.Footprint()
	}
	command.Mutation.Time = r.Clock.Now().UnixMicro()
	p.Payload, err = command.AppendBinary(nil)
	return p, err
}

// awaitResult waits until a proposal is visible and returns its result.
func (r *Replica) awaitResult(ctx context.Context, resp consensus.ProposalResult) proposalResult {
	if resp.Err != nil {
		return proposalResult{err: r.redirectIfStuck(fromConsensus(resp.Err))}
	}
	r.AsLeader.led.Add(1)
	result := resp.Result.(record.Result)
	if err := r.awaitVisible(ctx, max(result.Index, result.ReplayIndex), readtrace.LeaseHolders); err != nil {
		return proposalResult{err: errors.Join(ErrOutcomeUnknown, err)}
	}
	return proposalResult{result: result}
}

// checkAccepting returns an error if this leader cannot accept a command now. It rejects mutations until it has checked its
// clock against a peer's. It also rejects them while short of disk space, with ErrNotLeader if another voter can take
// over. The space check exempts the control group, which records repairs, and other kinds of command, which can free
// space.
func (r *Replica) checkAccepting(kind record.Kind) error {
	switch {
	case kind != record.KindMutation:
		return nil
	case r.Clock.others.Load() == nil && !r.Group().Leadership.IsSoleVoter():
		return ErrNotLeader // the local clock is unverified; the caller retries
	case r.ID == 0, !r.Host.Disk.IsReadOnly():
		return nil
	case r.Successor().ID == "":
		return Retry(ErrReadOnly, readOnlyRetry)
	}
	return ErrNotLeader
}

// redirectIfStuck converts the error of a proposal that was withdrawn from a stuck or closed replica to ErrNotLeader, so that
// the caller retries at another leader.
func (r *Replica) redirectIfStuck(err error) error {
	if errors.Is(r.NoReplicaIfClosed(err), ErrNoReplica) && !errors.Is(err, ErrOutcomeUnknown) {
		return ErrNotLeader
	}
	if r.IsStuck() && !errors.Is(err, ErrOutcomeUnknown) && errors.Is(err, context.Canceled) {
		return ErrNotLeader
	}
	return err
}
