package cluster_test

import (
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// BenchmarkView measures a linearizable read at the leader, without tracing.
func BenchmarkView(b *testing.B) {
	n := StartNode(b, NodeConfig(b.TempDir()))
	defer CloseNode(b, n)
	Update(b, n, "s", record.RequestID{}, Put("s", "ann", "leeds"))
	b.ReportAllocs()
	for b.Loop() {
		v, err := n.View(b.Context(), "s", base.Freshness{})
		if err != nil {
			b.Fatal(err)
		}
		v.Close()
	}
}

// BenchmarkDecide measures a read-only transaction: queueing and leadership confirmation, without disk I/O.
func BenchmarkDecide(b *testing.B) {
	n := StartNode(b, NodeConfig(b.TempDir()))
	defer CloseNode(b, n)
	nothing := func(record.Reader) (record.Mutation, error) { return record.Mutation{}, nil }
	b.Run("nothing", func(b *testing.B) { decides(b, n, func() base.TxnFunc { return nothing }) })
	b.Run("write", func(b *testing.B) { decides(b, n, func() base.TxnFunc { return Put("s", "ann", "leeds") }) })
}

func decides(b *testing.B, n *cluster.Node, rule func() base.TxnFunc) {
	b.ReportAllocs()
	for b.Loop() {
		if _, err := n.Update(b.Context(), "s", record.RequestID{}, rule()); err != nil {
			b.Fatal(err)
		}
	}
}
