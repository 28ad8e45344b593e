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
	hasty := func(c *SourceConfig) {
		c.Timing = Timing{KeepaliveInterval: 10 * time.Millisecond, IOTimeout: 200 * time.Millisecond}
	}
	from := []*pipeDialer{{source: newSource(t, stuck, hasty), peer: "n2"}, {source: newSource(t, sound, nil), peer: "n2"}}
	t.Cleanup(func() { must(t, disk.Set(labdisk.Faults{})) }) // before the source and the store are closed

	warm, err := stuck.shard.Snapshot() // cache the shard's metadata
	must(t, err)
	must(t, warm.Close())
	must(t, disk.Set(labdisk.Faults{ReadsHang: true}))
	at := 0
	dial := func(ctx context.Context, head []byte) (net.Conn, error) { return from[at].dial(ctx, head) }
	request := quick()
	request.Timing.KeepaliveInterval = 10 * time.Millisecond
	i, m, err := Pull(t.Context(), dial, to.store, request, func(p Progress) {
		if p.LastErr != nil {
			if !errors.Is(p.LastErr, ErrStalled) {
				t.Errorf("the source says: %v", p.LastErr)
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
func TestSourceSendsOnlyKeepalives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		timing := Timing{}.withDefaults()
		ctx, end := context.WithCancel(t.Context())
		go newFrameConn(far, timing, systemClock{}).sendKeepalives(ctx)
		l := newFrameConn(near, timing, systemClock{})
		l.stallTimeout = timing.StallTimeout
		began := time.Now()
		if _, _, err := l.read(); !errors.Is(err, ErrStalled) || time.Since(began) > 2*timing.StallTimeout {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		end()
		_ = near.Close()
	})
}
