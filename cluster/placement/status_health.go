package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Health is a node's report on its own links and disk.
type Health struct {
	// Links has an entry for each peer, except those that the node has not tried yet.
	Links map[Server]Link `json:"links,omitempty"`
	// Stalled is the age of the oldest unfinished disk operation.
	Stalled time.Duration `json:"stalled,omitempty"`
	// FollowsControl means that the node knows a leader of the control group.
	FollowsControl bool `json:"followsControl,omitempty"`
	// CatchingUp means that the node is not ready because it has been behind since it started.
	CatchingUp bool `json:"catchingUp,omitempty"`
	// DeclinesLeases means that the node is set to hold no read lease.
	DeclinesLeases bool `json:"declinesLeases,omitempty"`
	// Unsteady holds the peers that the node finds unsteady.
	Unsteady map[Server]Symptom `json:"unsteady,omitempty"`
}

// Reaches reports whether the node has a working connection to a server. h may be nil.
func (h *Health) Reaches(server Server) bool { return h != nil && h.Links[server].State == LinkUp }

// LinkState is the state of the connection between two nodes. A connection needs both directions.
type LinkState string

// The states of a link.
const (
	// LinkUp means that the nodes are connected.
	LinkUp LinkState = "up"
	// LinkDown means that the last attempt to connect failed.
	LinkDown LinkState = "down"
	// LinkCut means that the link has been down for several seconds while a third node reached both ends.
	LinkCut LinkState = "cut"
	// LinkNarrow means that the link works, but could not also carry the traffic of a stopped node. Only a status has
	// this state, because only a status measures bandwidth.
	LinkNarrow LinkState = "narrow"
)

// Link is a node's view of its connection to one peer.
type Link struct {
	State LinkState `json:"state"`
	// RoundTrip is the shortest recent round trip, or 0 for a new connection.
	RoundTrip time.Duration `json:"roundTrip,omitempty"`
	// BytesPerSecond and NeedsBytesPerSecond are set for a narrow link, unless its measurement failed.
	BytesPerSecond      int64 `json:"bytesPerSecond,omitempty"`
	NeedsBytesPerSecond int64 `json:"needsBytesPerSecond,omitempty"`
}

// LinkStatus describes a link between two running nodes that is down, cut, narrow or slow.
type LinkStatus struct {
	// Nodes holds the IDs of both ends, sorted.
	Nodes [2]string `json:"nodes"`
	State LinkState `json:"state"`
	// RoundTripSeconds is set if the link is up.
	RoundTripSeconds float64 `json:"roundTripSeconds,omitempty"`
	// BytesPerSecond and NeedsBytesPerSecond are as in [Link], for the narrower direction.
	BytesPerSecond      int64 `json:"bytesPerSecond,omitempty"`
	NeedsBytesPerSecond int64 `json:"needsBytesPerSecond,omitempty"`
}

// isWorseThan reports whether l has a worse state than other, or the same state and a lower measured bandwidth.
func (l LinkStatus) isWorseThan(other LinkStatus) bool {
	if l.State != other.State {
		order := []LinkState{"", LinkUp, LinkDown, LinkNarrow, LinkCut}
		return slices.Index(order, l.State) > slices.Index(order, other.State)
	}
	return l.BytesPerSecond > 0 && (other.BytesPerSecond == 0 || l.BytesPerSecond < other.BytesPerSecond)
}

// The round trips from which a link is slow. They are far above those of any working national network, because an
// overloaded machine lengthens them too.
const (
	slowWithinCentre   = 100 * time.Millisecond
	slowBetweenCentres = 250 * time.Millisecond
)

func linkEnds(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

// AddHealth adds the nodes' own reports, by node ID, and the problems of voters that respond but could not commit.
func (s *Status) AddHealth(reports map[string]*Health) {
	links := map[[2]string]LinkStatus{}
	for i, from := range s.Nodes {
		h := reports[from.ID]
		if h == nil || from.State == Removed {
			continue
		}
		if h.Stalled >= BriefLag {
			s.Nodes[i].StalledSeconds = h.Stalled.Truncate(time.Second).Seconds()
		}
		s.Nodes[i].CatchingUp = h.CatchingUp
		s.Nodes[i].DeclinesLeases = h.DeclinesLeases
		for _, to := range s.Nodes {
			link, known := h.Links[to.Server()]
			slow := slowBetweenCentres
			if from.DataCentre == to.DataCentre {
				slow = slowWithinCentre
			}
			if !known || !to.Up || to.State == Removed || link.State == LinkUp && link.RoundTrip < slow {
				continue
			}
			l := LinkStatus{
				Nodes: linkEnds(from.ID, to.ID), State: link.State,
				RoundTripSeconds: link.RoundTrip.Round(time.Millisecond).Seconds(),
				BytesPerSecond:   link.BytesPerSecond, NeedsBytesPerSecond: link.NeedsBytesPerSecond,
			}
			if l.isWorseThan(links[l.Nodes]) {
				links[l.Nodes] = l
			}
		}
	}
	s.Links = slices.SortedFunc(maps.Values(links), func(a, b LinkStatus) int {
		return slices.Compare(a.Nodes[:], b.Nodes[:])
	})
	s.AddProblems(slices.Concat(s.linkProblems(), s.narrowLinkProblems(), s.voterProblems())...)
	s.AddProblems(s.quorumProblems()...)
	s.AddProblems(s.criticalCentres()...)
}

// linkProblems reports cut and slow links, with one line for all those of one node.
func (s Status) linkProblems() (found []Problem) {
	severity := Risk
	if s.Replicas < DefaultVoters {
		severity = Note
	}
	for _, fan := range s.linksByNode(LinkCut) {
		found = append(found, Problem{Severity: severity, Kind: KindLinkCut, Node: fan.node.ID, Text: fmt.Sprintf(
			"%s (%s) has no working link to %s, though other nodes reach both ends: check the network in both directions",
			fan.node.ID, orDash(fan.node.DataCentre), strings.Join(fan.peers, " and "))})
	}
	for _, fan := range s.linksByNode(LinkUp) {
		found = append(found, Problem{Severity: Note, Node: fan.node.ID, Text: fmt.Sprintf(
			"%s (%s) has a slow link to %s, with round trips of up to %.0f ms: check the network",
			fan.node.ID, orDash(fan.node.DataCentre), strings.Join(fan.peers, " and "), 1000*fan.longest)})
	}
	return found
}

// linkFan is a set of links that share an end.
type linkFan struct {
	node      NodeStatus
	peers     []string
	longest   float64 // round trip in seconds
	narrowest LinkStatus
}

// linksByNode groups the links in one state. It starts with the node that has most, which is the likely cause.
func (s Status) linksByNode(state LinkState) (fans []linkFan) {
	left := slices.DeleteFunc(slices.Clone(s.Links), func(l LinkStatus) bool { return l.State != state })
	for len(left) > 0 {
		var widest linkFan
		for _, n := range s.Nodes {
			fan := linkFan{node: n}
			for _, l := range left {
				if at := slices.Index(l.Nodes[:], n.ID); at >= 0 {
					fan.peers, fan.longest = append(fan.peers, l.Nodes[1-at]), max(fan.longest, l.RoundTripSeconds)
					if l.isWorseThan(fan.narrowest) {
						fan.narrowest = l
					}
				}
			}
			if len(fan.peers) > len(widest.peers) {
				widest = fan
			}
		}
		fans = append(fans, widest)
		left = slices.DeleteFunc(left, func(l LinkStatus) bool { return slices.Contains(l.Nodes[:], widest.node.ID) })
	}
	return fans
}

// promisesTolerance reports whether a healthy status implies that the shard survives the loss of any one node. It does
// not for a single node, or if the operator has asked for fewer than three voters.
func (s Status) promisesTolerance(shard ShardStatus) bool {
	return cmp.Or(shard.Shard.Voters, s.Replicas) >= DefaultVoters && len(s.Members()) > 1
}

// voterProblems reports the voters that respond but do not store entries.
func (s Status) voterProblems() (found []Problem) {
	for _, n := range s.Nodes {
		var votes, behind []ShardID
		longest := 0.0
		for _, shard := range s.Shards {
			for _, r := range shard.Replicas {
				if r.Node != n.ID || r.Role != Voter || !r.Up || !s.promisesTolerance(shard) {
					continue
				}
				votes = append(votes, shard.ID)
				if r.BehindSeconds >= lastingLag.Seconds() {
					behind, longest = append(behind, shard.ID), max(longest, r.BehindSeconds)
				}
			}
		}
		name := fmt.Sprintf("%s (%s)", n.ID, orDash(n.DataCentre))
		switch {
		case len(votes) > 0 && n.StalledSeconds >= lastingLag.Seconds():
			found = append(found, Problem{Severity: Risk, Kind: KindDiskStalled, Node: n.ID, Text: fmt.Sprintf(
				"%s has been waiting for its disk for %.0f s, so its votes do not count: check the disk", name, n.StalledSeconds)})
		case len(behind) > 0:
			found = append(found, Problem{Severity: Risk, Kind: KindVoterBehind, Node: n.ID, Text: fmt.Sprintf(
				"%s is at least %.0f s behind in %s, so its vote does not count: if this persists, check its disk and network",
				name, longest, shardNames(behind))})
		}
	}
	return found
}

// quorumProblems reports the shards that depend on a single node, unless another problem already names them.
func (s Status) quorumProblems() []Problem {
	named := map[ShardID]bool{}
	for _, p := range s.Problems {
		for _, id := range p.Shards {
			named[id] = named[id] || p.Severity != Note
		}
	}
	var g problemGroups
	for _, shard := range s.Shards {
		if named[shard.ID] || !s.promisesTolerance(shard) {
			continue
		}
		if q := s.quorumWithout(shard, nil, lastingLag); !q.commits {
			g.add(shard.ID, problemText{Outage, KindNoMajority, "", "has", "have", q.shortfall(shard)})
			continue
		}
		needed := slices.DeleteFunc(shard.with(Voter), func(r ReplicaStatus) bool {
			return s.quorumWithout(shard, []string{r.Node}, lastingLag).commits
		})
		if len(needed) > 0 {
			g.add(shard.ID, problemText{Risk, KindShardDegraded, "", "depends", "depend",
				"on " + names(needed) + ": one failure more stops writes"})
		}
	}
	return g.problems()
}
