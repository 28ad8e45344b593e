package lease

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// modelServers are all members of the model's group. Changes turn voters into non-voters and back.
const modelServers = "abcde"

// modelEntry is a log entry, with the voters from that entry on.
type modelEntry struct {
	term    uint64
	voters  string
	members *Members
}

// modelNode runs the rules on a clock of its own.
type modelNode struct {
	id            raft.ServerID
	rate          float64
	entries       []modelEntry
	term, visible uint64
	// process counts the restarts, and side is the node's side of a partition.
	process, side int
	promises      Promises
	held          Held
	// The node leads if the ledger has its term.
	ledger           Ledger
	marker, released uint64
	matches          map[raft.ServerID]uint64
}

func (n *modelNode) last() modelEntry { return n.entries[len(n.entries)-1] }

func (n *modelNode) leads() bool { return n.ledger.Term() == n.term }

func (n *modelNode) log() Log {
	return Log{Visible: n.visible, Committed: n.visible, Last: uint64(len(n.entries)), Members: *n.last().members}
}

// add appends an entry, which changes the voters if they differ.
func (n *modelNode) add(voters string) {
	members := n.last().members
	if voters != n.last().voters {
		members = &Members{uint64(len(n.entries) + 1), members.Servers, ids(voters), members.Voters}
	}
	n.entries = append(slices.Clip(n.entries), modelEntry{n.term, voters, members})
}

// model is a raft group whose elections are atomic. Its other messages are delayed, reordered and lost.
type model struct {
	rng      *rand.Rand
	elapsed  time.Duration
	nodes    []*modelNode
	messages []func()
	// shown is what is visible anywhere.
	shown []modelEntry
	// early counts the entries that a member showed before its leader.
	early int
}

func newModel(seed uint64) *model {
	voters, first := modelServers[:3+seed%3], logOf(modelServers, 1).Members
	first.Voters = ids(voters)
	m := &model{rng: rand.New(rand.NewPCG(seed, 0)), shown: []modelEntry{{1, voters, &first}}}
	for _, id := range ids(modelServers) {
		rate := []float64{1, 1.49}[m.rng.IntN(2)]
		m.nodes = append(m.nodes, &modelNode{id: id, rate: rate, entries: m.shown, term: 1})
	}
	return m
}

func (m *model) now(n *modelNode) time.Time {
	return at(0).Add(time.Duration(n.rate * float64(m.elapsed)))
}

func (m *model) send(from, to *modelNode, deliver func()) {
	process := to.process
	if from != to && from.side == to.side {
		m.messages = append(m.messages, func() {
			if to.process == process {
				deliver()
			}
		})
	}
}

// isMajority reports whether most of a node's voters meet a condition.
func (m *model) isMajority(n *modelNode, meets func(*modelNode) bool) bool {
	count := 0
	for _, letter := range n.last().voters {
		if meets(m.nodes[letter-'a']) {
			count++
		}
	}
	return 2*count > len(n.last().voters)
}

func (m *model) elect(n *modelNode) {
	n.term++
	won := m.isMajority(n, func(v *modelNode) bool {
		isAhead := cmp.Or(cmp.Compare(v.last().term, n.last().term), cmp.Compare(len(v.entries), len(n.entries))) > 0
		if v.side != n.side || v.term >= n.term || isAhead {
			return v == n
		}
		v.term = n.term
		return true
	})
	if won && strings.Contains(n.last().voters, string(n.id)) {
		n.add(n.last().voters)
		n.ledger, n.marker, n.matches = NewLedger(n.id, n.term), uint64(len(n.entries)), map[raft.ServerID]uint64{}
	}
}

func (m *model) propose(n, other *modelNode) {
	voters := n.last().voters
	if m.rng.IntN(4) == 0 && other != n && m.committed(n) > 0 && n.log().Members.IsVisible(n.visible) {
		before, after, votes := strings.Cut(voters, string(other.id))
		voters += string(other.id)
		if votes {
			voters = before + after
		}
	}
	n.add(voters)
}

func (m *model) replicate(n, f *modelNode) {
	term, entries, visible := n.term, n.entries, n.visible
	m.send(n, f, func() {
		if f.term > term {
			return
		}
		if !hasPrefix(f.entries, entries) {
			f.entries = entries
		}
		f.term, f.visible = term, max(f.visible, visible)
		holders := f.promises.Holders(m.now(f))
		m.send(f, n, func() {
			n.ledger.Note(f.id, term, uint64(len(entries)), holders)
			if n.ledger.Term() == term {
				n.matches[f.id] = max(n.matches[f.id], uint64(len(entries)))
			}
		})
	})
}

func hasPrefix(log, prefix []modelEntry) bool {
	return len(log) >= len(prefix) && log[len(prefix)-1] == prefix[len(prefix)-1]
}

// committed returns a leader's commit index, or 0 until that covers its marker.
func (m *model) committed(n *modelNode) uint64 {
	for index := uint64(len(n.entries)); index >= n.marker; index-- {
		if m.isMajority(n, func(v *modelNode) bool { return v == n || n.matches[v.id] >= index }) {
			return index
		}
	}
	return 0
}

func (m *model) advance(n *modelNode) {
	applied := m.committed(n)
	n.ledger.Note(n.id, n.term, applied, n.promises.Holders(m.now(n)))
	limit := n.ledger.Limit(applied, n.log(), func(id raft.ServerID) uint64 { return n.matches[id] })
	if limit >= n.marker {
		n.visible = max(n.visible, limit)
	}
	if n.visible > uint64(len(m.shown)) {
		m.shown = n.entries[:n.visible]
	}
}

// release lets a member show the entries for which the leader waits only for that member.
func (m *model) release(n, member *modelNode) {
	limit := n.ledger.LimitAt(member.id, m.committed(n), n.log(), func(id raft.ServerID) uint64 { return n.matches[id] })
	if n.visible < n.marker || limit <= n.visible {
		return
	}
	n.released = max(n.released, limit)
	released := n.entries[:limit]
	m.send(n, member, func() {
		if !hasPrefix(member.entries, released) {
			return
		}
		member.visible = max(member.visible, limit)
		if len(released) > len(m.shown) {
			m.shown = released
			m.early++
		}
	})
}

func (m *model) renew(n, voter *modelNode) {
	asked := Instant{Own: m.now(n)}
	m.send(n, voter, func() {
		floor, _ := voter.promises.Make(n.id, voter.log(), m.now(voter))
		m.send(voter, n, func() { n.held = n.held.With(Promise{voter.id, asked, floor}) })
	})
}

func (m *model) step() {
	m.elapsed += time.Millisecond
	n, other := m.nodes[m.rng.IntN(len(m.nodes))], m.nodes[m.rng.IntN(len(m.nodes))]
	switch draw := m.rng.IntN(1000); {
	case draw < 2:
		n.process++
		n.promises, n.held, n.ledger, n.visible = Promises{Started: m.now(n)}, nil, Ledger{}, 0
	case draw < 10:
		n.side = m.rng.IntN(4) / 3
	case draw < 16:
		m.elect(n)
	case draw < 120:
		m.renew(n, other)
	case !n.leads():
	case draw < 200:
		m.propose(n, other)
	default:
		m.replicate(n, other)
		m.advance(n)
		m.release(n, m.nodes[m.rng.IntN(len(m.nodes))])
	}
	if i := m.rng.IntN(len(m.messages) + 3); i < len(m.messages) {
		deliver := m.messages[i]
		m.messages = slices.Delete(m.messages, i, i+1)
		deliver()
	}
}

func TestHoldersHaveEveryVisibleEntry(t *testing.T) {
	const seeds, steps = 60, 5000
	leases, entries, early := 0, 0, 0
	for seed := range uint64(seeds) {
		m := newModel(seed)
		for step := range steps {
			m.step()
			for _, n := range m.nodes {
				if !n.held.IsLease(n.id, n.log(), Instant{Own: m.now(n)}) {
					continue
				}
				leases++
				if !hasPrefix(n.entries, m.shown) {
					t.Fatalf("seed %d, step %d: %s has a lease, and lacks entry %d", seed, step, n.id, len(m.shown))
				}
				tenure := Tenure{n.leads(), n.term, n.marker, n.released}
				if tenure.ShowsMarker(n.visible) && max(n.visible, tenure.Needed()) < uint64(len(m.shown)) {
					t.Fatalf("seed %d, step %d: the leader %s serves a stale read", seed, step, n.id)
				}
			}
		}
		entries += len(m.shown)
		early += m.early
	}
	if leases < seeds*steps/2 || entries < 20*seeds || early < seeds {
		t.Errorf("%d checked leases, %d visible entries and %d releases show too little", leases, entries, early)
	}
}
