package archive_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// flakyDisk is a disk of which one read fails.
type flakyDisk struct {
	apitest.Files
	left atomic.Int64 // reads until then
}

type flakyFile struct {
	audit.FileReader
	fs *flakyDisk
}

func (h *flakyDisk) Open(path string) (audit.FileReader, error) {
	f, err := h.Files.Open(path)
	return flakyFile{f, h}, err
}

func (f flakyFile) ReadAt(b []byte, at int64) (int, error) {
	if f.fs.left.Add(-1) == 0 {
		return 0, errors.New("try again")
	}
	return f.FileReader.ReadAt(b, at)
}

// countingShards are shards that count the accesses that come to them.
func countingShards() (*apitest.Cluster, *atomic.Int64) {
	var shipped atomic.Int64
	over := &apitest.Cluster{Time: time.Now()}
	over.Applied = func(m record.Mutation) error {
		for _, w := range m.Writes {
			if w.Key.Table != record.AuditBlocks {
				continue
			}
			b, err := audit.DecodeBlock(w.Body)
			if err != nil {
				return err
			}
			shipped.Add(int64(len(b.Lines)))
		}
		return nil
	}
	return over, &shipped
}

// A failed read of the log after a restart does not cause entries to be skipped.
func TestShippingAfterAFailedRead(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "audit")
	l := apitest.OpenLog(t, apitest.Files{}, dir)
	entries := slices.Repeat([]audit.Entry{apitest.AccessAt(time.Now())}, 10_000)
	if err := errors.Join(l.Append(entries...), l.Close()); err != nil {
		t.Fatal(err)
	}
	fs := &flakyDisk{}
	l = apitest.OpenLog(t, fs, dir)
	over, shipped := countingShards()
	shipper := &archive.Shipper{Cluster: over, Log: l, Keep: time.Hour, Logger: slog.New(slog.DiscardHandler)}
	fs.left.Store(2) // fail the round's second read
	failed := 0
	for range 10 {
		if _, err := shipper.Round(t.Context()); err != nil {
			failed++
		}
	}
	if failed != 1 || shipped.Load() != int64(len(entries)) {
		t.Errorf("%d of %d accesses are in the shards, %d rounds failed", shipped.Load(), len(entries), failed)
	}
}

// An interrupted round is shipped in full after a restart, whatever its size.
func TestShippingAfterARestart(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "audit")
	l := apitest.OpenLog(t, apitest.Files{}, dir)
	entries := slices.Repeat([]audit.Entry{apitest.AccessAt(time.Now())}, 28_000)
	if err := l.Append(entries...); err != nil {
		t.Fatal(err)
	}
	away := &apitest.Cluster{Time: time.Now(), Applied: func(record.Mutation) error { return base.ErrUnavailable }}
	shipper := &archive.Shipper{Cluster: away, Log: l, Keep: time.Hour, Logger: slog.New(slog.DiscardHandler)}
	if _, err := shipper.Round(t.Context()); !errors.Is(err, base.ErrUnavailable) {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = apitest.OpenLog(t, apitest.Files{}, dir)
	over, shipped := countingShards()
	shipper = &archive.Shipper{Cluster: over, Log: l, Keep: time.Hour, Logger: slog.New(slog.DiscardHandler)}
	for more := true; more; {
		var err error
		if more, err = shipper.Round(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if shipped.Load() != int64(len(entries)) {
		t.Errorf("%d of %d accesses are in the shards", shipped.Load(), len(entries))
	}
}

// A recreated log reuses sequence numbers, but its blocks must not be mistaken for the existing ones.
func TestShippingAfterALogWasLost(t *testing.T) {
	over, shipped := countingShards()
	for life := range 3 {
		l := apitest.OpenLog(t, apitest.Files{}, filepath.Join(t.TempDir(), "audit"))
		if err := l.Append(apitest.AccessAt(time.Now().Add(time.Duration(life) * time.Second))); err != nil {
			t.Fatal(err)
		}
		shipper := &archive.Shipper{Cluster: over, Log: l, Keep: time.Hour, Logger: slog.New(slog.DiscardHandler)}
		if _, err := shipper.Round(t.Context()); err != nil {
			t.Fatal(err)
		}
		if shipped.Load() != int64(life+1) {
			t.Fatalf("%d of %d accesses are in the shards", shipped.Load(), life+1)
		}
	}
}

// manyShards is a cluster with a configurable number of shards.
type manyShards struct {
	*apitest.Cluster
	shards int
}

func (c manyShards) Shard(s record.Subject) base.ShardID {
	return base.ShardID(1 + int(s.Slot())*c.shards/record.Slots)
}

func (c manyShards) FirstShard(s record.Subject) base.ShardID { return c.Shard(s) }

// Shipping writes a bounded number of raft entries per second, and its delay is proportional to the number of shards.
func TestShippingToManyShards(t *testing.T) {
	for _, c := range []struct {
		shards, entries int // in a minute
		within          time.Duration
	}{{2, 2 * 60, 2 * time.Second}, {16, 16 * 60, 2 * time.Second}, {320, 16*60 + 320, 22 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			over, shipped := countingShards()
			var entries atomic.Int64
			applied := over.Applied
			over.Applied = func(m record.Mutation) error {
				if m.Writes[0].Key.Table == record.AuditBlocks {
					entries.Add(1)
				}
				return applied(m)
			}
			l := apitest.OpenLog(t, apitest.Files{}, filepath.Join(t.TempDir(), "audit"))
			shipper := &archive.Shipper{Cluster: manyShards{over, c.shards}, Log: l, Keep: time.Hour, Logger: slog.New(slog.DiscardHandler)}
			ctx, stop := context.WithCancel(t.Context())
			ended := make(chan struct{})
			go func() { defer close(ended); shipper.Run(ctx) }()
			const each = 500
			for range 60 {
				var some []audit.Entry
				for i := range each {
					e := apitest.AccessAt(time.Now())
					e.Subjects = []record.Subject{record.Subject(fmt.Sprintf("9%09d", i*7919))}
					some = append(some, e)
				}
				if err := l.Append(some...); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
			}
			if n := entries.Load(); n > int64(c.entries+c.shards) {
				t.Errorf("%d shards: %d entries in a minute, want %d", c.shards, n, c.entries)
			}
			time.Sleep(c.within)
			if got := shipped.Load(); got != 60*each {
				t.Errorf("%d shards: %d accesses shipped of %d", c.shards, got, 60*each)
			}
			stop()
			<-ended
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}
