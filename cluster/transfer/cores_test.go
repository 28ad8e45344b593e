package transfer

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

// spreadReplica has three parts that each take several strides to read: records, events and postings.
func spreadReplica(t *testing.T) *replica {
	r := newReplica(t, 0)
	for i := range 60 {
		change := testChange(i, 20_000)
		write := &change.Mutation.Writes[0]
		change.Mutation.Events[0].Body = write.Body
		for n := range 100 {
			write.Postings = append(write.Postings, record.Posting{Field: 2, Value: write.Body[n*100 : n*100+100]})
		}
		_, err := r.shard.Apply(uint64(i+1), 1, []record.Command{change})
		must(t, err)
	}
	return r
}

// A source builds as many parts at once as both sides allow. One core on either side is how release 0.4 behaves.
func TestPartsAreBuiltInParallel(t *testing.T) {
	for name, c := range map[string]struct{ source, receiver, least, most int }{
		"one core each":     {1, 1, 1, 1},
		"a large receiver":  {1, 64, 1, 1},
		"a large source":    {64, 1, 2, 3},
		"two cores to send": {2, 64, 2, 2},
		"many cores each":   {64, 64, 3, 6},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				from, to := spreadReplica(t), newReplica(t, 0)
				var mu sync.Mutex
				building, most := 0, 0
				count := func(change int) {
					mu.Lock()
					defer mu.Unlock()
					building += change
					most = max(most, building)
				}
				d := &pipeDialer{peer: "n2", source: newSource(t, from, func(config *SourceConfig) {
					config.Cores = func() int { return c.source }
					pace := func(context.Context) error {
						count(1)
						time.Sleep(time.Second)
						count(-1)
						return nil
					}
					config.NewPace = func() func(context.Context) error { return pace }
				})}
				request := quick()
				request.Cores = func() int { return c.receiver }
				i, m, err := Pull(t.Context(), d.dial, to.store, request, nil)
				must(t, err)
				equalAt(t, from.shard, i, m)
				d.all.Wait()
				if most < c.least || most > c.most || d.dialed != 1 {
					t.Errorf("%d parts were built at once, over %d connections", most, d.dialed)
				}
			})
		})
	}
}

func TestCoresShareTheRate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const rate = 100_000
		from, to, cores := spreadReplica(t), newReplica(t, 0), func() int { return 6 }
		d := &pipeDialer{peer: "n2", source: newSource(t, from, func(c *SourceConfig) {
			sendAt(c, rate)
			c.Cores = cores
		})}
		start := time.Now()
		var sent uint64
		_, _, err := Pull(t.Context(), d.dial, to.store, PullRequest{Shard: testShard, Cores: cores}, func(p Progress) { sent = p.Received })
		must(t, err)
		d.all.Wait()
		if took, least := time.Since(start), time.Duration(sent)*time.Second/rate*9/10; took < least {
			t.Errorf("%d bytes took %v, want at least %v", sent, took, least)
		}
	})
}

// A source closes its snapshot when its disk runs short. If that does not help, the next snapshot is completed.
func TestSourceGivesUpASnapshotWhenShortOfSpace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from, to := newReplica(t, 60), newReplica(t, 0)
		var short atomic.Bool
		var opened atomic.Int32
		d := &pipeDialer{peer: "n2", source: newSource(t, from, func(c *SourceConfig) {
			c.HasRoom = func() bool { return !short.Load() }
			c.Open = func(id storage.ShardID) (*storage.Snapshot, error) {
				opened.Add(1)
				return from.snapshot(id)
			}
		})}
		dial := func(ctx context.Context, head []byte) (net.Conn, error) {
			d.all.Wait()
			expectHeld(t, d.source, 0, 0)
			return d.dial(ctx, head)
		}
		i, m, err := Pull(t.Context(), dial, to.store, quick(), func(Progress) { short.Store(true) })
		must(t, err)
		equalAt(t, from.shard, i, m)
		d.all.Wait()
		if opened.Load() != 2 || !errors.Is(d.served[0], errNoRoom) {
			t.Errorf("%d snapshots were served with %v", opened.Load(), d.served)
		}
	})
}

func TestReceiverDeletesItsPartsWhenShortOfSpace(t *testing.T) {
	from, to := newReplica(t, 60), newReplica(t, 0)
	d := &pipeDialer{source: newSource(t, from, nil), peer: "n2"}
	request, stored := quick(), 0
	request.HasRoom = func() bool { return stored < 2 }
	_, _, err := Pull(t.Context(), d.dial, to.store, request, func(p Progress) { stored = p.Parts })
	d.all.Wait()
	left, _ := to.fs.List("data/import")
	if !errors.Is(err, storage.ErrNoSpace) || len(left) > 0 {
		t.Errorf("the pull returned %v and left %v", err, left)
	}
}

// A receiver's checks wait for their share, like a source's scans.
func TestAReceiverPaysForEachPart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from, to := spreadReplica(t), newReplica(t, 0)
		d := &pipeDialer{peer: "n2", source: newSource(t, from, func(*SourceConfig) {})}
		request := quick()
		request.NewPace = func() func(context.Context) error {
			return func(context.Context) error {
				time.Sleep(time.Second)
				return nil
			}
		}
		began := time.Now()
		i, m, err := Pull(t.Context(), d.dial, to.store, request, nil)
		must(t, err)
		if took, least := time.Since(began), time.Duration(len(m.Parts)-1)*time.Second; took < least || least == 0 {
			t.Errorf("%d parts took %v", len(m.Parts), took)
		}
		equalAt(t, from.shard, i, m)
		d.all.Wait()
	})
}
