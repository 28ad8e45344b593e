package transfer

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/lab/wan"
	"vertebra/storage"
)

// A cut link loses only the parts in flight. A source that restarts names its tables anew, so the pull starts again.
func TestLayersAfterAnInterruption(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		from, to := openReplica(t, storage.NewMemFS()), newReplica(t, 0)
		for index := uint64(20); index <= 60; index += 20 {
			from.apply(t, index)
			must(t, from.store.Flush())
		}
		var chunks atomic.Int32
		var isCut atomic.Bool
		pauseUntilCut := func(ctx context.Context, _ int) error {
			if chunks.Add(1) > 1+2*2 && !isCut.Load() { // after the manifest, and two tables with their trailers
				<-ctx.Done()
			}
			return context.Cause(ctx)
		}
		serve := func() *Source { return NewSource(SourceConfig{OpenLayers: from.layers, WaitToSend: pauseUntilCut}) }
		var link net.Conn
		d := &pipeDialer{source: serve(), peer: "n2", wrap: func(_ int, a, b net.Conn) (net.Conn, net.Conn) {
			link = a
			return a, b
		}}
		resumedWith := -1
		i, m, err := Pull(t.Context(), d.dial, to.store, quickLayers(), func(p Progress) {
			if p.Connections == 2 && resumedWith < 0 {
				resumedWith = p.Parts
			}
			if p.Connections > 1 || p.Parts != 2 || p.LastErr != nil {
				return
			}
			must(t, link.Close())
			isCut.Store(true)
			if restarts {
				must(t, errors.Join(d.source.Close(), from.store.Close()))
				from = openReplica(t, from.fs)
				d.source = serve()
			}
		})
		must(t, err)
		equalAt(t, from.shard, i, m)
		if restarts && resumedWith != 0 || !restarts && resumedWith < 2 {
			t.Errorf("restart %v: the second connection began with %d parts", restarts, resumedWith)
		}
		d.all.Wait()
		must(t, errors.Join(d.source.Close(), from.store.Close()))
	}
}

// A source with a corrupt table sends no part of it that could be kept, and the pull continues from another.
func TestLayersFromACorruptSource(t *testing.T) {
	corrupt, sound, to := largeReplica(t, 400), largeReplica(t, 400), newReplica(t, 0)
	must(t, corrupt.store.Flush())
	names, err := corrupt.fs.List("data/state")
	must(t, err)
	for _, name := range names {
		table, err := storage.ReadFile(corrupt.fs, "data/state/"+name)
		if strings.HasSuffix(name, ".sst") && len(table) > 2*strideBytes {
			table[strideBytes*3/2] ^= 1
			must(t, errors.Join(err, storage.WriteFile(corrupt.fs, "data/state/"+name, table)))
		}
	}
	sources := []*pipeDialer{{source: newSource(t, corrupt, nil), peer: "n2"}, {source: newSource(t, sound, nil), peer: "n2"}}
	at := 0
	dial := func(ctx context.Context, head []byte) (net.Conn, error) { return sources[at].dial(ctx, head) }
	i, m, err := Pull(t.Context(), dial, to.store, quickLayers(), func(p Progress) {
		if p.LastErr != nil {
			at = 1
		}
	})
	must(t, err)
	equalAt(t, sound.shard, i, m)
	sources[0].all.Wait()
	if err := sources[0].served[0]; !errors.Is(err, storage.ErrDamaged) {
		t.Errorf("the corrupt source ended with %v", err)
	}
}

// Waiting to send is not a hung disk, and a part that takes minutes reports its progress.
func TestLayersAtALowRate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const rate = 20_000
		from, to := largeReplica(t, 1500), newReplica(t, 0)
		_, err := from.store.MeasureState(t.Context()) // which merges the tables
		must(t, err)
		d := &pipeDialer{source: newSource(t, from, func(c *SourceConfig) { sendAt(c, rate) }), peer: "n2"}
		began, last, longest := time.Now(), time.Now(), time.Duration(0)
		var received, arrived uint64
		i, m, err := Pull(t.Context(), d.dial, to.store, quickLayers(), func(p Progress) {
			received, arrived = p.Received, max(arrived, p.Arriving)
			longest, last = max(longest, time.Since(last)), time.Now()
		})
		must(t, err)
		took, want := time.Since(began), time.Duration(received)*time.Second/rate
		equalAt(t, from.shard, i, m)
		d.all.Wait()
		if d.dialed != 1 || took < want*9/10 || took > want*11/10 {
			t.Errorf("%d bytes took %v and %d connections", received, took, d.dialed)
		}
		if arrived == 0 || longest > 11*reportBytes*time.Second/rate/10 {
			t.Errorf("nothing was reported for %v", longest)
		}
	})
}

func TestLayersFromADiskThatHangs(t *testing.T) {
	disk := labdisk.New(storage.NewMemFS(), nil)
	from, to := openReplica(t, disk.FS), newReplica(t, 0)
	t.Cleanup(func() { must(t, from.store.Close()) })
	from.apply(t, 200)
	d := &pipeDialer{peer: "n2", source: newSource(t, from, func(c *SourceConfig) {
		c.Timing = Timing{KeepaliveInterval: 10 * time.Millisecond, IOTimeout: time.Second}
	})}
	t.Cleanup(func() { must(t, disk.Set(diskfault.Faults{})) }) // before the source and the store are closed
	err := once(t, d, to, func(r *PullRequest) {
		r.Layers, r.Timing.KeepaliveInterval = quickLayers().Layers, 10*time.Millisecond
		r.Admit = func(context.Context, *storage.Manifest) error { return disk.Set(diskfault.Faults{ReadsHang: true}) }
	})
	if !errors.Is(err, ErrStalled) {
		t.Errorf("the pull ended with %v", err)
	}
}

// Nothing is stored until the caller has admitted the manifest.
func TestLayersWaitForAdmission(t *testing.T) {
	from, to := newReplica(t, 20), newReplica(t, 0)
	d := &pipeDialer{source: newSource(t, from, nil), peer: "n2"}
	request, calls := quickLayers(), 0
	request.Admit = func(context.Context, *storage.Manifest) error {
		if stored, _ := to.fs.List("data/import"); len(stored) > 0 {
			t.Errorf("%v is there before the admission", stored)
		}
		if calls++; calls < 3 {
			return errors.New("not yet")
		}
		return nil
	}
	i, m, err := Pull(t.Context(), d.dial, to.store, request, nil)
	must(t, err)
	equalAt(t, from.shard, i, m)
	if calls != 3 {
		t.Errorf("Admit was called %d times", calls)
	}
}

// A receiver that has not asked for layers never gets them, even while the source has some open for another.
func TestLayersAreSentOnlyOnRequest(t *testing.T) {
	from, to := newReplica(t, 20), newReplica(t, 0)
	d := &pipeDialer{source: newSource(t, from, nil), peer: "n2"}
	kept, err := d.source.acquire(request{shard: testShard, layers: true})
	must(t, err)
	defer d.source.release(kept, done)
	var forged atomic.Bool
	dial := func(ctx context.Context, head []byte) (net.Conn, error) {
		if !forged.Swap(true) {
			head = request{shard: testShard, layers: true}.encode()
		}
		return d.dial(ctx, head)
	}
	i, m, err := Pull(t.Context(), dial, to.store, quick(), nil)
	must(t, err)
	equalAt(t, from.shard, i, m)
	if m.Layered || d.dialed != 2 {
		t.Errorf("layers: %v, after %d connections", m.Layered, d.dialed)
	}
}

func TestSmallTablesDoNotWaitForRoundTrips(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const roundTrip = time.Second
		from, to := newReplica(t, 0), newReplica(t, 0)
		for index := uint64(10); index <= 30; index += 10 {
			from.apply(t, index)
			must(t, from.store.Flush())
		}
		oneWay := func() *wan.Link { return wan.NewLink(wan.Conditions{Delay: roundTrip / 2}, rand.Float64) }
		d := &pipeDialer{source: newSource(t, from, nil), peer: "n2", wrap: func(_ int, a, b net.Conn) (net.Conn, net.Conn) {
			return wan.Conn(a, oneWay(), oneWay()), b
		}}
		began := time.Now()
		_, m, err := Pull(t.Context(), d.dial, to.store, quickLayers(), nil)
		must(t, err)
		if took := time.Since(began); len(m.Parts) < 12 || took > 3*roundTrip {
			t.Errorf("%d parts took %v", len(m.Parts), took)
		}
		d.all.Wait()
	})
}
