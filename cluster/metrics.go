package cluster

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/control"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
)

// nodeMetrics collects a node's metrics. It has no mutable state: gauges are computed on each scrape.
type nodeMetrics struct {
	host    *shard.Host
	table   *shard.Table
	sources metricSources

	visible, applied *prometheus.Desc
	queuedPayloads   *prometheus.Desc
	leading          *prometheus.Desc
	diskBytes        *prometheus.Desc
	written          *prometheus.Desc
	readAmp          *prometheus.Desc
	cacheHits        *prometheus.Desc
	cacheMisses      *prometheus.Desc
	peersRejected    *prometheus.Desc
	peersReceived    *prometheus.Desc
	indexQueue       *prometheus.Desc
	indexLag         *prometheus.Desc
	indexDocuments   *prometheus.Desc
	indexSegments    *prometheus.Desc
	indexDisk        *prometheus.Desc
	indexRemaining   *prometheus.Desc
	readOnly, slow   *prometheus.Desc
	clockAhead       *prometheus.Desc
	diskFree         *prometheus.Desc
	roundTrip, lag   *prometheus.Desc
	leases           *prometheus.Desc
	declinesLeases   *prometheus.Desc
	sealedFiles      *prometheus.Desc
	sealedNewest     *prometheus.Desc
}

// metricSources lists the parts that [nodeMetrics] reads, besides the host and the replicas.
type metricSources struct {
	watchdog    *watchdog
	directory   *control.Directory
	connections *control.Connections
	encryption  func() (EncryptionStatus, error)
	// collectors belong to the parts that have metrics of their own.
	collectors []prometheus.Collector
}

func newNodeMetrics(table *shard.Table, sources metricSources) *nodeMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &nodeMetrics{
		host: table.Host, table: table, sources: sources,
		sealedFiles:    desc("vertebra_storage_encrypted_files", "Files by encryption key version; 0 means unencrypted. Backups may still need a version that no node reports.", "version"),
		sealedNewest:   desc("vertebra_storage_key_version", "Key version that encrypts new files; absent without encryption."),
		readOnly:       desc("vertebra_cluster_read_only", "1 while the node rejects writes because disk space is low."),
		slow:           desc("vertebra_cluster_slow", "1 while the node avoids leadership because it is slow."),
		clockAhead:     desc("vertebra_cluster_clock_ahead_seconds", "Offset of this node's clock from the majority of nodes; negative if it is behind."),
		diskFree:       desc("vertebra_storage_disk_free_bytes", "Free space on the data disk."),
		roundTrip:      desc("vertebra_cluster_peer_round_trip_seconds", "Measured round trip to another node.", "peer"),
		lag:            desc("vertebra_cluster_follower_lag_entries", "Entries of the log that a follower of this leader has not acknowledged.", "shard", "peer"),
		leases:         desc("vertebra_cluster_leases_given", "Read leases that this leader has promised. Writes wait for every lease holder.", "shard"),
		declinesLeases: desc("vertebra_cluster_declines_leases", "1 while the node declines read leases."),
		visible:        desc("vertebra_cluster_visible_index", "Highest log index of the shard that is visible to reads.", "shard"),
		applied:        desc("vertebra_cluster_applied_index", "Highest log index of the shard that this node has applied.", "shard"),
		queuedPayloads: desc("vertebra_consensus_queue_payloads", "Mutations that wait to be proposed.", "shard"),
		leading:        desc("vertebra_consensus_leading_shards", "Shards that this node leads."),
		diskBytes:      desc("vertebra_storage_disk_bytes", "Size of a store on disk.", "store"),
		written:        desc("vertebra_storage_written_bytes", "Bytes written to disk since the start, compactions included.", "store"),
		readAmp:        desc("vertebra_storage_read_amplification_runs", "Sorted runs that a read may have to look at.", "store"),
		cacheHits:      desc("vertebra_storage_cache_hits_total", "Hits by cache: block, record or sketch.", "cache"),
		cacheMisses:    desc("vertebra_storage_cache_misses_total", "Misses by cache.", "cache"),
		peersRejected:  desc("vertebra_transport_rejected_connections_total", "Peer connections that were rejected or closed, by reason: a failed handshake, an unexpected node, or a certificate that is no longer trusted.", "reason"),
		peersReceived:  desc("vertebra_transport_received_bytes_total", "Bytes received from other nodes, by kind: messages, which include the raft log, or copies.", "kind"),
		indexQueue:     desc("vertebra_index_queue_documents", "Documents that bleve does not have yet."),
		indexLag:       desc("vertebra_index_lag_seconds", "Age of the oldest document that bleve does not have yet."),
		indexDocuments: desc("vertebra_index_live_documents", "Documents in bleve."),
		indexSegments:  desc("vertebra_index_bleve_segments", "Segments of bleve's index."),
		indexDisk:      desc("vertebra_index_disk_bytes", "Size of bleve's index on disk."),
		indexRemaining: desc("vertebra_index_remaining_seconds", "Estimated time until the search index catches up; 0 if it is keeping up."),
	}
}

// Collector returns the node's Prometheus collector. No label identifies a patient.
func (n *Node) Collector() prometheus.Collector { return n.metrics }

// Describe implements prometheus.Collector.
func (m *nodeMetrics) Describe(to chan<- *prometheus.Desc) {
	for _, c := range m.sources.collectors {
		c.Describe(to)
	}
	for _, d := range []*prometheus.Desc{
		m.visible, m.applied, m.queuedPayloads, m.leading, m.diskBytes, m.written, m.readAmp, m.cacheHits, m.cacheMisses,
		m.peersRejected, m.indexQueue, m.indexLag, m.indexDocuments, m.indexSegments, m.indexDisk, m.indexRemaining,
		m.readOnly, m.slow, m.clockAhead, m.diskFree, m.roundTrip, m.lag, m.leases, m.declinesLeases,
		m.sealedFiles, m.sealedNewest, m.peersReceived,
	} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (m *nodeMetrics) Collect(to chan<- prometheus.Metric) {
	for _, n := range m.sources.directory.Load().Nodes {
		if n.State == placement.Removed {
			m.host.Counts.RemovePeer(n.ID)
		} else if n.Server().String() != m.host.Server {
			m.host.Counts.AddPeer(n.ID)
		}
	}
	m.host.Counts.RemoveMergedShards(m.table)
	for _, c := range m.sources.collectors {
		c.Collect(to)
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	leading := 0
	for _, s := range m.table.Shards() {
		r := s.Local()
		if r == nil {
			continue
		}
		shard := strconv.Itoa(int(r.ID))
		gauge(m.visible, float64(r.Visible.Load()), shard)
		gauge(m.applied, float64(r.State.AppliedIndex()), shard)
		if g := r.Group(); g != nil {
			gauge(m.queuedPayloads, float64(g.Stats().QueuedPayloads), shard)
		}
		if r.Established() {
			leading++
		}
		if m.host.ReadLeases.Honoured() { // also on a follower, so that the series outlasts a change of leader
			gauge(m.leases, float64(r.AsLeader.Gate.Count()), shard)
		}
	}
	gauge(m.leading, float64(leading))
	gauge(m.declinesLeases, oneIf(m.host.ReadLeases.Declines()))
	m.collectWatch(gauge)
	stored := m.host.Store.Metrics()
	for name, s := range map[string]storage.DatabaseMetrics{"state": stored.State, "log": stored.Log} {
		gauge(m.diskBytes, float64(s.DiskBytes), name)
		gauge(m.written, float64(s.BytesWritten), name)
		gauge(m.readAmp, float64(s.ReadAmp), name)
	}
	for name, c := range map[string]storage.CacheMetrics{
		"block": {Hits: stored.CacheHits, Misses: stored.CacheMisses}, "record": stored.Records, "sketch": stored.Sketches,
	} {
		to <- prometheus.MustNewConstMetric(m.cacheHits, prometheus.CounterValue, float64(c.Hits), name)
		to <- prometheus.MustNewConstMetric(m.cacheMisses, prometheus.CounterValue, float64(c.Misses), name)
	}
	if t := m.sources.connections.Transport; t != nil {
		peers := t.Metrics()
		for reason, count := range map[string]int64{
			"handshake": peers.HandshakeFailures, "wrong_peer": peers.WrongPeers, "distrusted": peers.Distrusted,
		} {
			to <- prometheus.MustNewConstMetric(m.peersRejected, prometheus.CounterValue, float64(count), reason)
		}
		for kind, bytes := range map[string]int64{"messages": peers.BytesIn, "copies": peers.StreamBytesIn} {
			to <- prometheus.MustNewConstMetric(m.peersReceived, prometheus.CounterValue, float64(bytes), kind)
		}
	}
	indexed := m.host.Index.Metrics()
	gauge(m.indexQueue, float64(indexed.Lag.Queued))
	gauge(m.indexLag, indexed.Lag.Age.Seconds())
	gauge(m.indexDocuments, float64(indexed.Documents))
	gauge(m.indexSegments, float64(indexed.Segments))
	gauge(m.indexDisk, float64(indexed.DiskBytes))
	gauge(m.indexRemaining, m.host.Workers.Indexer.Backlog().Remaining.Seconds())
	s, err := m.sources.encryption()
	if err != nil || !s.On {
		return // omit the encryption metrics
	}
	gauge(m.sealedNewest, float64(s.Newest))
	for version, files := range s.Files {
		gauge(m.sealedFiles, float64(files), strconv.FormatUint(uint64(version), 10))
	}
}
