package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// maxRows is the number of shards above which the status omits healthy ones, so that problems stay on the screen.
const maxRows = 16

// Text formats the status for display: problems, worst first, then tables of nodes, shards and moves. The suffix !
// marks an unreachable node, ' marks a replica of an earlier incarnation, and * marks a leader that is not the
// preferred one.
func (s Status) Text() string {
	var b strings.Builder
	from := ""
	if s.From != "" {
		from = ", as " + s.From + " sees it"
	}
	nodes := s.Members()
	fmt.Fprintf(&b, "placement %d at %s%s: %s\n%s\n%s\n", s.Version, s.At.UTC().Format(time.DateTime), from, s.health(), s.Census(), s.Backups.line(s.At))
	if len(s.Problems) > 0 {
		w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		for _, p := range s.Problems {
			_, _ = fmt.Fprintf(w, "%s\t%s\n", strings.ToUpper(string(p.Severity)), p.Text)
		}
		_ = w.Flush()
		b.WriteByte('\n')
	}
	table(&b, "NODE\tDC\tSTATE\tUP\tLEADS\tVOTES\tLEARNS\tWRITES/S\tREADS/S\tCPU\tFREE\tVERSION", len(nodes), func(i int) string {
		n := nodes[i]
		free := humanize.IBytes(n.Busy.DiskFreeBytes)
		if n.Busy.ReadOnly {
			free += " read-only"
		}
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%d\t%d\t%d\t%.0f\t%.0f\t%.0f%%\t%s\t%s", n.ID, n.DataCentre, n.State, yes(n.Up), n.Leads, n.Votes, n.Learns,
			n.Busy.WritesPerSecond, n.Busy.ReadsPerSecond, 100*n.Busy.CPU, free, orDash(n.Version))
	})
	b.WriteString(decliningLine(nodes))
	shown, well := s.shown()
	shardTable(&b, shown)
	if well > 0 {
		fmt.Fprintf(&b, "and %s that %s well\n\n", count(well, "shard"), verb(well, "is", "are"))
	}
	if len(s.Moves) > 0 {
		table(&b, "MOVE\tSHARD\tFROM\tTO\tNOW\tFOR\tWHY", len(s.Moves), func(i int) string {
			m := s.Moves[i]
			reason := m.Reason
			if m.Abandoned {
				reason += ", given up"
			}
			return fmt.Sprintf("%d\t%d\t%s\t%s\t%s\t%s\t%s", m.ID, m.Shard, orDash(m.Remove.Node), orDash(m.Add.Node), m.Step, formatElapsed(m.Started, s.At), reason)
		})
	}
	copyTable(&b, s.Copies)
	if len(s.Splits) > 0 {
		table(&b, "SPLIT\tNEW\tFOR\tWHY\tWAITS BECAUSE", len(s.Splits), func(i int) string {
			split := s.Splits[i]
			return fmt.Sprintf("%d\t%d\t%s\t%s\t%s", split.Shard, split.New, formatElapsed(split.Started, s.At), split.Reason, orDash(split.Waits))
		})
	}
	if len(s.Merges) > 0 {
		table(&b, "MERGE\tINTO\tFOR\tWAITS BECAUSE", len(s.Merges), func(i int) string {
			merge := s.Merges[i]
			return fmt.Sprintf("%d\t%d\t%s\t%s", merge.Shard, merge.Into, formatElapsed(merge.Started, s.At), orDash(merge.Waits))
		})
	}
	for _, backlog := range s.ReplicaBacklogs() {
		b.WriteString(backlog.Summary() + "\n\n")
	}
	if len(s.Backlogs) > 0 {
		table(&b, "BACKLOG\tITEMS\tITEMS/S\tDONE IN", len(s.Backlogs), func(i int) string {
			backlog := s.Backlogs[i]
			return fmt.Sprintf("%s\t%d\t%.0f\t%s", backlog.Kind, backlog.Items, backlog.PerSecond, backlog.TimeLeft())
		})
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// decliningLine returns a paragraph that names the nodes that decline read leases, or "" if none does.
func decliningLine(nodes []NodeStatus) string {
	var ids []string
	for _, n := range nodes {
		if n.DeclinesLeases {
			ids = append(ids, n.ID)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return "read leases are declined by " + strings.Join(ids, ", ") + "\n\n"
}

// Members returns the nodes, omitting removed nodes that have no replicas, which accumulate over time.
func (s Status) Members() []NodeStatus {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n NodeStatus) bool {
		return n.State == Removed && len(s.ShardsOf(n.ID)) == 0
	})
}

// Census returns a line with the numbers of nodes, data centres, shards and moves.
func (s Status) Census() string {
	nodes, centres := s.Members(), map[string]bool{}
	for _, n := range nodes {
		centres[n.DataCentre] = true
	}
	where := count(len(centres), "data centre")
	if len(s.ReadOnlyCentres) > 0 {
		where += " (read-only: " + strings.Join(s.ReadOnlyCentres, ", ") + ")"
	}
	return fmt.Sprintf("%s in %s, %s, %s under way", count(len(nodes), "node"), where, count(len(s.Shards), "shard"), count(len(s.Moves), "move"))
}

// NodesText formats a detailed table of the nodes.
func (s Status) NodesText() string {
	var b strings.Builder
	table(&b, "NODE\tDC\tSTATE\tFOR\tUP\tHOLDS\tCAPACITY\tUSED\tFREE\tHTTP\tGRPC\tPEER\tGOSSIP\tINCARNATION\tVERSION", len(s.Nodes), func(i int) string {
		n := s.Nodes[i]
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s", n.ID, n.DataCentre, n.State, formatElapsed(n.Since, s.At), yes(n.Up),
			n.Votes+n.Learns, n.capacity(), humanize.IBytes(n.Busy.DiskUsedBytes), humanize.IBytes(n.Busy.DiskFreeBytes), orDash(n.Addresses.HTTP), orDash(n.Addresses.GRPC),
			orDash(n.Addresses.Peer), orDash(n.Addresses.Gossip), orDash(n.Incarnation), orDash(n.Version))
	})
	return strings.TrimSuffix(b.String(), "\n")
}

// ShardsText renders the shards that a node holds, or all for "".
func (s Status) ShardsText(node string) string {
	var b strings.Builder
	shardTable(&b, s.ShardsOf(node))
	return strings.TrimSuffix(b.String(), "\n")
}

// ShardsOf lists the shards of which a node has a replica, or all for "".
func (s Status) ShardsOf(node string) []ShardStatus {
	return slices.DeleteFunc(slices.Clone(s.Shards), func(shard ShardStatus) bool {
		return node != "" && !slices.ContainsFunc(shard.Replicas, func(r ReplicaStatus) bool { return r.Node == node })
	})
}

func shardTable(b *strings.Builder, shards []ShardStatus) {
	table(b, "SHARD\tSLOTS\tLEADER\tALIVE\tVOTERS\tLEARNERS", len(shards), func(i int) string {
		s := shards[i]
		leader := orDash(s.Leader)
		if s.Leader != "" && s.Preferred != "" && s.Leader != s.Preferred {
			leader += "*"
		}
		slots := fmt.Sprintf("%d-%d", s.Low, s.High)
		if s.ID == 0 {
			slots = "control"
		}
		return fmt.Sprintf("%d\t%s\t%s\t%d/%d\t%s\t%s", s.ID, slots, leader, s.Alive, s.Voters(), formatReplicas(s.with(Voter)), formatReplicas(s.with(Learner)))
	})
}

// shown returns the shards to list and the number omitted. Above maxRows, it omits healthy shards that are not being
// moved.
func (s Status) shown() (shown []ShardStatus, well int) {
	if len(s.Shards) <= maxRows {
		return s.Shards, 0
	}
	for _, shard := range s.Shards {
		moving := slices.ContainsFunc(s.Moves, func(m MoveStatus) bool { return m.Shard == shard.ID })
		if shard.acceptsWrites() && len(s.quorumWithout(shard, nil, lastingLag).faults) == 0 && !moving {
			well++
		} else {
			shown = append(shown, shard)
		}
	}
	return shown, well
}

// health summarises the status as an outage, degraded or healthy.
func (s Status) health() string {
	of := func(severity Severity) (n int) {
		for _, p := range s.Problems {
			if p.Severity == severity {
				n++
			}
		}
		return n
	}
	switch outages, risks := of(Outage), of(Risk); {
	case outages > 0:
		return fmt.Sprintf("OUTAGE (%s, %s)", count(outages, "outage"), count(risks, "risk"))
	case risks > 0:
		return fmt.Sprintf("degraded (%s)", count(risks, "risk"))
	}
	return "healthy"
}

// formatReplicas lists the replicas' node IDs with the suffixes described at [Status.Text].
func formatReplicas(replicas []ReplicaStatus) string {
	names := make([]string, len(replicas))
	for i, r := range replicas {
		names[i] = r.Node
		switch {
		case r.Former:
			names[i] += "'"
		case !r.Up:
			names[i] += "!"
		}
	}
	return orDash(strings.Join(names, " "))
}

// String formats the step for display.
func (s Step) String() string {
	if s.Server == (Server{}) {
		return string(s.Kind)
	}
	return string(s.Kind) + " " + s.Server.Node
}

func table(b *strings.Builder, head string, rows int, row func(int) string) {
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, head) // writes to a strings.Builder cannot fail
	for i := range rows {
		_, _ = fmt.Fprintln(w, row(i))
	}
	_ = w.Flush()
	b.WriteByte('\n')
}

func count(n int, noun string) string { return english.Plural(n, noun, "") }

// formatElapsed formats the time elapsed since an event, clamped to zero in case of clock skew.
func formatElapsed(since, now time.Time) string {
	if since.IsZero() {
		return "-"
	}
	return max(now.Sub(since), 0).Truncate(time.Second).String()
}

func orDash(text string) string { return cmp.Or(text, "-") }

// String formats the loss for display.
func (l Loss) String() string {
	name := shardNames([]ShardID{l.Shard})
	switch {
	case l.Alive == 0:
		return name + ": no other voter answers; if none comes back, what it holds is lost"
	case l.Faults != "":
		return fmt.Sprintf("%s: no working majority without it, because %s; it takes no writes until that changes", name, l.Faults)
	case l.Stops:
		return fmt.Sprintf("%s: %d of %d voters %s without it, no majority; it takes no writes until others come back", name, l.Alive, l.Voters, verb(l.Alive, "answers", "answer"))
	}
	return fmt.Sprintf("%s: %d of %d voters answer without it, a majority; nothing is lost", name, l.Alive, l.Voters)
}
