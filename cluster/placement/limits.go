package placement

// RepairsPerSource is the number of shards that a repair pulls from each source at once. With Linux's usual send buffer
// of 4 MiB, one connection carries only 57 MiB/s over a round trip of 70 ms. Further copies also keep a source busy while
// one is installed or catches up.
const RepairsPerSource = 3

// moveLimits decides how many moves run at once.
//
//   - Each data centre has its own limit, because its copies use its own disks and links.
//   - A node receives one shard at a time. For a repair, it receives RepairsPerSource from each source.
//   - Only other repairs count against a repair, because a balancing move may take hours.
//   - A change of the control group never waits. It is quick, and the pending moves to a new node depend on it.
type moveLimits struct {
	draft        *draft
	all, repairs moveCounts
	// joining holds the nodes that are being added to the control group. They cannot open another shard yet.
	joining map[string]bool
}

// moveCounts counts pending moves, by data centre and by target node.
type moveCounts struct{ in, to map[string]int }

func newMoveLimits(d *draft) *moveLimits {
	return &moveLimits{
		draft:   d,
		all:     moveCounts{in: map[string]int{}, to: map[string]int{}},
		repairs: moveCounts{in: map[string]int{}, to: map[string]int{}},
		joining: map[string]bool{},
	}
}

// centre returns the data centre that gains the replica or, if none does, the one that loses it.
func (l *moveLimits) centre(c change) string {
	if c.add != (Server{}) {
		return l.draft.centre(c.add)
	}
	return l.draft.centre(c.remove)
}

// count records a pending move.
func (l *moveLimits) count(c change) {
	s, _ := l.draft.shard(c.shard)
	l.all.in[l.centre(c)]++
	l.all.to[c.add.Node]++
	if l.draft.repairs(c) {
		l.repairs.in[l.centre(c)]++
		if !s.Everywhere { // the control group occupies no source for long
			l.repairs.to[c.add.Node]++
		}
	}
	if s.Everywhere && c.as == Learner {
		l.joining[c.add.Node] = true
	}
}

// admit reports whether a change can start now, and counts it if so. Otherwise it marks the nodes as busy that must not
// get a balancing move instead.
func (l *moveLimits) admit(c change) bool {
	d, centre := l.draft, l.centre(c)
	s, _ := d.shard(c.shard) // a change always names a known shard
	if s.Everywhere {
		l.count(c)
		return true
	}
	copies := c.add != (Server{})
	pending, perCentre, perNode := l.all, d.settings.Moves, d.settings.MovesPerNode
	if d.repairs(c) {
		pending = l.repairs
		if copies {
			perNode = max(perNode, RepairsPerSource*l.sources(c))
			perCentre = max(perCentre, perNode, RepairsPerSource*l.liveNodesOutside(centre))
		}
	}
	centreIsFull := pending.in[centre] >= perCentre
	nodeIsFull := copies && (l.joining[c.add.Node] || pending.to[c.add.Node] >= perNode)
	if !centreIsFull && !nodeIsFull {
		l.count(c)
		return true
	}
	d.busy[c.add.Node] = true
	// Balancing also waits for a more urgent change, which may well leave it nothing to do.
	if centreIsFull || c.reason != balanceReason {
		for _, n := range d.nodes {
			d.busy[n.ID] = d.busy[n.ID] || n.DataCentre == centre
		}
	}
	return false
}

// sources returns the number of nodes from which the target of a change would copy the shard. It asks other data
// centres only if its own has no replica.
func (l *moveLimits) sources(c change) int {
	live, near := 0, 0
	for _, r := range l.draft.replicas[c.shard] {
		if r.Server == c.add || l.draft.dead(r.Server) {
			continue
		}
		live++
		if l.draft.centre(r.Server) == l.draft.centre(c.add) {
			near++
		}
	}
	if near > 0 {
		return near
	}
	return live
}

// liveNodesOutside counts the running nodes of all other data centres.
func (l *moveLimits) liveNodesOutside(centre string) (count int) {
	for _, n := range l.draft.nodes {
		if n.live() && n.DataCentre != centre {
			count++
		}
	}
	return count
}
