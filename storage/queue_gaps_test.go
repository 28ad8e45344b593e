package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// queueFixture is a replica with a queue table whose expected contents are tracked.
type queueFixture struct {
	*replica
	index   uint64
	waits   []record.Key
	subject record.Subject
}

func openPostbox(t testing.TB) *queueFixture {
	return &queueFixture{replica: openReplica(t, NewCrashableMemFS()), subject: "mailbox/a"}
}

func (p *queueFixture) apply(t testing.TB, commands ...record.Command) {
	t.Helper()
	p.index++
	results, err := p.shard.Apply(p.index, 1, commands)
	must(t, err)
	for _, r := range results {
		if r.Conflict != nil {
			t.Fatal("a change was refused")
		}
	}
}

// add appends count records to the queue.
func (p *queueFixture) add(t testing.TB, count int) {
	t.Helper()
	m := record.Mutation{Subject: p.subject}
	for i := range count {
		key := record.Key{Subject: p.subject, Table: record.Inboxes}
		m.Appends = append(m.Appends, record.Append{Key: key, Body: fmt.Append(nil, i)})
		p.waits = append(p.waits, appendKey(key, p.index+1, uint32(i)))
	}
	p.apply(t, record.Command{Kind: record.KindMutation, Mutation: m})
}

// take deletes the queued records between two positions.
func (p *queueFixture) take(t testing.TB, from, to int) {
	t.Helper()
	m := record.Mutation{Subject: p.subject}
	for _, k := range p.waits[from:to] {
		m.Writes = append(m.Writes, record.Write{Key: k})
	}
	p.waits = slices.Delete(p.waits, from, to)
	p.apply(t, record.Command{Kind: record.KindMutation, Mutation: m})
}

// collect collects all garbage and returns the number of commands needed.
func (p *queueFixture) collect(t testing.TB) (steps int) {
	t.Helper()
	for more := true; more; steps++ {
		p.apply(t, record.Command{Kind: record.KindCollect, Floor: p.index})
		var err error
		more, err = p.shard.Collectable()
		must(t, err)
	}
	return steps
}

// keysIn scans the queue starting at from, and returns its keys and the number of iterator steps taken.
func (p *queueFixture) keysIn(t testing.TB, at uint64, from string) (keys []record.Key, passed int) {
	t.Helper()
	v, err := p.shard.View(at)
	must(t, err)
	defer v.Close()
	queue := appendSubject(nil, p.subject, record.Inboxes)
	s := within(queue)
	low := appendEscaped(slices.Clone(queue), from)
	s.low = low
	it, err := v.clone(s)
	must(t, err)
	w := queueWalk{view: v, queue: queue, known: p.store.gaps.at(queue, at), it: it, empty: low}
	w.run(func(r record.Record, err error) bool {
		must(t, err)
		keys = append(keys, r.Key)
		return true
	})
	passed = w.steps()
	must(t, it.Close())
	return keys, passed
}

// A scan skips ranges that an earlier scan found empty, whether or not they were collected, even after a live record.
func TestQueueScanSkipsDeletedRanges(t *testing.T) {
	for _, collected := range []bool{false, true} {
		for _, left := range []int{0, 1} {
			t.Run(fmt.Sprintf("collected=%v, %d waits", collected, left), func(t *testing.T) {
				p := openPostbox(t)
				defer p.close(t)
				for range 4 {
					p.add(t, 250)
				}
				p.take(t, left, 1000)
				if collected {
					p.collect(t)
				}
				if keys, passed := p.keysIn(t, p.index, ""); len(keys) != left || passed < 1000 {
					t.Fatalf("%d wait, after passing %d", len(keys), passed)
				}
				if keys, passed := p.keysIn(t, p.index, ""); len(keys) != left || passed > 2*gapCost {
					t.Errorf("%d wait, again after passing %d", len(keys), passed)
				}
				p.add(t, 3)
				if keys, passed := p.keysIn(t, p.index, ""); !slices.Equal(keys, p.waits) || passed > 2*gapCost {
					t.Errorf("%d of %d wait, after passing %d", len(keys), len(p.waits), passed)
				}
			})
		}
	}
}

// After any sequence of deletions, scans and collections, each view sees the queue as of its log index.
func TestQueueScanMatchesModel(t *testing.T) {
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 5))
		p := openPostbox(t)
		had := map[uint64][]record.Key{}
		for range 60 {
			switch n := len(p.waits); {
			case r.IntN(8) == 0:
				floor := p.index - min(p.index, r.Uint64N(4))
				p.apply(t, record.Command{Kind: record.KindCollect, Floor: floor})
			case n == 0 || r.IntN(3) > 0:
				p.add(t, 1+r.IntN(150))
			default:
				from := r.IntN(n)
				p.take(t, from, from+1+r.IntN(n-from))
			}
			had[p.index] = slices.Clone(p.waits)
			for range r.IntN(3) {
				at := max(p.shard.Floor(), 1, p.index-min(p.index, r.Uint64N(6)))
				want, from := had[at], ""
				if len(want) > 0 && r.IntN(2) == 0 {
					n := r.IntN(len(want))
					want, from = want[n:], want[n].Rest
				}
				if keys, _ := p.keysIn(t, at, from); !slices.Equal(keys, want) {
					t.Fatalf("seed %d: at %d of %d there are %d, not %d", seed, at, p.index, len(keys), len(want))
				}
			}
		}
		p.close(t)
	}
}

// A collect command does not rescan the tombstones left by earlier ones.
func TestCollectionResumes(t *testing.T) {
	p := openPostbox(t)
	defer p.close(t)
	for range 20 {
		p.add(t, 200)
	}
	for range 20 {
		p.take(t, 0, 200)
	}
	if steps := p.collect(t); steps < 3 {
		t.Fatalf("collected in %d steps", steps)
	}
	p.add(t, 1)
	p.take(t, 0, 1)
	it, err := openIterator(p.store.state, p.shard.garbageSpan(p.index).options())
	must(t, err)
	if !it.First() {
		t.Fatal("there is no note of what was taken last")
	}
	if stats := it.Stats(); stats.ForwardStepCount[pebble.InternalIterCall] > 2*200+gapCost {
		t.Errorf("passed %d notes that were collected", stats.ForwardStepCount[pebble.InternalIterCall])
	}
	must(t, it.Close())
	p.collect(t)
	p.check(t)
}

// BenchmarkCollect measures the cost per deletion of collecting a large backlog.
func BenchmarkCollect(b *testing.B) {
	for _, count := range []int{10_000, 100_000, 400_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			p := openPostbox(b)
			for range count / 500 {
				p.add(b, 500)
			}
			for len(p.waits) > 0 {
				p.take(b, len(p.waits)-500, len(p.waits))
			}
			b.ResetTimer()
			p.collect(b)
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(count), "µs/deletion")
		})
	}
}
