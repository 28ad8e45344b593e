package cluster_test

import (
	"errors"
	"fmt"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/cluster/requests"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Garbage collection keeps the newest versions, and reads succeed while a collection is applied but not yet visible.
func TestCollectionIsInvisible(t *testing.T) {
	n := StartNode(t, NodeConfig(t.TempDir()))
	defer CloseNode(t, n)
	for i := range 100 {
		subject := record.Subject(fmt.Sprint("s", i%10))
		Update(t, n, subject, record.RequestID{}, Put(subject, fmt.Sprint("name", i), "leeds"))
	}
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-stop:
				done <- nil
				return
			default:
			}
			v, err := n.View(t.Context(), "s3", base.Freshness{})
			if err != nil {
				done <- err
				return
			}
			v.Close()
		}
	}()
	for _, s := range n.Table().Shards()[1:] {
		r := jobs.Of(s.Local())
		for range 20 {
			if err := r.Collect(t.Context(), r.Replica.Visible.Load()); err != nil {
				t.Fatal(err)
			}
		}
		if r.Replica.State.Floor() == 0 {
			t.Errorf("shard %d collected nothing", r.Replica.ID)
		}
	}
	close(stop)
	if err := <-done; err != nil {
		t.Error(err)
	}
	for i := range 10 {
		subject := record.Subject(fmt.Sprint("s", i))
		if body, version := Get(t, n, subject, base.Freshness{}); version != 10 || body != fmt.Sprintf("name%d|leeds", 90+i) {
			t.Errorf("%d: %q version %d", i, body, version)
		}
		if of, _ := Find(t, n, FieldName, fmt.Sprint("name", i), 5); len(of) != 0 {
			t.Errorf("%d: a collected version is found: %v", i, of)
		}
	}
	if report, lines := checked(t, n); report.Findings != 0 {
		t.Errorf("%v", lines)
	}
}

func TestCollectionRunsInSmallSteps(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		for i := range 200 {
			Update(t, n, "s", record.RequestID{}, Put("s", fmt.Sprint("name", i), "leeds"))
		}
		r := jobs.Of(n.Table().ShardOf("s").Local())
		floor := r.Replica.Visible.Load()
		if err := r.Collect(t.Context(), floor); err != nil {
			t.Fatal(err)
		}
		left, err := r.Replica.State.Collectable()
		if steps := r.Replica.Visible.Load() - floor; steps < 3 || r.Replica.State.Floor() != floor || left || err != nil {
			t.Errorf("%d steps to the floor %d of %d; some are left: %v, %v", steps, r.Replica.State.Floor(), floor, left, err)
		}
	})
}

// A long backlog is collected in steps of at most two of its entries.
func TestCollectionOfABacklogKeepsSmallSteps(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const entries, perEntry = 160, 250
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		for version := range uint64(entries + 1) {
			Update(t, n, "s", record.RequestID{}, func(record.Reader) (m record.Mutation, err error) {
				for i := range perEntry {
					key := record.Key{Subject: "s", Table: Letters, Rest: fmt.Sprint(i)}
					m.Writes = append(m.Writes, record.Write{Key: key, Version: version + 1})
				}
				return m, nil
			})
		}
		r := n.Table().ShardOf("s").Local()
		floor := r.Visible.Load()
		NoError(t, jobs.Of(r).Collect(t.Context(), floor))
		left, err := r.State.Collectable()
		if steps := r.Visible.Load() - floor; steps < entries/2 || r.State.Floor() != floor || left || err != nil {
			t.Errorf("%d steps to the floor %d of %d; some are left: %v, %v", steps, r.State.Floor(), floor, left, err)
		}
	})
}

// droppedView is a view whose replica has since been removed.
type droppedView struct{ requests.StateReader }

func (droppedView) Get(record.Key) (record.Record, bool, error) {
	return record.Record{}, false, storage.ErrDropped
}

// A read from a removed replica returns a retryable error. A transaction that hits one is retried, even if its function
// swallows the error.
func TestReadOfRemovedReplicaIsRetried(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		view := &cluster.View{Reading: droppedView{}}
		if _, _, err := view.Get(record.Key{}); !errors.Is(err, base.ErrUnavailable) {
			t.Errorf("a read: %v, want %v", err, base.ErrUnavailable)
		}
		for _, heard := range []bool{true, false} {
			d := requests.Txn{Shard: n.Table().ShardOf("s"), Subject: "s", Rule: func(v record.Reader) (record.Mutation, error) {
				_, _, err := v.Get(record.Key{})
				if !heard {
					err = nil
				}
				return record.Mutation{}, err
			}}
			if _, _, err := d.Evaluate(&cluster.View{Reading: droppedView{}}); !errors.Is(err, requests.ErrRetryTxn) {
				t.Errorf("a decision whose rule returns the error: %v: %v, want %v", heard, err, requests.ErrRetryTxn)
			}
		}
	})
}
