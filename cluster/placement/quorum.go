package placement

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// BriefLag is how long a voter may take to store an entry and still count towards a majority when an operator is
	// about to stop a node. A write that depends on a slower voter comes close to its timeout.
	BriefLag = 2 * time.Second
	// lastingLag replaces BriefLag in the status and in removals, so that a burst of writes does not affect them.
	lastingLag = 10 * time.Second
)

// hasQuorum reports whether a group with the given number of voters can elect a leader and commit. That needs one of
// the usable voters to reach a majority, counting itself.
func hasQuorum(usable []string, voters int, linked func(a, b string) bool) bool {
	return slices.ContainsFunc(usable, func(leader string) bool {
		return reachesMajority(leader, usable, voters, linked)
	})
}

// reachesMajority reports whether one of the usable voters reaches a majority, counting itself.
func reachesMajority(leader string, usable []string, voters int, linked func(a, b string) bool) bool {
	reached := 0
	for _, follower := range usable {
		if follower == leader || linked(leader, follower) {
			reached++
		}
	}
	return reached >= majority(voters)
}

// quorum is the result of [Status.quorumWithout].
type quorum struct {
	commits bool
	// reliable means that the shard commits, and that no leader would need a narrow link for it.
	reliable bool
	// usable lists the voters that would remain and can store an entry.
	usable []string
	// faults describes the other remaining voters, and the cut and narrow links between the usable ones.
	faults []string
}

// quorumWithout decides whether a shard can commit without the given nodes. Every decision to stop or remove a node
// comes from here.
//
// A voter is usable if it is up, has its state, stores what its leader sends, and has a working disk. tolerance is
// BriefLag or lastingLag. With BriefLag, a stopping node does not count either, nor does a link that has only just failed
// or could not be opened again.
func (s Status) quorumWithout(shard ShardStatus, nodes []string, tolerance time.Duration) (q quorum) {
	strict := tolerance < lastingLag
	for _, r := range shard.with(Voter) {
		n, _ := s.Node(r.Node)
		switch {
		case slices.Contains(nodes, r.Node):
		case !r.Up:
			q.faults = append(q.faults, names([]ReplicaStatus{r})+" is unreachable")
		case n.StalledSeconds >= tolerance.Seconds():
			q.faults = append(q.faults, "the disk of "+r.Node+" hangs")
		case r.BehindSeconds >= tolerance.Seconds():
			q.faults = append(q.faults, r.Node+" is behind")
		case s.isCopying(shard.ID, r.Node):
			q.faults = append(q.faults, r.Node+" is still copying")
		case strict && n.Busy.ReadOnly:
			q.faults = append(q.faults, r.Node+" is read-only")
		case strict && n.Busy.Stopping:
			q.faults = append(q.faults, r.Node+" is stopping")
		default:
			q.usable = append(q.usable, r.Node)
		}
	}
	cut := map[[2]string]bool{}
	for _, l := range s.Links {
		if (l.State == LinkCut || strict && l.State == LinkDown) &&
			slices.Contains(q.usable, l.Nodes[0]) && slices.Contains(q.usable, l.Nodes[1]) {
			cut[l.Nodes] = true
			q.faults = append(q.faults, "the link between "+l.Nodes[0]+" and "+l.Nodes[1]+" is cut")
		}
	}
	for _, from := range q.usable {
		for _, to := range q.usable {
			if strict && s.cannotDial(from, to) {
				cut[linkEnds(from, to)] = true
				q.faults = append(q.faults, from+" cannot open new connections to "+to)
			}
		}
	}
	q.commits = hasQuorum(q.usable, shard.Voters(), func(a, b string) bool { return !cut[linkEnds(a, b)] })
	narrow := s.narrowFaults(q.usable, shard.Voters(), cut)
	q.reliable, q.faults = q.commits && len(narrow) == 0, append(q.faults, narrow...)
	return q
}

// StopVerdict is the result of [Status.CanStop]. It marshals to JSON for scripts.
type StopVerdict struct {
	// CanStop means that every shard would keep accepting writes.
	CanStop bool `json:"canStop"`
	// Nodes lists the nodes that were assumed to stop together.
	Nodes []string `json:"nodes"`
	// Shards lists the shards that would not accept writes, or for which that is unknown.
	Shards []ShardID `json:"shards,omitempty"`
	// Reasons is empty if CanStop is set.
	Reasons []string `json:"reasons,omitempty"`
}

// CanStop reports whether every shard, including the control group, would accept writes if the nodes stopped now. When
// in doubt it says no: only a leader knows what its voters have stored, so every shard must have one.
func (s Status) CanStop(nodes ...string) StopVerdict {
	v := StopVerdict{Nodes: append([]string{}, nodes...)}
	var g problemGroups
	for _, shard := range withNodeLags(s.Shards) {
		switch q := s.quorumWithout(shard, nodes, BriefLag); {
		case !q.reliable:
			g.add(shard.ID, problemText{one: "would have", many: "would have", rest: q.shortfall(shard)})
		case !shard.acceptsWrites():
			g.add(shard.ID, problemText{one: "has", many: "have", rest: "no leader now"})
		default:
			continue
		}
		v.Shards = append(v.Shards, shard.ID)
	}
	for _, p := range g.problems() {
		v.Reasons = append(v.Reasons, p.Text)
	}
	isActive := func(id string) bool { n, _ := s.Node(id); return n.State == Active }
	switch {
	case len(s.Shards) == 0:
		v.Reasons = append(v.Reasons, "this node does not know the cluster's shards yet")
	case s.Replicas < DefaultVoters && slices.ContainsFunc(nodes, isActive): // any active node may be given a vote
		v.Reasons = append(v.Reasons, "the cluster keeps "+count(s.Replicas, "voter")+" per shard, and needs 3 to stop one")
	}
	v.CanStop = len(v.Reasons) == 0
	return v
}

// withNodeLags returns a copy of the shards in which a node that is lastingLag behind in one is behind in all. They
// share its disk and links, so it is unlikely to keep up with the others once their writes depend on it.
func withNodeLags(shards []ShardStatus) []ShardStatus {
	lags := map[string]float64{}
	for _, shard := range shards {
		for _, r := range shard.Replicas {
			if r.Up && r.BehindSeconds >= lastingLag.Seconds() {
				lags[r.Node] = max(lags[r.Node], r.BehindSeconds)
			}
		}
	}
	shards = slices.Clone(shards)
	for i := range shards {
		replicas := slices.Clone(shards[i].Replicas)
		for j, r := range replicas {
			replicas[j].BehindSeconds = max(r.BehindSeconds, lags[r.Node])
		}
		shards[i].Replicas = replicas
	}
	return shards
}

// shortfall explains why the voters cannot commit.
func (q quorum) shortfall(shard ShardStatus) string {
	text := fmt.Sprintf("no working majority of %s", count(shard.Voters(), "voter"))
	if len(q.faults) == 0 {
		return text
	}
	return text + ": " + strings.Join(q.faults, ", ")
}

// Text formats the verdict for display.
func (v StopVerdict) Text() string {
	nodes := strings.Join(v.Nodes, ", ")
	if v.CanStop {
		return "yes: every shard accepts writes without " + nodes + "\n"
	}
	return "no: do not stop " + nodes + "\n  " + strings.Join(v.Reasons, "\n  ") + "\n"
}

// Loss describes the effect on one shard of permanently losing one of its voters.
type Loss struct {
	Shard ShardID `json:"shard"`
	// Alive is the number of reachable voters that would remain.
	Alive  int `json:"alive"`
	Voters int `json:"voters"`
	// Stops means that no quorum would remain, so the shard could neither accept writes nor replace the voter. If Alive
	// is 0, its data would be lost too.
	Stops bool `json:"stops"`
	// Faults, if set, explains why a reachable majority could not commit.
	Faults string `json:"faults,omitempty"`
}

// Losses returns the effects of permanently losing a node. It assumes that the other voters do not recover. It judges
// as [Status.CanStop] does, except that it ignores faults that are only seconds old.
func (s Status) Losses(node string) (losses []Loss) {
	for _, shard := range withNodeLags(s.Shards) {
		voters := shard.with(Voter)
		if !slices.ContainsFunc(voters, func(r ReplicaStatus) bool { return r.Node == node }) {
			continue
		}
		q := s.quorumWithout(shard, []string{node}, lastingLag)
		loss := Loss{Shard: shard.ID, Voters: len(voters), Stops: !q.reliable}
		for _, r := range voters {
			if r.Up && r.Node != node {
				loss.Alive++
			}
		}
		if loss.Stops && loss.Alive >= majority(loss.Voters) {
			loss.Faults = strings.Join(q.faults, ", ")
		}
		losses = append(losses, loss)
	}
	return losses
}

// CatchingUp returns the shards that can commit without a node's vote: those in which the node is behind, and those for
// which that is unknown because they have no leader.
func (s Status) CatchingUp(node string) (behind, unknown []ShardID) {
	for _, shard := range s.Shards {
		i := slices.IndexFunc(shard.Replicas, func(r ReplicaStatus) bool {
			return r.Node == node && r.Role == Voter && !r.Former
		})
		switch {
		case i < 0 || !s.quorumWithout(shard, []string{node}, lastingLag).commits:
		case shard.Leader == "":
			unknown = append(unknown, shard.ID)
		case shard.Replicas[i].BehindSeconds > 0:
			behind = append(behind, shard.ID)
		}
	}
	return behind, unknown
}
