package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// An acknowledged write is immediately readable and searchable through postings and bleve, and survives a restart.
func TestNodeServesWhatItAcknowledged(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		n := StartNode(t, NodeConfig(dir))
		for i := range 300 {
			subject := record.Subject(fmt.Sprint("s", i))
			Update(t, n, subject, record.RequestID{}, Put(subject, fmt.Sprint("name", i), "leeds"))
			if body, version := Get(t, n, subject, base.Freshness{}); body != fmt.Sprintf("name%d|leeds", i) || version != 1 {
				t.Fatalf("%d: read %q version %d", i, body, version)
			}
			if of, _ := Find(t, n, FieldName, fmt.Sprint("name", i), 5); len(of) != 1 || of[0] != string(subject) {
				t.Fatalf("%d: found by name %q", i, of)
			}
			if of, _ := Find(t, n, FieldTown, "leeds", 1000); len(of) != i+1 {
				t.Fatalf("%d: %d found by town", i, len(of))
			}
		}
		if _, tooMany := Find(t, n, FieldTown, "leeds", 299); !tooMany {
			t.Error("300 matches are not too many for a limit of 299")
		}
		CloseNode(t, n)
		n = StartNode(t, NodeConfig(dir))
		defer CloseNode(t, n)
		if of, _ := Find(t, n, FieldTown, "leeds", 1000); len(of) != 300 {
			t.Errorf("after a restart %d are found by town", len(of))
		}
	})
}

// Postings and bleve find an updated record by its new values and not by its old ones.
func TestSearchIsAsFreshAsARead(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		for i := range 200 {
			town, before := fmt.Sprint("town", i), fmt.Sprint("town", i-1)
			Update(t, n, "s", record.RequestID{}, Put("s", town, town))
			for _, field := range []index.Field{FieldName, FieldTown} {
				if of, _ := Find(t, n, field, town, 5); len(of) != 1 {
					t.Fatalf("%d: field %d: new value finds %q", i, field, of)
				}
				if of, _ := Find(t, n, field, before, 5); len(of) != 0 {
					t.Fatalf("%d: field %d: old value finds %q", i, field, of)
				}
			}
		}
	})
}

func TestUpdateReplaysFirstOutcome(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		id := record.RequestID{7}
		remembered := func(town string) base.TxnFunc {
			return func(v record.Reader) (record.Mutation, error) {
				m, err := Put("s", "ann", town)(v)
				m.Request, m.Outcome = id, record.Outcome{Status: 200, Version: m.Writes[0].Version, Subject: "s"}
				return m, err
			}
		}
		if d := Update(t, n, "s", id, remembered("leeds")); d.Replay != nil {
			t.Fatalf("the first is answered as a retry: %+v", d.Replay)
		}
		Update(t, n, "s", record.RequestID{}, Put("s", "ann", "york"))
		d := Update(t, n, "s", id, remembered("hull"))
		if d.Replay == nil || d.Replay.Version != 1 || d.Replay.Status != 200 {
			t.Fatalf("the retry got %+v", d.Replay)
		}
		if body, version := Get(t, n, "s", base.Freshness{Level: base.Positioned, Position: d.Position}); body != "ann|york" || version != 2 {
			t.Errorf("the retry changed the record: %q version %d", body, version)
		}
	})
}

func TestFailedUpdateChangesNothing(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		refusal := errors.New("refused")
		_, err := n.Update(t.Context(), "s", record.RequestID{}, func(record.Reader) (record.Mutation, error) { return record.Mutation{}, refusal })
		if err != refusal {
			t.Errorf("got %v", err)
		}
		if _, version := Get(t, n, "s", base.Freshness{}); version != 0 {
			t.Errorf("version %d", version)
		}
	})
}

func TestPanickingTransactionReleasesResources(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		func() {
			defer func() { _ = recover() }()
			_, _ = n.Update(t.Context(), "s", record.RequestID{}, func(record.Reader) (record.Mutation, error) { panic("a rule") })
		}()
		Update(t, n, "s", record.RequestID{}, Put("s", "ann", "leeds"))
		CloseNode(t, n) // waits for all views
	})
}

// If the local replica is removed just before a transaction reads it, the transaction uses another node.
func TestUpdateOnRemovedReplicaIsRetried(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		t.Cleanup(func() { _ = n.Close() })
		if err := n.Host().Store.DropShard(storage.ShardID(n.Table().ShardOf("s").ID)); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := n.Update(ctx, "s", record.RequestID{}, Put("s", "ann", "leeds"))
		if again := (*base.RetryError)(nil); !errors.As(err, &again) {
			t.Errorf("with nobody else to ask: %v", err)
		}
	})
}

// With many writers on few subjects, the versions equal the number of acknowledged writes.
func TestUpdateLosesNoWrite(t *testing.T) {
	t.Parallel()
	n := StartNode(t, NodeConfig(t.TempDir()))
	defer CloseNode(t, n)
	var writers sync.WaitGroup
	for w := range 40 {
		writers.Go(func() {
			for i := range 25 {
				subject := record.Subject(fmt.Sprint("s", (w+i)%5))
				if _, err := n.Update(context.Background(), subject, record.RequestID{}, Put(subject, "x", "y")); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	for s := range 5 {
		if _, version := Get(t, n, record.Subject(fmt.Sprint("s", s)), base.Freshness{}); version != 200 {
			t.Errorf("s%d: version %d, want 200", s, version)
		}
	}
}

func TestViewRejectsForeignPosition(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		d := Update(t, n, "s", record.RequestID{}, Put("s", "ann", "leeds"))
		place := d.Position.Of(n.Table().ShardOf("s").Local().ID)
		for _, bad := range []base.LogPosition{{Shard: place.Shard, Generation: place.Generation, Index: place.Index + 1_000_000}, {Shard: place.Shard, Generation: 9, Index: place.Index}} {
			_, err := n.View(t.Context(), "s", base.Freshness{Level: base.Positioned, Position: base.Position{}.With(bad)})
			if !errors.Is(err, base.ErrBadPosition) {
				t.Errorf("%v: %v", bad, err)
			}
		}
	})
}

func TestWipeKeepsOnlyListedTables(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		token := record.Key{Subject: record.ControlPrefix + "token/1", Table: record.Tokens}
		Update(t, n, token.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			return record.Mutation{Writes: []record.Write{{Key: token, Version: 1, Body: []byte("kept")}}}, nil
		})
		for round := range 3 {
			Update(t, n, "s", record.RequestID{}, Put("s", "ann", "leeds"))
			began := time.Now()
			if err := n.Wipe(t.Context(), record.Tokens); err != nil {
				t.Fatal(err)
			}
			t.Logf("wipe %d: %v", round, time.Since(began))
			if _, version := Get(t, n, "s", base.Freshness{}); version != 0 {
				t.Errorf("version %d after a wipe", version)
			}
			for _, field := range []index.Field{FieldName, FieldTown} {
				if of, _ := Find(t, n, field, map[index.Field]string{FieldName: "ann", FieldTown: "leeds"}[field], 5); len(of) != 0 {
					t.Errorf("field %d finds %q after a wipe", field, of)
				}
			}
		}
		v, err := n.View(t.Context(), token.Subject, base.Freshness{})
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		if r, found, err := v.Get(token); !found || err != nil || string(r.Body) != "kept" {
			t.Errorf("the kept table lost its record: %v %v", found, err)
		}
	})
}

func TestClusterClockOffsetSurvivesRestart(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		n := StartNode(t, NodeConfig(dir))
		if err := n.AdvanceClock(t.Context(), 72*time.Hour); err != nil {
			t.Fatal(err)
		}
		if ahead := time.Until(n.Now()); ahead < 71*time.Hour {
			t.Errorf("ahead by %v", ahead)
		}
		CloseNode(t, n)
		n = StartNode(t, NodeConfig(dir))
		defer CloseNode(t, n)
		if ahead := time.Until(n.Now()); ahead < 71*time.Hour {
			t.Errorf("after a restart ahead by %v", ahead)
		}
		if err := n.ResetClock(t.Context()); err != nil || time.Until(n.Now()) > time.Second {
			t.Errorf("reset: %v, ahead by %v", err, time.Until(n.Now()))
		}
	})
}

func TestStartRejectsAnotherNodesDirectory(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		CloseNode(t, StartNode(t, NodeConfig(dir)))
		for what, change := range map[string]func(*cluster.Config){
			"n2":     func(c *cluster.Config) { c.NodeID = "n2" },
			"shards": func(c *cluster.Config) { c.Shards = 5 },
		} {
			config := NodeConfig(dir)
			change(&config)
			if n, err := cluster.Start(t.Context(), config); err == nil || !strings.Contains(err.Error(), what) {
				t.Errorf("%s: %v, %v", what, n, err)
			}
		}
	})
}
