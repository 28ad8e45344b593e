package shard

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

// Shard is what this node knows of one shard, whether it holds a replica of it or
// not: the way to it.
type Shard struct {
	ID ShardID
	// Slots are those that the shard had when this node learned of it; Claim has those of now.
	Slots SlotRange
	Host  *Host
	// Queue lets one decision of this node at a time through for each subject; at the
	// leader the turns of other nodes stand in the same line.
	Queue *SubjectQueue
	turns turns
	table *Table // nil for a shard that runs without others
	// parent is the shard that had the slots before a split, as far as this node knew; nil for one of the first.
	parent *Shard
	// generation is that of the last claim that the routes had for it.
	generation atomic.Uint32
	// Held is this node's replica, nil when it has none.
	Held atomic.Pointer[Replica]
	// told is the server that was last said to lead, for as long as no replica here knows.
	told atomic.Pointer[string]
	// Unarchived is what backups still need of the log here; nil is nothing.
	Unarchived atomic.Pointer[LogClaim]
}

// Serving returns this node's replica if reads may be answered from it.
func (s *Shard) Serving() *Replica {
	r := s.Held.Load()
	if r == nil || r.Group() == nil || r.behind() {
		return nil
	}
	return r
}

// Leads returns this node's replica if it leads the shard, as far as it knows.
func (s *Shard) Leads() *Replica {
	r := s.Held.Load()
	if r == nil || r.Group() == nil || r.Pace.IsStuck.Load() {
		return nil // a leader that is stuck answers no caller, and has no say in the leadership
	}
	if leader, _ := r.Group().Leader(); leader != s.Host.Server {
		return nil
	}
	return r
}

// Follows reports whether the replica here hears a leader's heartbeats; true where there is
// none that could tell.
func (s *Shard) Follows(leader string) bool {
	r := s.Held.Load()
	if r == nil || r.Group() == nil {
		return true
	}
	heard, _ := r.Group().Leader()
	return heard == leader
}

// succeeded reports whether the replica here hears another leader than the given one. What that one was sent and has not
// answered may have been done; a request that is remembered is made again where the shard is led now.
func (s *Shard) succeeded(leader string) bool {
	r := s.Held.Load()
	if r == nil || r.Group() == nil {
		return false
	}
	heard, _ := r.Group().Leader()
	return heard != "" && heard != leader
}

// Leader returns the server that probably leads: the replica here knows best, then the
// server that was last asked, then the placement. "" is none.
func (s *Shard) Leader() string {
	if r := s.Held.Load(); r != nil && r.Group() != nil && !r.Pace.IsStuck.Load() {
		if leader, _ := r.Group().Leader(); leader != "" {
			return leader
		}
	}
	if told := s.told.Load(); told != nil {
		return *told
	}
	return s.Host.Places.Leader(s.ID)
}

// Tell notes the shard's leader; "" is that it is not known.
func (s *Shard) Tell(leader string) {
	if leader == "" {
		s.told.Store(nil)
		return
	}
	s.told.Store(&leader)
}

// leaderAt returns the server to ask in the given attempt to find the leader: first the probable
// leader, and when that was wrong, each replica in turn, which may know better.
func (s *Shard) leaderAt(attempt int) string {
	if attempt%2 == 0 {
		if leader := s.Leader(); leader != "" {
			return leader
		}
	}
	away := s.Away()
	if len(away) == 0 {
		return ""
	}
	return away[attempt/2%len(away)].server
}

// standing is a replica elsewhere, as near as it is.
type standing struct {
	server string
	centre string
	// RoundTrip is measured, and guessed from the data centres until it was.
	roundTrip time.Duration
}

// The guesses of a round trip, of which only the order matters.
const (
	guessNear = time.Millisecond
	guessFar  = 50 * time.Millisecond
)

// Away lists the replicas of the shard on nodes that answer, this one not included, the
// nearest first.
func (s *Shard) Away() []standing {
	var found []standing
	replicas := s.Host.Places.Replicas(s.ID)
	for from := s.parent; len(replicas) == 0 && from != nil; from = from.parent { // the placement here lacks the split
		replicas = s.Host.Places.Replicas(from.ID)
	}
	for _, r := range replicas {
		server := r.Server.String()
		if server == s.Host.Server || !s.Host.Peers.Alive(r.Server) {
			continue
		}
		at := standing{server: server, centre: s.Host.Places.Centre(r.Server.Node), roundTrip: guessFar}
		if measured, ok := s.Host.Peers.RoundTrip(server); ok {
			at.roundTrip = measured
		} else if at.centre == s.Host.DataCentre {
			at.roundTrip = guessNear
		}
		found = append(found, at)
	}
	slices.SortStableFunc(found, func(a, b standing) int { return cmp.Compare(a.roundTrip, b.roundTrip) })
	return found
}

// NotLeading answers a node that took this one for the leader, with the leader if it is known here.
func (s *Shard) NotLeading() []byte {
	leader := ""
	if r := s.Held.Load(); r != nil && r.Group() != nil {
		leader, _ = r.Group().Leader()
	}
	return append([]byte{byte(VerdictNotLeader)}, leader...)
}
