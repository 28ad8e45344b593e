package shard

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus"
)

// Metrics holds a node's metrics for leases, failover, snapshot transfers and raft.
type Metrics struct {
	leased, suspended    prometheus.Counter
	failovers            prometheus.Counter
	withdrawn, elected   *prometheus.CounterVec
	detours, slowApplies *prometheus.CounterVec
	pulledBytes          *prometheus.GaugeVec
	fsync, apply, proof  *prometheus.HistogramVec
	pack                 *prometheus.HistogramVec
}

// newMetrics creates the metrics without registering them.
func newMetrics() Metrics {
	// The buckets range from 0.1 ms, an fsync on a fast disk, to half a minute on a failing one.
	seconds := prometheus.ExponentialBuckets(0.0001, 2.5, 15)
	histogram := func(name, help string, buckets []float64) *prometheus.HistogramVec {
		return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, []string{"shard"})
	}
	return Metrics{
		leased: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "vertebra_cluster_leased_readings_total", Help: "Linearizable reads and shard searches served under a read lease, without contacting another node.",
		}),
		suspended: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "vertebra_cluster_leases_withdrawn_total", Help: "Times that a replica lost its read lease because it delayed writes.",
		}),
		withdrawn: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_cluster_peer_leases_withdrawn_total",
			Help: "Times that this leader stopped renewing a read lease, by the node that held it.",
		}, []string{"peer"}),
		detours: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_cluster_detours_total",
			Help: "Reads that another replica served, and calls that were relayed, by the node or link that they avoided.",
		}, []string{"peer"}),
		elected: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_consensus_leader_changes_total",
			Help: "Times that this node became the shard's leader, by an election or a transfer.",
		}, []string{"shard"}),
		failovers: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "vertebra_cluster_failover_elections_total",
			Help: "Elections that this node started before the election timeout, because a majority had lost the leader.",
		}),
		pulledBytes: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "vertebra_cluster_snapshot_pulled_bytes", Help: "Bytes received in the shard's latest snapshot transfer.",
		}, []string{"shard"}),
		slowApplies: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_cluster_slow_applies_total", Help: "Batches of log entries that took a second or more to apply.",
		}, []string{"cause"}),
		fsync: histogram("vertebra_consensus_fsync_seconds", "Time of a synced append to the raft log.", seconds),
		apply: histogram("vertebra_consensus_apply_seconds", "Time to apply a batch of entries to the state.", seconds),
		proof: histogram("vertebra_consensus_proof_seconds", "Time to confirm leadership for linearizable reads.", seconds),
		pack:  histogram("vertebra_consensus_entry_payloads", "Mutations per raft entry.", prometheus.ExponentialBuckets(1, 2, 9)),
	}
}

// Collectors returns the metrics for registration.
func (c *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		c.fsync, c.apply, c.proof, c.pack, c.leased, c.suspended, c.failovers,
		c.pulledBytes, c.slowApplies, c.withdrawn, c.elected, c.detours,
	}
}

// AddPeer creates the series of another node, because increase() misses the first event of a series that starts at 1.
func (c *Metrics) AddPeer(node string) {
	c.withdrawn.WithLabelValues(node)
	c.detours.WithLabelValues(node)
}

// RemovePeer deletes the series of a node that has been removed.
func (c *Metrics) RemovePeer(node string) {
	c.withdrawn.DeleteLabelValues(node)
	c.detours.DeleteLabelValues(node)
}

// RemoveMergedShards deletes the series of the shards that a merge has ended. Their IDs are never used again.
func (c *Metrics) RemoveMergedShards(t *Table) {
	for _, s := range t.Retired() {
		if s.Local() != nil {
			continue
		}
		label := strconv.Itoa(int(s.ID))
		for _, series := range []*prometheus.MetricVec{
			c.fsync.MetricVec, c.apply.MetricVec, c.proof.MetricVec, c.pack.MetricVec, c.elected.MetricVec, c.pulledBytes.MetricVec,
		} {
			series.DeleteLabelValues(label)
		}
	}
}

// NoteDetour records that the request of ctx has gone around a server, or the link to it.
func (h *Host) NoteDetour(ctx context.Context, server string) {
	if avoided, err := placement.ParseServer(server); err == nil {
		h.Counts.detours.WithLabelValues(avoided.Node).Inc()
		readtrace.From(ctx).NoteAvoided(avoided.Node)
	}
}

// countWithdrawal counts a read lease that a server has lost.
func (c *Metrics) countWithdrawal(server string) {
	c.suspended.Inc()
	if holder, err := placement.ParseServer(server); err == nil {
		c.withdrawn.WithLabelValues(holder.Node).Inc()
	}
}

// observers returns the callbacks that record a raft group's metrics.
func (c *Metrics) observers(id base.ShardID) consensus.Observers {
	shard := strconv.Itoa(int(id))
	fsync, apply := c.fsync.WithLabelValues(shard), c.apply.WithLabelValues(shard)
	proof, pack := c.proof.WithLabelValues(shard), c.pack.WithLabelValues(shard)
	return consensus.Observers{
		Fsync:   func(d time.Duration, _, _ int) { fsync.Observe(d.Seconds()) },
		Apply:   func(d time.Duration, _, _ int) { apply.Observe(d.Seconds()) },
		Batch:   func(_ time.Duration, payloads, _ int) { pack.Observe(float64(payloads)) },
		Elected: c.elected.WithLabelValues(shard).Inc,
		Confirm: func(d time.Duration, _ bool) { proof.Observe(d.Seconds()) },
	}
}
