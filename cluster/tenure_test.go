package cluster_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// holdAt is a log handler that blocks on one message, to widen a race window in every election.
type holdAt struct {
	slog.Handler
	line    string
	reached chan struct{}
	release chan struct{}
	once    *sync.Once
}

func (h holdAt) Enabled(context.Context, slog.Level) bool { return true }
func (h holdAt) WithAttrs([]slog.Attr) slog.Handler       { return h }
func (h holdAt) WithGroup(string) slog.Handler            { return h }
func (h holdAt) Handle(_ context.Context, r slog.Record) error {
	if r.Message == h.line {
		h.once.Do(func() { close(h.reached) })
		<-h.release
	}
	return nil
}

func heldNode(t *testing.T) (*cluster.Node, holdAt, func()) {
	config := NodeConfig(t.TempDir())
	config.Shards = 1
	n := StartNode(t, config)
	Update(t, n, "s1", record.RequestID{}, Put("s1", "ann", "leeds"))
	CloseNode(t, n)
	h := holdAt{line: "term established", reached: make(chan struct{}), release: make(chan struct{}), once: &sync.Once{}}
	config.Logger = slog.New(h)
	n, err := cluster.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	var once sync.Once
	release := func() { once.Do(func() { close(h.release) }) }
	t.Cleanup(func() { release(); _ = n.Close() })
	for _, s := range n.Table().Shards() { // wait until every group is in the window
		Until(t, "established", func() bool { return s.Local().Established() })
	}
	return n, h, release
}

// A transaction may read between the start of a term and the advance of the visible index. The new term must not
// confirm that read, because its view is stale.
func TestReadOnlyTransactionInNewTerm(t *testing.T) {
	t.Parallel()
	n, _, release := heldNode(t)
	seen := false
	_, err := n.Update(t.Context(), "s1", record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		_, seen, _ = v.Get(PatientKey("s1"))
		release()
		return record.Mutation{}, nil // a read-only result, such as "not found"
	})
	if err != nil {
		t.Fatal(err)
	}
	if !seen {
		t.Error("an acknowledged write was not seen by a decision that was called proved")
	}
}

// A new leader reports no visible index to followers until its marker is visible, because a lower one could miss
// acknowledged writes.
func TestALeaderShowsNothingBelowItsMarker(t *testing.T) {
	t.Parallel()
	n, _, _ := heldNode(t)
	r := n.Table().Shards()[1].Local()
	_, marker, _ := r.Tenure()
	if s := shard.ReportVisible(r, "n2@x", 0); s.Verdict == rpc.StatusOK && s.Visible < marker {
		t.Errorf("says that it shows %d of term %d, whose marker is %d", s.Visible, s.Term, marker)
	}
}
