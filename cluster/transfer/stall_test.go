package transfer

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/lab/labdisk"
	"vertebra/storage"
)

// A source with a hung disk reports ErrStalled, and the pull continues from another source.
func TestSourceWhoseDiskHangs(t *testing.T) {
	disk := labdisk.New(storage.NewMemFS(), nil)
	stuck := openReplica(t, disk.FS)
	stuck.apply(t, 200)
	must(t, stuck.store.Close())
	stuck = openReplica(t, disk.FS) // with a cold cache
	t.Cleanup(func() { must(t, stuck.store.Close()) })
	sound, to := newReplica(t, 200), newReplica(t, 0)
	hasty := func(c *SourceConfig) { c.Timing = Timing{Wait: 10 * time.Millisecond, Silence: 200 * time.Millisecond} }
	from := []*lines{{source: newSource(t, stuck, hasty), peer: "n2"}, {source: newSource(t, sound, nil), peer: "n2"}}
	t.Cleanup(func() { must(t, disk.Set(labdisk.Faults{})) }) // before the source and the store are closed

	warm, err := stuck.shard.Snapshot() // cache the shard's metadata
	must(t, err)
	must(t, warm.Close())
	must(t, disk.Set(labdisk.Faults{ReadsHang: true}))
	at := 0
	dial := func(ctx context.Context, head []byte) (net.Conn, error) { return from[at].dial(ctx, head) }
	request := quick()
	request.Timing.Wait = 10 * time.Millisecond
	i, m, err := Pull(t.Context(), dial, to.store, request, func(p Progress) {
		if p.Problem != nil {
			if !errors.Is(p.Problem, ErrStalled) {
				t.Errorf("the source says: %v", p.Problem)
			}
			at = 1
		}
	})
	must(t, err)
	if at == 0 {
		t.Error("a disk that hangs gave everything")
	}
	equalAt(t, sound.shard, i, m)
}

// The receiver abandons a source that sends only keepalives, as an older release with a hung disk does.
func TestSourceThatOnlySaysItIsThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		timing := Timing{}.withDefaults()
		ctx, end := context.WithCancel(t.Context())
		go newLine(far, timing, systemClock{}).keep(ctx)
		l := newLine(near, timing, systemClock{})
		l.patience = timing.Patience
		began := time.Now()
		if _, _, err := l.read(); !errors.Is(err, ErrStalled) || time.Since(began) > 2*timing.Patience {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		end()
		_ = near.Close()
	})
}
