package cluster_test

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/detour"
	"vertebra/storage/record"
)

// Subjects with large, many or few records read the same on every node, including nodes without a replica. A typical
// subject's records arrive with the view.
func TestRecordsAreReadElsewhere(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 5, func(c *cluster.Config) { c.Shards, c.Voters = 1, 3 })
		sizes := map[record.Subject]map[record.Table][]int{
			"few":      {1: {900}, 3: {500, 500, 500}},
			"summary":  {1: {900}, 3: {500, 500, 500}, 20: {50_000}},
			"large":    {1: {20_000}, 3: {100}, 10: {500}},
			"many":     {1: {900}, 3: {9_000, 9_000, 9_000, 9_000, 9_000, 9_000, 9_000, 9_000, 9_000, 9_000}, 20: {100}},
			"audit":    {1: {900}, record.AuditBlocks: {500, 500}},
			"mountain": {10: {400_000, 1, 400_000}},
		}
		for subject, tables := range sizes {
			var id record.RequestID // allows a retry after a leader change
			copy(id[:], subject)
			m := record.Mutation{Subject: subject, Request: id, Outcome: record.Outcome{Status: 200, Subject: subject}}
			for table, records := range tables {
				for i, size := range records {
					key := record.Key{Subject: subject, Table: table, Rest: fmt.Sprint(i)}
					m.Reads = append(m.Reads, record.Read{Key: key})
					m.Writes = append(m.Writes, record.Write{Key: key, Version: 1, Body: bytes.Repeat([]byte{byte(i + 1)}, size)})
				}
			}
			if _, err := nodes[0].Update(t.Context(), subject, id, func(record.Reader) (record.Mutation, error) { return m, nil }); err != nil {
				t.Fatal(err)
			}
		}
		elsewhere := 0
		for _, n := range nodes {
			for subject, tables := range sizes {
				v, err := n.View(t.Context(), subject, base.Freshness{})
				if err != nil {
					t.Fatal(err)
				}
				if away, ok := v.Reading.(*requests.RemoteRead); ok {
					elsewhere++
					large := subject == "summary" && !away.Bundle.Holds(20) && away.Bundle.Holds(1) && away.Bundle.Holds(3)
					if subject == "few" && !away.Bundle.Complete || subject == "summary" && !large {
						t.Errorf("%s came with %d records, without tables %v", subject, len(away.Bundle.Records), away.Bundle.Partial)
					}
				}
				checkRecords(t, v, subject, tables)
				v.Close()
			}
		}
		if elsewhere == 0 {
			t.Error("nothing was read elsewhere: the test shows nothing")
		}
	})
}

// checkRecords reads a subject's records with both Get and Scan.
func checkRecords(t *testing.T, v record.Reader, subject record.Subject, tables map[record.Table][]int) {
	t.Helper()
	for _, table := range []record.Table{1, 2, 3, 10, 20, record.AuditBlocks} {
		var scanned []int
		for r, err := range v.Scan(subject, table) {
			if err != nil {
				t.Fatal(err)
			}
			scanned = append(scanned, len(r.Body))
		}
		if fmt.Sprint(scanned) != fmt.Sprint(tables[table]) {
			t.Errorf("%s has %v in table %d, want %v", subject, scanned, table, tables[table])
		}
		for i := range 11 {
			r, found, err := v.Get(record.Key{Subject: subject, Table: table, Rest: fmt.Sprint(i)})
			there := i < len(tables[table])
			if err != nil || found != there || there && (len(r.Body) != tables[table][i] || r.Body[0] != byte(i+1)) {
				t.Errorf("%s: record %d of table %d: found %t with %d bytes, %v", subject, i, table, found, len(r.Body), err)
			}
		}
	}
}

// polledClock calls a function when a LeaderPoll timer is set.
type polledClock struct {
	shard.SystemClock
	polled atomic.Pointer[func()]
}

func (c *polledClock) After(d time.Duration) <-chan time.Time {
	if polled := c.polled.Load(); d == detour.MinDelay && polled != nil {
		time.AfterFunc(d/2, *polled)
	}
	return c.SystemClock.After(d)
}

// A view requested before the local replica is serving waits for it, even if no other node has the shard.
func TestAViewWaitsForThisNodeToo(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		clock := &polledClock{}
		config := NodeConfig(t.TempDir())
		config.Clock = clock
		n := StartNode(t, config)
		defer CloseNode(t, n)
		s := n.Table().ShardOf("s1")
		replica := s.Detach()
		back := func() { s.Attach(replica) }
		clock.polled.Store(&back)
		view, err := n.View(t.Context(), "s1", base.Freshness{})
		if err != nil {
			t.Fatal(err)
		}
		view.Close()
	})
}
