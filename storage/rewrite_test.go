package storage

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// A rewrite removes deleted values, the keys of tombstones, and the entries in recycled write-ahead logs.
func TestRewriteLeavesNoDeletedBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const secret = "Zq8vXk2mWj" // too irregular for compression to hide
		disk := NewMemFS()
		s := openLog(t, disk, false)
		defer s.Close()
		holders := func() (files []string) {
			for _, folder := range []string{StateDir, LogDir} {
				names, err := s.filesOf(folder, "")
				must(t, err)
				for _, name := range names {
					file, err := disk.Open(disk.PathJoin("data", folder, name))
					must(t, err)
					content, err := io.ReadAll(file)
					must(t, errors.Join(err, file.Close()))
					if bytes.Contains(content, []byte(secret)) && !strings.HasPrefix(name, "MANIFEST") {
						files = append(files, folder+filepath.Ext(name))
					}
				}
			}
			return slices.Compact(slices.Sorted(slices.Values(files)))
		}
		must(t, s.state.Set([]byte("la"), []byte(secret), pebble.NoSync))
		must(t, s.state.Set([]byte("lb"), []byte("kept"), pebble.NoSync))
		_, err := s.MeasureState(t.Context())
		must(t, err)
		must(t, s.state.Delete([]byte("p"+secret), pebble.NoSync)) // its table overlaps no other, and is only moved
		_, err = s.MeasureState(t.Context())
		must(t, err)
		for index := range uint64(3) {
			must(t, s.Log(1).Append(index+1, [][]byte{append(make([]byte, 5000), secret...)}))
			must(t, s.RollLogs())
		}
		must(t, s.Log(1).Append(4, entriesFor(1, 4, 1)))
		must(t, s.Log(1).DeleteRange(1, 3))
		must(t, s.state.Delete([]byte("la"), pebble.NoSync))
		synctest.Wait()
		if got := holders(); len(got) != 3 {
			t.Fatalf("before the rewrite, the secret is in %q", got)
		}

		time.Sleep(flushWait + grantEvery) // a compaction that is already waiting starts only at the next grant
		awaitManyFlushes(s)
		began := time.Now()
		must(t, s.Rewrite(t.Context(), 1))
		if waited := time.Since(began); waited > time.Second { // work takes no simulated time
			t.Errorf("the rewrite waited for %v", waited)
		}
		synctest.Wait()
		if got := holders(); len(got) > 0 {
			t.Errorf("the secret is still in %q", got)
		}
		expectBounds(t, s.Log(1), 4, 4)
		_, closer, err := s.state.Get([]byte("lb"))
		must(t, err)
		must(t, closer.Close())
	})
}

// awaitManyFlushes makes the schedulers wait after every small flush, instead of a random number of them.
func awaitManyFlushes(s *Store) {
	synctest.Wait()
	for _, each := range s.schedulers {
		each.mu.Lock()
		each.flushes, each.wanted = 1, 1000
		each.mu.Unlock()
	}
}

func TestRewriteResumesAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tables = 8
		disk := NewMemFS()
		s := openLog(t, disk, false)
		defer func() { s.Close() }()
		for i := range byte(tables) {
			must(t, s.state.Set([]byte{spaceLocal, 0, i, 'x'}, nil, pebble.NoSync))
			must(t, s.state.Compact(t.Context(), []byte{spaceLocal, 0, i}, []byte{spaceLocal, 0, i, 'y'}, false))
			if i == 0 { // the first table also has the store's metadata, and would overlap the others
				must(t, s.state.Delete([]byte{spaceLocal, 0, i, 'x'}, pebble.NoSync))
				must(t, s.Rewrite(t.Context(), 1))
			}
		}
		firstTable := func() uint64 {
			levels, err := s.state.SSTables()
			must(t, err)
			return uint64(levels[len(levels)-1][0].BackingSSTNum)
		}
		awaitManyFlushes(s)
		ctx, cancel := context.WithCancel(t.Context())
		stopped := make(chan error)
		go func() { stopped <- s.rewriteState(ctx, 2, 1) }()
		for p := (RewriteProgress{}); p.ID != 2 || bytes.Compare(p.Next, []byte{spaceLocal, 0, tables / 2}) < 0; {
			time.Sleep(time.Second) // outside Rewrite, each span waits for the scheduler
			p, _ = s.LastRewrite()
		}
		cancel()
		if err := <-stopped; !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		must(t, s.Close())
		s = openLog(t, disk, false)

		rewritten := firstTable()
		must(t, s.rewriteState(t.Context(), 2, 1))
		if p, _ := s.LastRewrite(); !p.Done || firstTable() != rewritten {
			t.Errorf("the rewrite began again, or did not end: %+v", p)
		}
		must(t, s.ForgetRewrite(t.Context()))
		must(t, s.rewriteState(t.Context(), 2, 1))
		if firstTable() == rewritten {
			t.Error("a forgotten rewrite was resumed")
		}
	})
}

func TestDivideKeysSplitsNoRecord(t *testing.T) {
	key := appendRecord(nil, record.Key{Subject: "a", Table: 1})
	level := make([]pebble.SSTableInfo, 4)
	newer, older := appendVersion(bytes.Clone(key), 2), appendVersion(bytes.Clone(key), 1)
	for i, smallest := range [][]byte{{'a'}, newer, older, {'p'}} {
		level[i].Smallest.UserKey, level[i].Size = smallest, 10
	}
	want := []span{{[]byte{0}, key}, {key, []byte{'p'}}, {[]byte{'p'}, []byte{0xff}}}
	if got := divideKeys(level, recordSplit, 10); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
