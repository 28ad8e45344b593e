package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// townKey returns the key under which the test backfill lists a town's residents.
func townKey(town string) record.Key {
	return record.Key{Subject: record.Subject(town), Table: record.Settings}
}

// townBackfill returns a backfill that adds each patient to a town's list. It fails once, and counts the records that it
// examines in asked.
func townBackfill(asked *atomic.Int64, failed *atomic.Bool) cluster.Backfill {
	return cluster.Backfill{Name: "towns", Since: versions.Newest, Table: record.Demographics, TxnFor: func(found record.Record) (base.BatchTxn, bool) {
		asked.Add(1)
		name, town, _ := strings.Cut(string(found.Body), "|")
		return base.BatchTxn{Subject: record.Subject(town), Rule: func(v record.Reader) (record.Mutation, error) {
			if failed.CompareAndSwap(false, true) {
				return record.Mutation{}, errors.New("the first fails")
			}
			key := townKey(town)
			now, _, err := v.Get(key)
			if err != nil || slices.Contains(strings.Fields(string(now.Body)), name) {
				return record.Mutation{}, err
			}
			return record.Mutation{
				Reads:  []record.Read{{Key: key, Version: now.Version}},
				Writes: []record.Write{{Key: key, Version: now.Version + 1, Body: append(now.Body[:len(now.Body):len(now.Body)], name+" "...)}},
			}, nil
		}}, town != "nowhere"
	}}
}

// peopleIn returns the number of residents in a town's list.
func peopleIn(t *testing.T, n *cluster.Node, town string) int {
	t.Helper()
	v, err := n.View(t.Context(), record.Subject(town), base.Freshness{})
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	found, _, err := v.Get(townKey(town))
	if err != nil {
		t.Fatal(err)
	}
	return len(strings.Fields(string(found.Body)))
}

func untilBackfilled(t *testing.T, n *cluster.Node) {
	t.Helper()
	Until(t, "all shards are backfilled", func() bool {
		return !slices.ContainsFunc(n.Table().Shards()[1:], func(s *shard.Shard) bool {
			v, err := requests.LocalView(t.Context(), s.Local())
			if err != nil {
				return true
			}
			defer v.Close()
			note, _, err := v.Get(record.Key{Subject: s.Claim().InternalSubject("backfill/towns"), Table: record.ShardComposites})
			return err != nil || string(note.Body) != jobs.BackfillDone
		})
	})
}

// A backfill starts only when the last older node is gone. It covers every shard, may write to any shard, and resumes
// after an error.
func TestBackfill(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 300
		var asked atomic.Int64
		var failed atomic.Bool
		backfill := townBackfill(&asked, &failed)
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			c.Backfills = []cluster.Backfill{backfill}
			if c.NodeID == "n3" {
				c.MaxVersion = backfill.Since - 1
			}
		})
		untilWriting(t, nodes, backfill.Since-1)
		for i := range people {
			subject := record.Subject(fmt.Sprint("s", i))
			Update(t, nodes[0], subject, record.RequestID{}, Put(subject, fmt.Sprint("name", i), []string{"leeds", "york", "nowhere"}[i%3]))
		}
		if asked.Load() > 0 || peopleIn(t, nodes[0], "leeds") > 0 {
			t.Error("it began while there was an older build, which would go on leaving it out")
		}
		CloseNode(t, nodes[2])
		nodes[2] = restart(t, nodes[2], func(c *cluster.Config) { c.Backfills = []cluster.Backfill{backfill} }, nodes)
		untilBackfilled(t, nodes[0])
		for town, want := range map[string]int{"leeds": people / 3, "york": people / 3, "nowhere": 0} {
			if reported := peopleIn(t, nodes[0], town); reported != want {
				t.Errorf("%s was told of %d, want %d", town, reported, want)
			}
		}
		if !failed.Load() {
			t.Error("nothing failed")
		}
	})
}

// A split may copy a backfill's progress record just before it is marked complete. Each half must then complete its
// own, or they could never be merged.
func TestABackfillThatEndsDuringASplit(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		config.Shards, config.Backfills = 1, []cluster.Backfill{townBackfill(new(atomic.Int64), new(atomic.Bool))}
		n := StartNode(t, config)
		defer CloseNode(t, n)
		untilBackfilled(t, n)
		key := record.Key{Subject: n.Table().Shards()[1].Claim().InternalSubject("backfill/towns"), Table: record.ShardComposites}
		_, err := n.Update(t.Context(), key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			note, _, err := v.Get(key)
			return record.Mutation{Writes: []record.Write{{Key: key, Version: note.Version + 1, Body: []byte("begun")}}}, err
		})
		if err != nil {
			t.Fatal(err)
		}
		Split(t, n, 1)
		untilBackfilled(t, n)
	})
}

// The backfills of a table share one scan. One that fails holds up no other, and is retried alone.
func TestBackfillsShareOneScan(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 600
		config := NodeConfig(t.TempDir())
		config.Shards = 1
		n := StartNode(t, config)
		defer CloseNode(t, n)
		for i := range people {
			subject := record.Subject(fmt.Sprint("s", i))
			Update(t, n, subject, record.RequestID{}, Put(subject, "ann", "leeds"))
		}
		var seen []string // the backfill's name, for each record that it examines
		var broken atomic.Bool
		named := func(name string) cluster.Backfill {
			rule := func(record.Reader) (record.Mutation, error) {
				if name == "b" && broken.Load() {
					return record.Mutation{}, errors.New("b fails")
				}
				return record.Mutation{}, nil
			}
			txnFor := func(found record.Record) (base.BatchTxn, bool) {
				seen = append(seen, name)
				return base.BatchTxn{Subject: found.Key.Subject, Rule: rule}, true
			}
			return cluster.Backfill{Name: name, Table: record.Demographics, TxnFor: txnFor}
		}
		run := func() (order string, err error) {
			seen = nil
			err = jobs.Of(n.Table().Shards()[1].Local()).Backfill(t.Context(), named("a"), named("b"), named("c"))
			return strings.Join(seen, ""), err
		}
		checkDone := func(want map[string]bool) {
			for name, want := range want {
				if done, err := n.Backfilled(t.Context(), name); done != want || err != nil {
					t.Errorf("%s is done: %v, %v", name, done, err)
				}
			}
		}

		broken.Store(true)
		order, err := run()
		failed := strings.Count(order, "b")
		if err == nil || failed == people || order != strings.Repeat("abc", failed)+strings.Repeat("ac", people-failed) {
			t.Errorf("the first scan: %v, in the order %s", err, order)
		}
		checkDone(map[string]bool{"a": true, "b": false, "c": true})

		broken.Store(false)
		if order, err := run(); err != nil || order != strings.Repeat("b", people) {
			t.Errorf("the second scan: %v, in the order %s", err, order)
		}
		checkDone(map[string]bool{"b": true})
	})
}
