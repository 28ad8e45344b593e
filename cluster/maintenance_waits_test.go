package cluster_test

import (
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// fill gives a shard enough postings for a migration of many steps.
func (f *farReader) fill(id base.ShardID) {
	for i := range 40 {
		subject := f.inShard(fmt.Sprint("many", i, "-"), id)
		Update(f.t, f.nodes[0], subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			m, err := Put(subject, "bob", "york")(v)
			if err != nil {
				return m, err
			}
			for range 1000 {
				posting := record.Posting{Field: record.FieldNameAndBirth, Value: []byte(rand.Text())}
				m.Writes[0].Postings = append(m.Writes[0].Postings, posting)
			}
			return m, nil
		})
	}
}

// awaitMigration waits until no replica has keys left to migrate.
func (f *farReader) awaitMigration() {
	Until(f.t, "the keys have migrated", func() bool {
		for _, n := range f.nodes {
			for _, s := range n.Table().Shards() {
				if r := s.Local(); r != nil && r.State.Bounds().MigratingKeys() {
					return false
				}
			}
		}
		return true
	})
}

// expectFewWaits has one client read a subject and another search during an operation. At most 1% of each client's
// requests may wait for another data centre.
func (f *farReader) expectFewWaits(name string, subject record.Subject, operation func()) {
	Pause(f.t, time.Second)
	var clients sync.WaitGroup
	var done atomic.Bool
	defer clients.Wait()
	defer done.Store(true)
	for kind, request := range map[string]func(){
		"reads":    func() { f.view(subject).Close() },
		"searches": func() { f.search(FieldName, "nobody") },
	} {
		clients.Go(func() {
			var sent, waited int
			var delay time.Duration
			start := time.Now()
			for ; !done.Load(); sent++ {
				began := time.Now()
				request()
				if took := time.Since(began); took > 5*time.Millisecond {
					waited++
					delay += took
				}
				Pause(f.t, 10*time.Millisecond)
			}
			f.t.Logf("%s of %v: %d of %d %s waited, for %v in all", name, time.Since(start), waited, sent, kind, delay)
			if sent == 0 || waited*100 > sent {
				f.t.Errorf("%s: more than 1%% of the %s waited, or none was sent", name, kind)
			}
		})
	}
	operation()
}

// Without writes, only the instant at which slots or members change may make a request wait.
func TestReadsStayLocalDuringMaintenance(t *testing.T) {
	testenv.RequireLong(t)
	Simulate(t, func(t *testing.T) {
		f := startFarReader(t, 6)
		n, ann := f.nodes[0], f.inShard("ann", 1)
		f.fill(1)
		for _, each := range f.nodes {
			each.SetCopyRate(128 << 10) // each operation then lasts for seconds, as it does on a large shard
		}
		if f.reader.Table().ShardByID(1).Local() == nil {
			f.reader = f.nodes[5]
		}
		NoError(t, f.reader.Host().Store.Flush())
		f.expectFewWaits("a scrub", ann, func() { cluster.DataDir(f.reader).Scrub(t.Context()) })
		var split placement.Split
		f.expectFewWaits("a split", ann, func() {
			split = BeginSplit(t, n, 1)
			AwaitSplit(t, n, split)
			f.awaitMigration()
		})
		f.expectFewWaits("a merge", ann, func() {
			Merge(t, n, 1, split.New)
			f.awaitMigration()
		})
		Settle(t, n)
		merged := n.Shard(ann)
		inDC3 := []*cluster.Node{f.nodes[2], f.nodes[5]}
		if inDC3[0].Table().ShardByID(merged).Local() == nil {
			slices.Reverse(inDC3)
		}
		f.reader = inDC3[0] // its own replica moves to its neighbour
		f.expectFewWaits("a move", ann, func() {
			_, err := n.MoveReplica(t.Context(), placement.ShardID(merged), inDC3[0].Config().NodeID, inDC3[1].Config().NodeID)
			NoError(t, err)
			Until(t, "the replica has left", func() bool { return f.reader.Table().ShardByID(merged).Local() == nil })
		})
		f.expectFewWaits("a backup", ann, func() { TakeBackup(t, n, backup.Job{Archive: t.TempDir()}) })
	})
}

// A merge begins with a burst of markers. If the last of them are delayed, a distant follower seems stuck.
func TestRaisingTheLogDelaysNoHolder(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		f := startFarReader(t, 3)
		r := f.nodes[0].Table().ShardByID(1).Local()
		for range 10 {
			NoError(t, r.RaiseLog(t.Context(), r.Visible.Load()+300))
			Pause(t, time.Second)
			f.waits("a search", false, func() { f.search(FieldName, "nobody") })
		}
	})
}
