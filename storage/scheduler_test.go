package storage

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// flusher is a store whose flushes all overlap.
type flusher struct {
	*Store
	t *testing.T
}

func newFlusher(t *testing.T, compacts bool) flusher {
	options := stateOptions(Options{FS: NewMemFS()}, nil)
	options.MemTableSize, options.DisableAutomaticCompactions = 1<<20, !compacts
	schedule(options)
	db, err := pebble.Open("state", options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return flusher{&Store{state: db}, t}
}

// flush writes and flushes size KiB, and returns the depth of L0 once background work has settled.
func (f flusher) flush(size int) int {
	for i := range size {
		if err := f.state.Set(fmt.Appendf(nil, "l%03d", i), bytes.Repeat([]byte{1}, 1<<10), pebble.NoSync); err != nil {
			f.t.Fatal(err)
		}
	}
	if err := f.Flush(); err != nil {
		f.t.Fatal(err)
	}
	return f.depth()
}

func (f flusher) depth() int {
	synctest.Wait()
	return int(f.state.Metrics().Levels[0].Sublevels)
}

func TestCompactionsWaitForMoreSmallFlushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, waited := newFlusher(t, true), map[int]bool{}
		for range 30 {
			flushes := 1
			for f.flush(2) == flushes {
				flushes++
			}
			waited[flushes] = true
			if flushes < smallFlushes || flushes > smallFlushes+moreFlushes || f.depth() != 0 {
				t.Fatalf("level 0 is %d deep after %d flushes", f.depth(), flushes)
			}
		}
		if len(waited) == 1 {
			t.Error("all nodes would compact at the same flush")
		}
		f.flush(2)
		if f.flush(2) != 2 {
			t.Fatal("two small flushes were compacted at once")
		}
		<-time.After(flushWait + grantEvery)
		if f.depth() != 0 {
			t.Error("they wait for ever for a third")
		}
	})
}

func TestCompactionsDoNotWaitAfterALargeFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlusher(t, true)
		f.flush(2)
		if f.flush(2) != 2 {
			t.Fatal("two small flushes were compacted at once")
		}
		if depth := f.flush(1500); depth > 1 {
			t.Errorf("level 0 is %d deep", depth)
		}
	})
}

func TestAStoreIsBehindLongBeforeItHoldsBackWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlusher(t, false)
		for depth := 0; depth < stateL0Deepest/2; depth = f.flush(2) {
			if f.CompactionBacklogged() {
				t.Fatalf("behind at a depth of %d", depth)
			}
		}
		if !f.CompactionBacklogged() {
			t.Error("not behind")
		}
	})
}

// The bubble fails the test if a goroutine outlives it.
func TestFailedOpenStopsTheScheduler(t *testing.T) {
	for _, dir := range []string{StateDir, LogDir} {
		// Pebble creates the manifest before it registers with the scheduler, and the other files afterwards.
		for _, file := range []string{"MANIFEST-", ".log", ".dbtmp"} {
			synctest.Test(t, func(t *testing.T) {
				var failing atomic.Bool
				failing.Store(true)
				fs := refusingDisk(&failing, syscall.EACCES, func(op errorfs.Op) bool {
					return op.Kind == errorfs.OpCreate && strings.HasPrefix(op.Path, "data/"+dir) && strings.Contains(op.Path, file)
				})
				_, err := Open("data", Options{FS: fs})
				if !errors.Is(err, syscall.EACCES) {
					t.Errorf("Open without %s in %s: %v", file, dir, err)
				}
			})
		}
	}
}
