package shard

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/lease"
)

// Kernel recognises the nodes that run on the same kernel as this one, and therefore pause with it.
type Kernel interface {
	// Mark returns the number by which the other nodes on this kernel recognise this one. It is never 0.
	Mark() uint64
	// Runs reports whether the node with a mark is running on this kernel.
	Runs(mark uint64) bool
}

// askAgainTicks is the number of ticks after which a voter is asked for its mark again, because it may have been
// restarted on another machine. A promise never depends on this, because the mark comes with it.
const askAgainTicks = 40

// neighbours records which voters share the node's kernel, if its timing is [lease.SameKernel]. A voter that stops
// responding keeps its place, so that bounded reads continue.
type neighbours struct {
	// mu orders the changes to places, which is immutable and is read without it.
	mu     sync.Mutex
	places atomic.Pointer[voterPlaces]
}

// voterPlaces divides the voters that have responded.
type voterPlaces struct{ here, elsewhere []raft.ServerID }

func (n *neighbours) load() voterPlaces {
	if places := n.places.Load(); places != nil {
		return *places
	}
	return voterPlaces{}
}

// has reports whether a voter's place is known.
func (p voterPlaces) has(voter raft.ServerID) bool {
	return slices.Contains(p.here, voter) || slices.Contains(p.elsewhere, voter)
}

// without returns a copy that lacks the voters for which omit is true.
func (p voterPlaces) without(omit func(raft.ServerID) bool) voterPlaces {
	return voterPlaces{
		here:      slices.DeleteFunc(slices.Clone(p.here), omit),
		elsewhere: slices.DeleteFunc(slices.Clone(p.elsewhere), omit),
	}
}

// note records whether a voter runs on the node's kernel.
func (n *neighbours) note(voter raft.ServerID, here bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	places := n.load().without(func(id raft.ServerID) bool { return id == voter })
	if here {
		places.here = append(places.here, voter)
	} else {
		places.elsewhere = append(places.elsewhere, voter)
	}
	n.places.Store(&places)
}

// keepOnly forgets all servers except the given ones.
func (n *neighbours) keepOnly(voters []raft.ServerID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.places.Store(new(n.load().without(func(id raft.ServerID) bool { return !slices.Contains(voters, id) })))
}

// haveMajority reports whether a majority of a replica's voters is known to run on the node's kernel.
func (n *neighbours) haveMajority(r *Replica) bool {
	members := lease.Members{Voters: r.Group().Membership.Members().Voters}
	return members.HasMajority(raft.ServerID(r.Server), n.load().here)
}

// lacksVoterOf reports whether one of a replica's voters is known to run elsewhere.
func (n *neighbours) lacksVoterOf(r *Replica) bool {
	voters := r.Group().Membership.Members().Voters
	return slices.ContainsFunc(n.load().elsewhere, func(id raft.ServerID) bool { return slices.Contains(voters, id) })
}

// findNeighbours asks the voters of the node's replicas for their marks: all of them if again is set, and otherwise
// those whose place is unknown.
func (t *Table) findNeighbours(again bool) {
	h := t.Host
	var voters []raft.ServerID
	for _, s := range t.Shards() {
		r := s.Running()
		if r == nil {
			continue
		}
		for _, voter := range r.Group().Membership.Members().Voters {
			if string(voter) != r.Server && !slices.Contains(voters, voter) {
				voters = append(voters, voter)
			}
		}
	}
	if again {
		h.pauses.neighbours.keepOnly(voters)
	}
	for _, voter := range voters {
		if again || !h.pauses.neighbours.load().has(voter) {
			h.Background.Run(func() { h.requestPromises(voter, nil) })
		}
	}
}

// mayCount reports whether the node may count the promises in a voter's response, which ended with the given marks. It
// also records the voter's place.
func (g *pauseGuard) mayCount(voter raft.ServerID, marks []uint64) bool {
	if g.timing != lease.SameKernel {
		return true
	}
	here := len(marks) > 0 && g.machine.Kernel != nil && g.machine.Kernel.Runs(marks[0])
	g.neighbours.note(voter, here)
	return here
}

// mayAsk reports whether the node would count a voter's promise. Any other would only make writes wait.
func (g *pauseGuard) mayAsk(voter raft.ServerID) bool {
	return g.timing != lease.SameKernel || slices.Contains(g.neighbours.load().here, voter)
}
