package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

func TestCompactionsFollowTheCores(t *testing.T) {
	for cores, wantSeveral := range map[int]bool{2: false, 16: true} {
		synctest.Test(t, func(t *testing.T) {
			slow := Pacing{Flushed: func(time.Duration) {}, Compacted: func(time.Duration, bool) { time.Sleep(time.Second) }}
			s, err := Open("data", Options{FS: NewMemFS(), MemTableBytes: 256 << 10, Pacing: &slow, Cores: cores})
			must(t, err)
			var most int64
			value, rng := make([]byte, 10<<10), rand.NewChaCha8([32]byte{})
			for i := range 600 {
				_, _ = rng.Read(value) // never fails
				must(t, s.state.Set(fmt.Appendf(nil, "l%d-%02d", i/200, i%20), value, pebble.NoSync))
				time.Sleep(10 * time.Millisecond)
				most = max(most, s.state.Metrics().Compact.NumInProgress)
			}
			must(t, s.Close())
			if several := most > 1; several != wantSeveral {
				t.Errorf("%d cores ran up to %d compactions", cores, most)
			}
		})
	}
}
