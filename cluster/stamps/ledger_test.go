package stamps_test

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"testing"

	"vertebra/cluster/stamps"
)

// process is a ledger in memory and on disk, with a model of it: the set of every stamp that it has made, and the one
// that it holds from each peer. The model's stamps are unique across all copies.
type process struct {
	server       string
	ledger       stamps.Ledger
	disk         []byte
	made         map[int]bool
	held, stored map[string]int
}

type world struct {
	t    *testing.T
	rng  *rand.Rand
	next int
}

func newProcess(server string) *process {
	return &process{server: server, disk: []byte("{}"), made: map[int]bool{0: true}, held: map[string]int{}, stored: map[string]int{}}
}

// restarted returns a process that starts from p's disk, or from a copy of it.
func (w *world) restarted(p *process) *process {
	q := &process{server: p.server, disk: p.disk, made: maps.Clone(p.made), held: maps.Clone(p.stored), stored: p.stored}
	if err := json.Unmarshal(p.disk, &q.ledger); err != nil {
		w.t.Fatal(err)
	}
	return q
}

func verdict(p, peer *process) stamps.Verdict {
	return p.ledger.Compare(peer.server, peer.ledger.NoteFor(p.server))
}

func modelVerdict(p, peer *process) stamps.Verdict {
	return map[[2]bool]stamps.Verdict{
		{true, true}: stamps.Agreed, {true, false}: stamps.PeerIsOlder, {false, true}: stamps.SelfIsOlder, {false, false}: stamps.Parted,
	}[[2]bool{p.made[peer.held[p.server]], peer.made[p.held[peer.server]]}]
}

// tick has p stamp the peers that accept it. The first lost of them do not receive their stamps.
func (w *world) tick(p *process, lost int, peers ...*process) {
	connected := map[string]string{}
	for _, peer := range peers {
		if verdict(p, peer) == stamps.Agreed {
			connected[peer.server] = "address"
		}
	}
	p.ledger.Advance(connected, w.rng.Uint64())
	p.disk, _ = json.Marshal(p.ledger)
	w.next++
	p.made[w.next], p.stored = true, maps.Clone(p.held)
	for _, peer := range peers[min(lost, len(peers)):] {
		if connected[peer.server] != "" {
			brief, _ := stamps.ParseBrief(p.ledger.NoteFor(peer.server).AppendBrief(nil))
			peer.ledger.Keep(p.server, brief)
			peer.held[p.server] = w.next
		}
	}
}

// Processes restart, are cloned and lose stamps. A clone that keeps running is a reverted node whose original is idle.
func TestVerdictsAgreeWithAModel(t *testing.T) {
	seen := map[stamps.Verdict]int{}
	for seed := range uint64(300) {
		w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 0))}
		copies := [][]*process{{newProcess("a")}, {newProcess("b")}, {newProcess("c")}}
		for step := range stamps.MaxRuns {
			node := w.rng.IntN(3)
			which := w.rng.IntN(len(copies[node]))
			p := copies[node][which]
			switch w.rng.IntN(8) {
			case 0:
				copies[node][which] = w.restarted(p)
			case 1:
				copies[node] = append(copies[node], w.restarted(p))
			default:
				var peers []*process
				for other, all := range copies {
					if other != node && w.rng.IntN(4) > 0 {
						peers = append(peers, all[w.rng.IntN(len(all))])
					}
				}
				w.tick(p, w.rng.IntN(4)/3, peers...)
			}
			for _, peer := range copies[(node+1+step%2)%3] {
				got, want := verdict(copies[node][which], peer), modelVerdict(copies[node][which], peer)
				if got != want {
					t.Fatalf("seed %d, step %d: got verdict %d, want %d", seed, step, got, want)
				}
				seen[got]++
			}
		}
	}
	if len(seen) != 4 {
		t.Errorf("only these verdicts occurred: %v", seen)
	}
}

func TestLongHistories(t *testing.T) {
	const many = 3 * stamps.MaxRuns
	for name, row := range map[string]struct {
		// continues changes a, of which old is a copy that b has seen overtaken. It returns the process that meets b.
		continues func(w *world, a, old, b *process) *process
		want      stamps.Verdict
	}{
		"a reverted node restarts beside a peer that is no witness": {func(w *world, _, old, _ *process) *process {
			c := newProcess("c")
			for range many {
				old = w.restarted(old)
				w.tick(old, 0, c)
			}
			return old
		}, stamps.SelfIsOlder},
		"a node restarts while its peer is away": {func(w *world, a, _, _ *process) *process {
			c := newProcess("c")
			for range many {
				a = w.restarted(a)
				w.tick(a, 0, c)
			}
			return a
		}, stamps.Agreed},
		"a node crashes each time before it shows its stamp": {func(w *world, a, _, b *process) *process {
			for range many {
				a = w.restarted(a)
				w.tick(a, 1, b)
			}
			return a
		}, stamps.Agreed},
		"a forgotten peer returns": {func(w *world, a, _, b *process) *process {
			a.ledger.Forget(b.server)
			w.tick(a, 1, b)
			return w.restarted(a)
		}, stamps.Agreed},
	} {
		w := &world{t: t, rng: rand.New(rand.NewPCG(1, 0))}
		a, b := newProcess("a"), newProcess("b")
		w.tick(a, 0, b)
		old := w.restarted(a)
		w.tick(a, 0, b)
		p := row.continues(w, a, old, b)
		if got := verdict(p, b); got != row.want || len(p.disk) > 3<<10 {
			t.Errorf("%s: got verdict %d, want %d; the ledger has %d bytes", name, got, row.want, len(p.disk))
		}
	}
}
