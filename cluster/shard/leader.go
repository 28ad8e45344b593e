package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/consensus"
	"vertebra/storage/record"
)

// ErrNotLeader: the node that was asked does not lead the shard. Nothing was done.
var ErrNotLeader = errors.New("cluster: not the shard's leader")

// errSilent: the node that was asked did not answer. What it was asked may be asked again.
var errSilent = fmt.Errorf("%w: no answer", ErrNotLeader)

const (
	// LeaderPatience is how long a request waits for a shard to have a leader: long enough
	// for an election with a candidate that fails, and within every client's deadline.
	LeaderPatience = 4 * time.Second
	// ProofPatience is how long a read waits for a proof of leadership. An election takes
	// half of it; a node that is cut off says so when it is over, and its client asks another.
	ProofPatience = 2500 * time.Millisecond
	// LeaderPoll is how often it looks, after a transfer of leadership at first; leaderSoon
	// is how soon for the first time, since that is over in a moment.
	LeaderPoll = 15 * time.Millisecond
	leaderSoon = time.Millisecond
	// readOnlyRetry is the answer to a write that no node can take.
	readOnlyRetry = 5 * time.Second
	// leaderHints is how many nodes in a row are believed that say who leads instead.
	leaderHints = 3
)

// AtLeader does something where the shard is led: here if this node leads it, and
// else there. While nobody leads, or the leader has just changed, it waits and tries
// again, within LeaderPatience and the context.
func (s *Shard) AtLeader(ctx context.Context, here func(*Replica) error, there func(leader string) error) error {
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
		if leader == silent && !s.Follows(leader) {
			leader = "" // it would take as long again; by now others elect another
		}
		if r := s.Leads(); r != nil {
			err, leader = here(r), ""
		} else if leader != "" && leader != s.Host.Server {
			err = there(leader)
		}
		if errors.Is(err, errSilent) {
			silent = leader
		}
		if !errors.Is(err, ErrNotLeader) {
			return err
		}
		if hint = s.hint(leader); hint != "" && hints < leaderHints {
			hints++
			continue // it was said who leads
		}
		hint, hints = "", 0
		if patience == nil { // only now: a timer for each read would be its dearest part
			patience = s.Host.Clock.Base.After(LeaderPatience)
		}
		select {
		case <-s.Host.Clock.Base.After(wait):
			wait = min(wait+wait/2, LeaderPoll)
		case <-patience:
			return Retry(ErrUnavailable, time.Second)
		case <-ctx.Done():
			return Retry(ErrUnavailable, time.Second)
		}
	}
}

// hint returns who was last said to lead, when that is neither this node nor who was just
// asked.
func (s *Shard) hint(asked string) string {
	told := s.told.Load()
	if asked == "" || told == nil || *told == asked || *told == s.Host.Server {
		return ""
	}
	return *told
}

// Ready returns nil when the shard has a leader that serves and this node's replica, if
// it has one that is not still getting its state, shows what it showed.
func (s *Shard) Ready(ctx context.Context) error {
	r := s.Held.Load()
	if r == nil || r.Group() == nil || r.restoring.Load() {
		return s.AtLeader(ctx,
			func(r *Replica) error { return r.Prove(ctx) },
			func(leader string) error {
				_, err := s.askProof(ctx, leader)
				return err
			})
	}
	return r.Gone(r.Prove(ctx))
}

// Prove returns when everything acknowledged before the call is visible here: the
// shard's leader has proved that it leads, at a moment after the call began, and this
// replica shows at least what the leader showed then. It takes ProofPatience at most.
func (r *Replica) Prove(ctx context.Context) error {
	began := r.Clock.Base.Now()
	if r.Established() && !r.Pace.IsStuck.Load() { // the way of nearly every read, without a closure
		if _, err := r.ProveHere(ctx); !errors.Is(err, ErrNotLeader) {
			return err
		}
	}
	patient, cancel := context.WithTimeout(ctx, ProofPatience-r.Clock.Base.Now().Sub(began))
	defer cancel()
	return r.Shard.AtLeader(patient,
		func(r *Replica) error {
			_, err := r.ProveHere(patient)
			return err
		},
		func(leader string) error { return r.proveThere(patient, leader) })
}

// proveThere proves and catches up with who leads elsewhere.
func (r *Replica) proveThere(ctx context.Context, leader string) error {
	ctx, hop := r.Shard.Hop(ctx, hopProof)
	if hop.On() {
		hop.at(r.Host.CentreOfServer(leader))
	}
	err := r.catchUp(ctx, leader)
	hop.End(err)
	return err
}

// ProveHere returns the term that this node has proved to lead, when everything is visible that
// was acknowledged before the call.
func (r *Replica) ProveHere(ctx context.Context) (uint64, error) {
	if held := r.Lease.Held.Load(); held.Lasts(r.Clock.Base.Now()) && r.leads(held) {
		return held.term, nil
	}
	return r.proveAnew(ctx)
}

// proveAnew is ProveHere that asks the other nodes, whatever this one has heard of them lately.
func (r *Replica) proveAnew(ctx context.Context) (uint64, error) {
	ctx, hop := r.Shard.Hop(ctx, hopProof)
	asked := r.Clock.Base.Now()
	term, err := r.Group().ProveLeader(ctx)
	if err == nil {
		// All that earlier leaders acknowledged has to be visible. OnLeadership sees to that before the first proof in
		// a term, unless an earlier leader's read leases hold it up.
		if now, marker, leading := r.Tenure(); !leading || now != term {
			err = consensus.ErrNotLeader
		} else if r.Visible.Load() < marker && r.Visible.Wait(ctx, marker) != nil {
			err = Retry(ErrUnavailable, time.Second)
		}
	}
	if err == nil {
		r.Current.Store(true)
		r.leadOn(asked, term)
	}
	err = fromConsensus(err)
	hop.End(err)
	return term, err
}

// Propose has a command replicated and returns its result once that is visible
// where the shard is led. A turn ends with it, also one at a node that leads no longer.
func (s *Shard) Propose(ctx context.Context, command record.Command, t Turn) (result record.Result, err error) {
	err = s.AtLeader(ctx,
		func(r *Replica) error {
			made := r.proposeHere(ctx, []record.Command{command}, s.Host.DataCentre)[0]
			result = made.result
			return made.err
		},
		func(leader string) error {
			result, err = s.proposeThere(ctx, leader, command, t.at(leader))
			if err == nil && t.Server == leader {
				t = Turn{} // it has ended
			}
			return err
		})
	s.endTurn(t)
	return result, err
}

// proposed is what became of a command: its result once that is visible where the shard is led.
type proposed struct {
	result record.Result
	err    error
}

// proposeAll has commands that are proposed together replicated, where the shard is thought to be
// led. If another node leads by now, the error is ErrNotLeader, and nothing was done.
func (s *Shard) proposeAll(ctx context.Context, commands []record.Command) []proposed {
	if r := s.Leads(); r != nil {
		return r.proposeHere(ctx, commands, s.Host.DataCentre)
	}
	if leader := s.Leader(); leader != "" && leader != s.Host.Server {
		return s.proposeAllThere(ctx, leader, commands)
	}
	return failing(len(commands), ErrNotLeader)
}

// failing is the same error for n commands.
func failing(n int, err error) []proposed {
	all := make([]proposed, n)
	for i := range all {
		all[i].err = err
	}
	return all
}

// proposeHere stamps commands that came from a data centre with the cluster's time and
// replicates them.
func (r *Replica) proposeHere(ctx context.Context, commands []record.Command, from string) []proposed {
	ctx, hop := r.Shard.Hop(ctx, HopPropose)
	r.Origins.Count(from, len(commands), r.Clock.Base.Now())
	ctx, done := r.Pace.WhileMoving(ctx)
	defer done()
	if held := r.eventsHeld.Load(); held != nil && slices.ContainsFunc(commands, isHeld) {
		<-*held // a second at most
	}
	made := make([]proposed, len(commands))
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
	for i, answer := range r.Group().ProposeAll(ctx, proposals) {
		hop.Stages(answer.Stages)
		made[places[i]] = r.shown(ctx, answer)
	}
	hop.End(made[0].err)
	return made
}

// proposal is a command as it is proposed.
func (r *Replica) proposal(command *record.Command) (p consensus.Proposal, err error) {
	if err := r.mayTake(command.Kind); err != nil {
		return p, err
	}
	if r.State.Bounds().Into != 0 && command.Kind != record.KindMarker {
		return p, ErrMoved
	}
	if command.Kind == record.KindMutation {
		if err := r.State.Accepts(&command.Mutation); err != nil {
			if hasMoved(r.State.Bounds(), command.Mutation.Subject.Slot()) {
				return p, ErrMoved
			}
			return p, err // apply would stop for good
		}
		p.Footprint = command.Mutation.Footprint()
	}
	command.Mutation.Time = r.Clock.Now().UnixMicro()
	p.Payload, err = command.AppendBinary(nil)
	return p, err
}

// shown is what became of a proposal, once that is visible.
func (r *Replica) shown(ctx context.Context, answer consensus.Answer) proposed {
	if answer.Err != nil {
		return proposed{err: r.elsewhere(fromConsensus(answer.Err))}
	}
	r.Led.Add(1)
	result := answer.Result.(record.Result)
	if err := r.Visible.Wait(ctx, max(result.Index, result.ReplayIndex)); err != nil {
		return proposed{err: errors.Join(ErrOutcomeUnknown, err)}
	}
	return proposed{result: result}
}

// mayTake says whether this leader takes a command. Before it knows the time it takes no mutation:
// that is over in a moment, and the caller tries again. Without room it takes none either, and
// another takes it, if there is one that has room: the caller looks for it. The control
// group goes on, since repairs are recorded in it, and so does what makes room.
func (r *Replica) mayTake(kind record.Kind) error {
	switch {
	case kind != record.KindMutation:
		return nil
	case r.Clock.Others.Load() == nil && !r.Group().IsAlone():
		return ErrNotLeader // until another node has said what time it is, this machine's clock may show anything
	case r.ID == 0, !r.Host.Disk.IsReadOnly():
		return nil
	case r.Successor().ID == "":
		return Retry(ErrReadOnly, readOnlyRetry)
	}
	return ErrNotLeader
}

// elsewhere turns the error of a proposal that was taken back when the replica got stuck
// into the one that has it made where somebody leads.
func (r *Replica) elsewhere(err error) error {
	if errors.Is(r.Gone(err), ErrNotHeld) && !errors.Is(err, ErrOutcomeUnknown) {
		return ErrNotLeader
	}
	if r.Pace.IsStuck.Load() && !errors.Is(err, ErrOutcomeUnknown) && errors.Is(err, context.Canceled) {
		return ErrNotLeader
	}
	return err
}
