package shard

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus"
	"vertebra/storage/record"
)

// Proposal is a command on its way to the log, and then its result.
type Proposal struct {
	Command record.Command
	Result  record.Result
	Err     error
}

// needs returns the index that must be visible before the proposal's result is returned.
func (p *Proposal) needs() uint64 { return max(p.Result.Index, p.Result.ReplayIndex) }

// Propose replicates a command and returns its result once it is visible on the leader, or on a member in
// this data centre.
func (s *Shard) Propose(ctx context.Context, command record.Command) (record.Result, error) {
	p := &Proposal{Command: command}
	s.ProposeAll(ctx, []*Proposal{p}, Turn{})
	return p.Result, p.Err
}

// ProposeAll takes proposals to the leader and sets their results. It overwrites the slice. It releases t, even if t was
// granted by a former leader.
func (s *Shard) ProposeAll(ctx context.Context, open []*Proposal, t Turn) {
	if premise, found := ctx.Value(base.PremiseKey{}).(base.Premise); found {
		s.proposeOnPremise(ctx, open, t, premise)
		return
	}
	s.proposeAll(ctx, open, t, 0)
}

// proposeAll is like ProposeAll. Unless premise is 0, the leader must vouch for that index of the control group.
func (s *Shard) proposeAll(ctx context.Context, open []*Proposal, t Turn, premise uint64) {
	keepRedirected := func() error {
		open = slices.DeleteFunc(open, func(p *Proposal) bool { return !errors.Is(p.Err, base.ErrNotLeader) })
		if len(open) > 0 {
			return base.ErrNotLeader
		}
		return nil
	}
	err := s.AtLeader(ctx,
		func(r *Replica) error {
			r.proposeLocal(ctx, open, s.Host.DataCentre, sender{premise: premise})
			return keepRedirected()
		},
		func(leader string) error {
			s.forward(ctx, leader, open, sender{turn: t.at(leader), member: s.nearMember(leader), premise: premise})
			if open[0].Err == nil && t.Server == leader {
				t = Turn{} // the leader released it
			}
			return keepRedirected()
		})
	failAll(open, err)
	s.EndTurn(t)
}

func failAll(all []*Proposal, err error) {
	for _, p := range all {
		p.Err = err
	}
}

// proposeLocal stamps commands with the cluster time and replicates them. centre is their data centre of origin.
//
// It returns 0 once they are visible. If it has released them to the sender's member instead, it returns the index that the
// member must show.
func (r *Replica) proposeLocal(ctx context.Context, all []*Proposal, centre string, from sender) (released uint64) {
	if from.premise != 0 && !r.vouchesFor(from.premise) {
		failAll(all, base.ErrUnknownPremise)
		return 0
	}
	ctx, hop := r.Shard.StartSpan(ctx, SpanPropose)
	r.AsLeader.Origins.Count(centre, len(all), r.Clock.Base.Now())
	ctx, done := r.UntilStuck(ctx)
	defer done()
	held := r.AsLeader.eventsHeld.Load()
	if held != nil && slices.ContainsFunc(all, func(p *Proposal) bool { return isHeld(p.Command) }) {
		wait := beginWait(ctx, nil, readtrace.Resharding, "")
		<-*held // a second at most
		wait.end(nil)
	}
	entries := make([]consensus.Proposal, 0, len(all))
	for _, p := range all {
		var entry consensus.Proposal
		entry, p.Err = r.prepare(&p.Command)
		if p.Err == nil {
			entry.Measure = hop.On() && len(entries) == 0
			entries = append(entries, entry)
		}
	}
	wait := beginWait(ctx, r, readtrace.Replication, "")
	responses := r.Group().ProposeAll(ctx, entries)
	wait.end(nil)
	var newest uint64
	for _, p := range all {
		if p.Err == nil {
			hop.Stages(responses[0].Stages)
			p.Result, p.Err = r.resultOf(responses[0])
			responses = responses[1:]
			newest = max(newest, p.needs())
		}
	}
	if r.AsLeader.Gate.awaitRelease(ctx, raft.ServerID(from.member), newest) {
		released = newest
	} else {
		r.awaitResults(ctx, all)
	}
	hop.End(all[0].Err)
	return released
}

// prepare validates, timestamps and encodes a command.
func (r *Replica) prepare(command *record.Command) (p consensus.Proposal, err error) {
	if err := r.checkAccepting(command.Kind); err != nil {
		return p, err
	}
	if r.State.Bounds().MergeTarget != 0 && command.Kind != record.KindMarker {
		return p, base.ErrMoved
	}
	if command.Kind == record.KindMutation {
		if err := r.State.CheckMutation(&command.Mutation); err != nil {
			if HasMoved(r.State.Bounds(), command.Mutation.Subject.Slot()) {
				return p, base.ErrMoved
			}
			return p, err // applying it would halt every replica
		}
		p.Footprint = command.Mutation.Footprint()
	}
	command.Mutation.Time = r.Clock.Now().UnixMicro()
	p.Payload, err = command.AppendBinary(nil)
	return p, err
}

// resultOf returns the result of a proposal, which may not be visible yet.
func (r *Replica) resultOf(resp consensus.ProposalResult) (record.Result, error) {
	if resp.Err != nil {
		return record.Result{}, r.redirectIfStuck(fromConsensus(resp.Err))
	}
	r.AsLeader.led.Add(1)
	return resp.Result.(record.Result), nil
}

// awaitResults waits until the results of proposals are visible. The outcome of any other is unknown.
func (r *Replica) awaitResults(ctx context.Context, all []*Proposal) {
	for _, p := range all {
		if p.Err != nil {
			continue
		}
		if err := r.awaitVisible(ctx, p.needs(), readtrace.LeaseHolders); err != nil {
			p.Result, p.Err = record.Result{}, errors.Join(base.ErrOutcomeUnknown, err)
		}
	}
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
		return base.ErrNotLeader // the local clock is unverified; the caller retries
	case r.ID == 0, !r.Host.Disk.IsReadOnly():
		return nil
	case r.Successor().ID == "":
		return base.Retry(base.ErrReadOnly, base.ReadOnlyRetry)
	}
	return base.ErrNotLeader
}

// redirectIfStuck converts the error of a proposal that was withdrawn from a stuck or closed replica to ErrNotLeader, so that
// the caller retries at another leader.
func (r *Replica) redirectIfStuck(err error) error {
	if errors.Is(r.NoReplicaIfClosed(err), base.ErrNoReplica) && !errors.Is(err, base.ErrOutcomeUnknown) {
		return base.ErrNotLeader
	}
	if r.IsStuck() && !errors.Is(err, base.ErrOutcomeUnknown) && errors.Is(err, context.Canceled) {
		return base.ErrNotLeader
	}
	return err
}
