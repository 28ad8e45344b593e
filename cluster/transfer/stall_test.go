package transfer

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/lab/diskfault"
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
	t.Cleanup(func() { must(t, disk.Set(diskfault.Faults{})) }) // before the source and the store are closed

	warm, err := stuck.shard.Snapshot() // cache the shard's metadata
	must(t, err)
	must(t, warm.Close())
	must(t, disk.Set(diskfault.Faults{ReadsHang: true}))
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

// lateClock is the system's clock, except that each reading of the time is a second later than the last.
type lateClock struct {
	systemClock
	readings atomic.Int64
}

func (c *lateClock) Now() time.Time { return time.Unix(c.readings.Add(1), 0) }

func TestAPullContinuesFromAFasterSource(t *testing.T) {
	from, to := newReplica(t, 200), newReplica(t, 0)
	sources := []*pipeDialer{{source: newSource(t, from, nil), peer: "n2"}, {source: newSource(t, from, nil), peer: "n2"}}
	at := 0
	dial := func(ctx context.Context, head []byte) (net.Conn, error) { return sources[at].dial(ctx, head) }
	request := quick()
	request.Clock = new(lateClock)
	request.IsSlow = func(float64) bool { return at == 0 }
	i, m, err := Pull(t.Context(), dial, to.store, request, func(p Progress) {
		if errors.Is(p.LastErr, ErrSlow) {
			at = 1
		}
	})
	must(t, err)
	if at == 0 {
		t.Error("the pull stayed with its first source")
	}
	equalAt(t, from.shard, i, m)
}

// The pauses between parts do not count.
func TestASourceIsMeasuredWhileItSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		timing := Timing{IOTimeout: time.Hour}.withDefaults()
		go func() {
			sender := newFrameConn(far, timing, systemClock{})
			for range 3 {
				<-time.After(time.Minute)
				_ = sender.send(kindPart, nil, make([]byte, 8*chunkBytes), func(int) error {
					<-time.After(time.Second / 2)
					return nil
				})
			}
		}()
		var rates []float64
		l := newFrameConn(near, timing, systemClock{})
		l.meter = &rateMeter{isSlow: func(rate float64) bool {
			rates = append(rates, rate)
			return false
		}}
		for range 3 {
			_, _, err := l.read()
			must(t, err)
			_, err = l.readMessage(8*chunkBytes, maxPartBytes)
			must(t, err)
		}
		if len(rates) != 1 || rates[0] != 2*chunkBytes {
			t.Errorf("measured %v bytes a second, want %d once", rates, 2*chunkBytes)
		}
	})
}
