package archive_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/cluster/base"
	"vertebra/lab/property"
	"vertebra/storage/record"
)

// failingShards is a cluster whose shards can be down. It counts how often each request's entry is stored.
type failingShards struct {
	manyShards
	down [4]bool // by original shard; 0 is the control group
	// added is the number of shards that splits have added.
	added int

	mu     sync.Mutex
	stored map[string]int
}

func newFailingShards() *failingShards {
	c := &failingShards{manyShards: manyShards{&apitest.Cluster{Time: time.Now()}, 3}, stored: map[string]int{}}
	c.Applied = func(m record.Mutation) error {
		if m.Writes[0].Key.Table != record.AuditBlocks {
			return nil
		}
		block, err := audit.DecodeBlock(m.Writes[0].Body)
		if err != nil {
			return err
		}
		records, err := new(audit.Query).Filter(&block)
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, r := range records {
			c.stored[r.Request]++
		}
		return err
	}
	return c
}

func (c *failingShards) Update(ctx context.Context, subject record.Subject, id record.RequestID,
	rule func(record.Reader) (record.Mutation, error)) (base.TxnResult, error) {
	if control := subject.Slot() == record.ControlSlot; control && c.down[0] || !control && c.down[c.Shard(subject)] {
		return base.TxnResult{}, base.ErrUnavailable
	}
	return c.manyShards.Update(ctx, subject, id, rule)
}

func (c *failingShards) ShardCounts() (first, now int) { return c.shards, c.shards + c.added }

// unsyncedFiles skips syncs, which the tests of restarts do not need.
type unsyncedFiles struct{ apitest.Files }

type unsyncedFile struct{ audit.File }

func (unsyncedFile) Sync() error           { return nil }
func (unsyncedFiles) SyncDir(string) error { return nil }

func (f unsyncedFiles) Create(path string) (audit.File, error) {
	file, err := f.Files.Create(path)
	return unsyncedFile{file}, err
}

// startShipper opens the log in dir, with segments so small that rounds span several.
func startShipper(t rapid.TB, over *failingShards, dir string) *archive.Shipper {
	l, err := audit.Open(audit.Options{FS: unsyncedFiles{}, Dir: dir, Name: "n1@ab", Secret: make([]byte, audit.SecretBytes),
		Random: rand.Reader, Now: time.Now, SegmentBytes: 2 << 10})
	if err != nil {
		t.Fatal(err)
	}
	return &archive.Shipper{Cluster: over, Log: l, Keep: time.Hour, Logger: slog.New(slog.DiscardHandler)}
}

// logAccesses appends an entry for each of several patients, and adds their requests and shards to logged.
func logAccesses(t rapid.TB, over *failingShards, l *audit.Log, logged map[string]base.ShardID) {
	for range 8 {
		e := apitest.AccessAt(time.Now())
		e.Request, e.Subjects = fmt.Sprint(len(logged)), []record.Subject{record.Subject(fmt.Sprintf("9%09d", len(logged)*7919))}
		logged[e.Request] = over.Shard(e.Subjects[0])
		if l.Append(e) != nil {
			t.Fatal("cannot append")
		}
	}
}

// Through outages, restarts, splits and merges, every shard that is up has each of its entries exactly once after a
// round. Segments are trimmed as early as possible.
func TestShardsAreShippedIndependently(t *testing.T) {
	property.Check(t, func(rt *rapid.T) {
		over, dir, logged := newFailingShards(), filepath.Join(t.TempDir(), "audit"), map[string]base.ShardID{}
		s := startShipper(rt, over, dir)
		defer func() { _ = s.Log.Close() }()
		ship := func(*rapid.T) {
			for more := true; more; {
				more, _ = s.Round(t.Context())
			}
			for request, shard := range logged {
				if n := over.stored[request]; n > 1 || n == 0 && !over.down[shard] {
					rt.Fatalf("entry %s is %d times in shard %d; down: %v", request, n, shard, over.down)
				}
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"access": func(*rapid.T) { logAccesses(rt, over, s.Log, logged) },
			"ship":   ship,
			"toggle": func(rt *rapid.T) {
				shard := rapid.IntRange(0, 3).Draw(rt, "shard")
				over.down[shard] = !over.down[shard]
			},
			"resize": func(rt *rapid.T) { over.added = rapid.IntRange(0, 10).Draw(rt, "added") },
			"restart": func(*rapid.T) {
				if err := s.Log.Close(); err != nil {
					rt.Fatal(err)
				}
				s = startShipper(rt, over, dir)
			},
		})
		over.down = [4]bool{}
		ship(rt)
		if _, unfinished := s.Log.ShippingProgress(); unfinished != 0 {
			rt.Fatalf("the round up to %d is unfinished", unfinished)
		}
	})
}
