package storage

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// overwrite writes 40 memtables' worth of data to a new store, closes it, and returns it with its log.
func overwrite(t *testing.T, pacing Pacing) (*Store, string) {
	var log bytes.Buffer
	s, err := Open("data", Options{
		FS: NewMemFS(), CacheBytes: 1 << 20, MemTableBytes: 256 << 10, Pacing: &pacing, Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 1000 {
		if err := s.state.Set(fmt.Appendf(nil, "l%03d", i%20), make([]byte, 10<<10), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return s, log.String()
}

func TestWriteStallsAreLoggedAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var flushes atomic.Int64
		s, log := overwrite(t, Pacing{Compacted: func(time.Duration, bool) {}, Flushed: func(time.Duration) {
			if flushes.Add(1) == 1 {
				time.Sleep(5 * time.Second) // a slow disk
			}
		}})
		if s.Stalls() != 1 || s.StallTime() < 3*time.Second || s.StallTime() > 5*time.Second {
			t.Errorf("%d stalls of %v in total", s.Stalls(), s.StallTime())
		}
		for _, event := range []string{"began", "ended"} {
			if !strings.Contains(log, `"write stall `+event+`" store=state cause="memtable`) {
				t.Errorf("the log does not say why a stall %s:\n%s", event, log)
			}
		}
	})
}

func TestPacedCompactionsHurryBeforeWritesStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var paced, hurried atomic.Int64
		s, _ := overwrite(t, Pacing{Flushed: func(time.Duration) {}, Compacted: func(_ time.Duration, urgent bool) {
			if urgent {
				hurried.Add(1)
				return
			}
			paced.Add(1)
			time.Sleep(3 * time.Second)
		}})
		if paced.Load() == 0 || hurried.Load() == 0 || s.Stalls() != 0 {
			t.Errorf("%d paced writes, %d urgent ones, %d stalls", paced.Load(), hurried.Load(), s.Stalls())
		}
	})
}
