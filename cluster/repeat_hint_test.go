package cluster_test

import (
	"errors"
	"testing"

	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// A repeated request gets its stored outcome and changes nothing, even if the hint is wrong.
func TestRejectsRepeatsKeepsRequestsIdempotent(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		ctx, id := prefetch.With(t.Context(), &prefetch.Hint{RejectsRepeats: true}), record.RequestID{1}
		write := func(r record.Reader) (record.Mutation, error) {
			m, err := Put("s", "ann", "leeds")(r)
			m.Request, m.Outcome = id, record.Outcome{Status: 201}
			return m, err
		}
		_, err := n.Update(ctx, "s", id, write)
		NoError(t, err)
		for name, repeat := range map[string]func(record.Reader) (record.Mutation, error){
			"fails":             func(record.Reader) (m record.Mutation, _ error) { return m, errors.New("stale") },
			"writes nothing":    func(record.Reader) (m record.Mutation, _ error) { return m, nil },
			"stores no outcome": Put("s", "bob", "york"),
			"writes again":      write,
		} {
			res, err := n.Update(ctx, "s", id, repeat)
			if version := recordOf(t, n, "s").Version; err != nil || res.Replay == nil || version != 1 {
				t.Errorf("a repeat that %s: replay %v, version %d, error %v", name, res.Replay, version, err)
			}
		}
	})
}
