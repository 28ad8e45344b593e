package cluster_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/index"
	"vertebra/storage/record"
)

const fieldLot index.Field = 1

// lotIndex is a node whose recall index holds the body of each immunisation as its lot.
type lotIndex struct {
	*cluster.Node
	t       *testing.T
	profile *index.Profile
	// If set, onDerive is called before a document is derived.
	onDerive atomic.Pointer[func(record.Record)]
}

func startLotIndex(t *testing.T, shards func(*cluster.Config)) *lotIndex {
	terms := []index.TermSpec{{Field: fieldLot, Kind: index.TermExact}}
	x := &lotIndex{t: t, profile: &index.Profile{Number: 2, Name: "lots", Terms: terms}}
	derive := func(r record.Record) index.Document {
		if hook := x.onDerive.Load(); hook != nil {
			(*hook)(r)
		}
		return index.Document{}.With(fieldLot, string(r.Body))
	}
	config := NodeConfig(t.TempDir())
	config.Cores = 2
	shards(&config)
	config.RecallIndex.Profile = x.profile
	config.RecallIndex.Documents = map[record.Table]func(record.Record) index.Document{record.Immunisations: derive}
	x.Node = StartNode(t, config)
	t.Cleanup(func() { CloseNode(t, x.Node) })
	return x
}

// give writes the first doses of a patient, each with a stored document too.
func (x *lotIndex) give(subject record.Subject, doses int, lot string) {
	Update(x.t, x.Node, subject, record.RequestID{}, func(r record.Reader) (m record.Mutation, err error) {
		for i := range doses {
			for _, table := range []record.Table{record.Immunisations, record.Demographics} {
				key := record.Key{Subject: subject, Table: table, Rest: fmt.Sprint(i)}
				was, _, err := r.Get(key)
				if err != nil {
					return m, err
				}
				write := record.Write{Key: key, Version: was.Version + 1, Body: []byte(lot)}
				if table == record.Demographics {
					write.Document = index.Document{}.With(FieldTown, lot)
				}
				m.Writes = append(m.Writes, write)
			}
		}
		return m, nil
	})
}

func (x *lotIndex) sync() { NoError(x.t, x.Host().Workers.Indexer.Sync(x.t.Context())) }

// startRebuild discards the index of a shard.
func (x *lotIndex) startRebuild(id base.ShardID) {
	r := x.Table().ShardByID(id).Local()
	NoError(x.t, x.Host().Workers.Indexer.Discard(&r.Indexing))
	x.Host().Workers.Indexer.Resume(&r.Indexing)
}

// stallRebuild starts a rebuild of a shard, and returns once it has read a record. The rebuild waits until resume is called.
func (x *lotIndex) stallRebuild(id base.ShardID) (resume func()) {
	x.sync()
	reached, resumed := make(chan struct{}), make(chan struct{})
	stall := func(record.Record) {
		if x.onDerive.Swap(nil) != nil {
			close(reached)
			<-resumed
		}
	}
	x.onDerive.Store(&stall)
	resume = sync.OnceFunc(func() { close(resumed) })
	x.t.Cleanup(resume)
	x.startRebuild(id)
	<-reached
	return resume
}

// indexed returns the number of documents that bleve has for a lot, whether or not they are current.
func (x *lotIndex) indexed(lot string) (count int) {
	x.sync()
	want := x.profile.Digest(index.Document{}.With(fieldLot, lot))
	err := x.Host().Index.Digests(x.t.Context(), func(_ uint16, _ uint8, _ string, digest index.TermDigest) bool {
		if digest == want {
			count++
		}
		return true
	})
	NoError(x.t, err)
	return count
}

// A slot of a nation has far more documents than the engine's queue may hold.
func TestRebuildStopsAndContinuesWithinASlot(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const doses = 1300
		x := startLotIndex(t, OneShard)
		x.give("s", doses, "good")
		x.sync()
		before, queuedAtLastDose := x.Host().Index.Metrics().Indexed, 0
		watch := func(record.Record) {
			m := x.Host().Index.Metrics()
			queuedAtLastDose = m.Lag.Queued + int(m.Indexed-before)
		}
		x.onDerive.Store(&watch)
		x.startRebuild(1)
		if got := x.indexed("good"); got != doses || x.Host().Index.Metrics().Documents != 2*doses {
			t.Errorf("%d doses and %d documents are indexed", got, x.Host().Index.Metrics().Documents)
		}
		if wiped := 2 * doses; queuedAtLastDose < wiped+doses {
			t.Errorf("the engine had received %d changes when the slot's last record was read", queuedAtLastDose)
		}
		CheckIntegrity(t, x.Node)
	})
}

// A step of a rebuild reads without the indexer's lock, so what it has read may be outdated when it ends.
func TestRebuildNeverOverwritesANewerDocument(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 20
		x := startLotIndex(t, OneShard)
		giveAll := func(lot string) {
			for i := range people {
				x.give(record.Subject(fmt.Sprint("s", i)), 1, lot)
			}
		}
		giveAll("old")
		resume := x.stallRebuild(1)
		giveAll("new")
		synced := make(chan error)
		go func() { synced <- x.Host().Workers.Indexer.Sync(t.Context()) }() // follows the queues beside the loop
		Pause(t, time.Second)
		resume()
		NoError(t, <-synced)
		if outdated, current := x.indexed("old"), x.indexed("new"); outdated != 0 || current != people {
			t.Errorf("%d outdated and %d current documents", outdated, current)
		}
	})
}

func TestSearchDoesNotWaitForAnotherShardsRebuild(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		x := startLotIndex(t, TwoShards)
		for i := range 20 {
			x.give(record.Subject(fmt.Sprint("s", i)), 1, "good")
		}
		x.stallRebuild(1)
		indexer, other := x.Host().Workers.Indexer, x.Table().ShardByID(2).Local()
		view, _, err := other.StateView(t.Context())
		NoError(t, err)
		defer view.Close()
		epoch, err := indexer.BeginSearch(&other.Indexing)
		NoError(t, err, indexer.CatchUp(&other.Indexing, epoch, view))
	})
}
