package placement

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// Severity is the urgency of a [Problem].
type Severity string

// The severities, worst first.
const (
	// Outage means that a shard cannot accept writes. It needs immediate action.
	Outage Severity = "outage"
	// Risk means that another failure might cause an outage, or that a requested change is blocked.
	Risk Severity = "risk"
	// Note is informational and not urgent.
	Note Severity = "note"
)

// Problem is a self-contained message for the operator.
type Problem struct {
	Severity Severity `json:"severity"`
	// Kind is set for every outage and risk, except one that a node of an older release has reported.
	Kind Kind `json:"kind,omitempty"`
	// Shards lists the affected shards. It is empty for a problem with a node.
	Shards []ShardID `json:"shards,omitempty"`
	// Node is the affected node, if any.
	Node string `json:"node,omitempty"`
	Text string `json:"text"`
}

// problems lists the cluster's problems, worst first. A problem that many shards share is reported once.
func (s Status) problems() []Problem {
	if len(s.Shards) == 0 { // for example, the first node to restart after a power failure
		const text = "the cluster's nodes and shards are not known here yet: " +
			"the node waits for a majority of the control group"
		return []Problem{{Severity: Outage, Kind: KindClusterUnknown, Text: text}}
	}
	found := append([]Problem{}, s.shardProblems()...)
	found = append(found, s.centreProblems()...)
	for _, n := range s.Nodes {
		found = append(found, s.nodeProblems(n)...)
	}
	found = append(found, s.blockedProblems()...)
	found = append(found, s.heldMoves()...)
	found = append(found, s.buildProblems()...)
	if !s.MaintenanceUntil.IsZero() {
		found = append(found, Problem{Severity: Note, Text: fmt.Sprintf(
			"a maintenance window is open until %s UTC: lost nodes are not replaced", s.MaintenanceUntil.UTC().Format(time.DateTime))})
	}
	sortProblems(found)
	return found
}

func sortProblems(found []Problem) {
	order := []Severity{Outage, Risk, Note}
	slices.SortStableFunc(found, func(a, b Problem) int {
		return slices.Index(order, a.Severity) - slices.Index(order, b.Severity)
	})
}

// AddProblems adds problems that cannot be derived from the placement.
func (s *Status) AddProblems(found ...Problem) {
	s.Problems = append(s.Problems, found...)
	sortProblems(s.Problems)
	s.Healthy = isHealthy(s.Problems)
}

func isHealthy(found []Problem) bool {
	return !slices.ContainsFunc(found, func(p Problem) bool { return p.Severity != Note })
}

func (s Status) shardProblems() []Problem {
	var g problemGroups
	for _, shard := range s.Shards {
		voters, missing := shard.Voters(), slices.DeleteFunc(shard.with(Voter), func(r ReplicaStatus) bool { return r.Up })
		responding := fmt.Sprintf("%d of %d voters %s", shard.Alive, voters, verb(shard.Alive, "answers", "answer"))
		switch {
		case shard.Alive < majority(voters):
			g.add(shard.ID, problemText{Outage, KindNoMajority, "", "takes", "take",
				"no writes: " + responding + ", and " + names(missing) + verb(len(missing), " does", " do") + " not"})
		case !shard.acceptsWrites():
			g.add(shard.ID, problemText{Outage, KindNoLeader, "", "has", "have",
				"no leader, though " + responding + ": an election should end this in seconds"})
		case shard.Alive < voters && shard.Alive == majority(voters):
			g.add(shard.ID, problemText{Risk, KindShardDegraded, "", "has", "have",
				"lost " + names(missing) + ": one failure more stops writes"})
		case shard.Alive < voters:
			g.add(shard.ID, problemText{Risk, KindShardDegraded, "", "has", "have", "lost " + names(missing)})
		case voters <= 2:
			if to, found := s.awaited(shard); found {
				g.add(shard.ID, problemText{Risk, KindShardDegraded, "", "has", "have",
					count(voters, "voter") + " until " + to + " has a copy: one failure more stops writes"})
			}
		}
	}
	return g.problems()
}

// awaited returns the node that is about to replace a missing voter of the shard. A dead voter is removed before its
// successor is promoted, so the shard may be short of a voter for a long time.
func (s Status) awaited(shard ShardStatus) (node string, found bool) {
	i := slices.IndexFunc(s.Moves, func(m MoveStatus) bool { return m.Shard == shard.ID })
	if i < 0 || s.Moves[i].As != Voter {
		return "", false
	}
	votes := func(node string) bool {
		return slices.ContainsFunc(shard.with(Voter), func(r ReplicaStatus) bool { return r.Node == node && !r.Former })
	}
	m := s.Moves[i]
	return m.Add.Node, !votes(m.Add.Node) && !votes(m.Remove.Node)
}

// problemText is a problem text without its subject: the singular and plural verbs, and the rest of the sentence.
type problemText struct {
	severity        Severity
	kind            Kind
	node            string
	one, many, rest string
}

// problemGroups groups shards that have the same problem.
type problemGroups struct {
	texts  []problemText
	shards [][]ShardID
}

func (g *problemGroups) add(shard ShardID, what problemText) {
	i := slices.Index(g.texts, what)
	if i < 0 {
		i = len(g.texts)
		g.texts, g.shards = append(g.texts, what), append(g.shards, nil)
	}
	g.shards[i] = append(g.shards[i], shard)
}

func (g *problemGroups) problems() (found []Problem) {
	for i, what := range g.texts {
		ids := g.shards[i]
		text := shardNames(ids) + " " + verb(len(ids), what.one, what.many) + " " + what.rest
		found = append(found, Problem{Severity: what.severity, Kind: what.kind, Shards: ids, Node: what.node, Text: text})
	}
	return found
}

// maxNamed bounds how many shards a line names.
const maxNamed = 12

func shardNames(ids []ShardID) string {
	const control = "the control group"
	if len(ids) > 0 && ids[0] == 0 { // ids is sorted, so the control group comes first
		if len(ids) == 1 {
			return control
		}
		return control + " and " + shardNames(ids[1:])
	}
	if len(ids) == 1 {
		return fmt.Sprintf("shard %d", ids[0])
	}
	var words []string
	for _, id := range ids[:min(len(ids), maxNamed)] {
		words = append(words, fmt.Sprint(id))
	}
	more := ""
	if len(ids) > maxNamed {
		more = fmt.Sprintf(" and %d more", len(ids)-maxNamed)
	}
	return "shards " + strings.Join(words, " ") + more
}

func names(replicas []ReplicaStatus) string {
	var words []string
	for _, r := range replicas {
		name := r.Node
		if r.Former {
			name += "'s former disk"
		}
		words = append(words, name)
	}
	return strings.Join(words, " and ")
}

func verb(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// centreProblems reports data centres in which every node is down, which suggests a network or power failure.
func (s Status) centreProblems() (found []Problem) {
	total, up := map[string]int{}, map[string]int{}
	var centres []string
	for _, n := range s.Nodes {
		if n.State == Removed {
			continue
		}
		if total[n.DataCentre]++; total[n.DataCentre] == 1 {
			centres = append(centres, n.DataCentre)
		}
		if n.live() {
			up[n.DataCentre]++
		}
	}
	for _, centre := range centres {
		if up[centre] == 0 && total[centre] > 1 {
			text := fmt.Sprintf("data centre %s: none of its %d nodes answers", centre, total[centre])
			found = append(found, Problem{Severity: Risk, Kind: KindCentreDown, Text: text})
		}
	}
	return found
}

func (s Status) nodeProblems(n NodeStatus) (found []Problem) {
	report := func(severity Severity, kind Kind, format string, args ...any) {
		text := fmt.Sprintf("%s (%s) ", n.ID, orDash(n.DataCentre)) + fmt.Sprintf(format, args...)
		found = append(found, Problem{Severity: severity, Kind: kind, Node: n.ID, Text: text})
	}
	note := func(format string, args ...any) { report(Note, "", format, args...) }
	down := func(format string, args ...any) { report(Risk, KindNodeDown, format, args...) }
	held := len(s.ShardsToDrain(n.ID))
	switch {
	case n.State == Removed && held > 0:
		note("is removed, but stays a member of %s until it is replaced", count(held, "shard"))
	case n.State == Removed:
	case n.State == Lost && held == 0:
		report(Note, KindNodeDown,
			"is lost since %s and holds nothing: remove it with --lost, unless it comes back", clock(n.Since))
	case n.State == Lost && n.Irreplaceable > 0 && n.Unsteady == Intermittent:
		down("is unreachable again since %s: check its network", clock(n.Since))
	case n.State == Lost && n.Irreplaceable > 0:
		which := "its replicas"
		if n.Irreplaceable < held {
			which = fmt.Sprintf("%d of its %d replicas", n.Irreplaceable, held)
		}
		down("is lost since %s (%s); no other node can take %s: start it again, or add a node",
			clock(n.Since), formatElapsed(n.Since, s.At), which)
	case n.State == Lost && !s.MaintenanceUntil.IsZero():
		down("is lost since %s (%s); its replicas will be replaced after the maintenance window",
			clock(n.Since), formatElapsed(n.Since, s.At))
	case n.State == Lost && s.At.Before(n.ReplaceAt):
		down("is lost since %s (%s); at %s its replicas will be replaced",
			clock(n.Since), formatElapsed(n.Since, s.At), clock(n.ReplaceAt))
	case n.State == Lost:
		down("is lost since %s (%s); its replicas are being replaced, %d left",
			clock(n.Since), formatElapsed(n.Since, s.At), held)
	case !n.Up && held == 0:
		report(Note, KindNodeDown, "does not answer and holds nothing: remove it with --lost, unless it comes back")
	case !n.Up:
		down("does not answer")
	case n.State == Draining && held == 0:
		note("is drained: it may be removed")
	case n.State == Draining:
		note("drains: %s and %s left", count(held, "replica"), count(n.Leads, "leader"))
	case n.State == Joining:
		note("is joining: it gets shards when it is added")
	}
	if n.Busy.ReadOnly && n.Up && n.State != Removed {
		report(Risk, KindReadOnly,
			"is read-only: its disk is full or failing, %s free; free up disk space so that it can accept writes",
			humanize.IBytes(n.Busy.DiskFreeBytes))
	}
	if n.Busy.ClockAhead && n.Up && n.State != Removed {
		report(Risk, KindClock,
			"has a clock over five minutes ahead of most others, and uses their time: correct the clock")
	}
	switch {
	case !n.Up || n.State == Removed:
	case n.Busy.Stopping:
		note("is stopping")
	case n.Busy.Slow && len(s.Nodes) == 1:
		note("is slow to write: look at its disk")
	case n.Busy.ClockBehind:
		report(Risk, KindClock,
			"has a clock over five minutes behind most others, and others lead in its place: correct the clock")
	case n.Busy.LinkCut:
		note("avoids leading until its links work again")
	case n.Busy.Slow:
		note("is slow to write: others lead in its place")
	}
	return found
}

func (s Status) blockedProblems() []Problem {
	var g problemGroups
	for _, b := range s.Blocked {
		switch {
		case b.Server.Node != "":
			g.add(b.Shard, problemText{Risk, KindPlacementBlocked, b.Server.Node, "is", "are",
				"stuck with " + b.Server.Node + ": " + b.Reason})
		case len(s.Nodes) == 1: // a single-node cluster is intentional
			g.add(b.Shard, problemText{Note, KindPlacementBlocked, "", "has", "have", b.Reason})
		default:
			g.add(b.Shard, problemText{Risk, KindPlacementBlocked, "", "has", "have", b.Reason})
		}
	}
	return g.problems()
}

func (s Status) heldMoves() (found []Problem) {
	for _, m := range s.Moves {
		if m.Step.Kind != Hold {
			continue
		}
		why := "is held: going on with %s now could cost the shard its majority"
		on, known := s.Node(m.Step.Server.Node)
		switch {
		case m.Step.Server != m.Remove && known && !on.Up:
			why = "waits for %s, which does not answer"
		case m.Step.Server != m.Add && m.Step.Server != m.Remove:
			why = "waits for %s, which lacks the latest raft configuration: if this persists, check its disk and network, or drain it"
		}
		found = append(found, Problem{Severity: Risk, Kind: KindMoveHeld, Shards: []ShardID{m.Shard}, Text: fmt.Sprintf(
			"move %d of shard %d "+why, m.ID, m.Shard, m.Step.Server.Node)})
	}
	return found
}

// buildProblems reports mixed releases. They are normal during a rolling upgrade, but afterwards indicate a missed
// node.
func (s Status) buildProblems() []Problem {
	on := map[string][]string{}
	var builds []string
	for _, n := range s.Nodes {
		if n.Version == "" || n.State == Removed {
			continue
		}
		if on[n.Version] == nil {
			builds = append(builds, n.Version)
		}
		on[n.Version] = append(on[n.Version], n.ID)
	}
	if len(builds) < 2 {
		return nil
	}
	slices.Sort(builds)
	var words []string
	for _, build := range builds {
		words = append(words, build+" on "+strings.Join(on[build], " "))
	}
	return []Problem{{Severity: Note, Text: "builds are mixed: " + strings.Join(words, "; ")}}
}

func clock(t time.Time) string { return t.UTC().Format(time.TimeOnly) }
