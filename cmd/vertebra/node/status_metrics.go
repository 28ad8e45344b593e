package node

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/placement"
)

var (
	problemsMetric = prometheus.NewDesc("vertebra_cluster_problems",
		"Problems in this node's status of the cluster. The label node is empty unless a problem concerns one node.",
		[]string{"kind", "node", "severity"}, nil)
	nodesMetric = prometheus.NewDesc("vertebra_cluster_nodes",
		"Nodes that the cluster should have: all except those that are removed, or drained and stopped.", nil, nil)
	unreachableNodesMetric = prometheus.NewDesc("vertebra_cluster_unreachable_nodes",
		"Nodes of the cluster that this node cannot reach, even through another.", nil, nil)
	shardsMetric = prometheus.NewDesc("vertebra_cluster_shards",
		"Shards of the cluster, including the control group.", nil, nil)
	unavailableShardsMetric = prometheus.NewDesc("vertebra_cluster_unavailable_shards",
		"Shards that have an outage in this node's status: they lack a leader or a majority.", nil, nil)
)

// StatusMetrics returns the metrics that describe a status. Alerts use them, so that they agree with the status.
func StatusMetrics(s placement.Status) []prometheus.Metric {
	type series struct {
		severity placement.Severity
		kind     placement.Kind
		node     string
	}
	// Each severity always has a series, so that a sum over a healthy node is 0 rather than absent.
	counts := map[series]int{
		{placement.Outage, placement.KindOther, ""}: 0,
		{placement.Risk, placement.KindOther, ""}:   0,
		{placement.Note, placement.KindOther, ""}:   0,
	}
	unavailable := map[placement.ShardID]bool{}
	for _, p := range s.Problems {
		counts[series{p.Severity, cmp.Or(p.Kind, placement.KindOther), p.Node}]++
		if p.Severity == placement.Outage {
			for _, id := range p.Shards {
				unavailable[id] = true
			}
		}
	}
	var metrics []prometheus.Metric
	gauge := func(desc *prometheus.Desc, value int, labels ...string) {
		metrics = append(metrics, prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value), labels...))
	}
	for of, count := range counts {
		gauge(problemsMetric, count, string(of.kind), of.node, string(of.severity))
	}
	if len(s.Shards) == 0 {
		return metrics // a node that does not know the cluster must not claim that nothing is missing
	}
	members, unreachable := 0, 0
	for _, n := range s.Nodes {
		// An operator stops a drained node before removing it.
		isRetired := n.State == placement.Draining && !n.Up && len(s.ShardsToDrain(n.ID)) == 0
		if n.State == placement.Removed || isRetired {
			continue
		}
		members++
		if !n.Up {
			unreachable++
		}
	}
	gauge(nodesMetric, members)
	gauge(unreachableNodesMetric, unreachable)
	gauge(shardsMetric, len(s.Shards))
	gauge(unavailableShardsMetric, len(unavailable))
	return metrics
}

const (
	// statusWait is how long a scrape waits for a new status, and firstStatusWait how long if it has no other.
	statusWait, firstStatusWait = 250 * time.Millisecond, time.Second
	// statusReuse is the age up to which scrapes share a status.
	statusReuse = time.Second
	// statusLife is the age from which a status is no longer exported. Prometheus keeps a sample as long.
	statusLife = 5 * time.Minute
	// statusTimeout limits the gathering of a status.
	statusTimeout = 15 * time.Second
	// probeEvery is the least interval between measurements of the links' bandwidth, while none is narrow.
	probeEvery = 30 * time.Second
)

// statusSource is the part of a cluster.Node that reports the status.
type statusSource interface {
	Status(context.Context) (placement.Status, error)
	StatusWithoutProbes(context.Context) (placement.Status, error)
}

// statusCollector exports the cluster's status as metrics. It does no work unless it is scraped.
//
// The status asks every node, and is slowest when nodes fail, which is when the scrape must succeed. A scrape therefore
// starts a refresh in the background, and exports the previous status unless the new one arrives promptly. Measuring
// bandwidth loads the links, so only the leader of the control group does that.
//
// It is safe for concurrent use; mu guards the fields below it.
type statusCollector struct {
	source statusSource

	mu sync.Mutex
	// latest arrived at the time arrived, and the links were last measured at probed.
	latest          placement.Status
	arrived, probed time.Time
	// refreshed is closed, and set to nil, when the running refresh ends. cancel ends it early.
	refreshed chan struct{}
	cancel    context.CancelFunc
	stopped   bool
}

func newStatusCollector(source statusSource) *statusCollector {
	return &statusCollector{source: source, probed: time.Now()}
}

// Describe implements prometheus.Collector.
func (c *statusCollector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		problemsMetric, nodesMetric, unreachableNodesMetric, shardsMetric, unavailableShardsMetric,
	} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c *statusCollector) Collect(to chan<- prometheus.Metric) {
	wait := statusWait
	if _, known := c.current(); !known {
		wait = firstStatusWait
	}
	if refreshed := c.refresh(); refreshed != nil {
		select {
		case <-refreshed:
		case <-time.After(wait):
		}
	}
	status, known := c.current()
	if !known { // silence would pass for health
		status.Problems = []placement.Problem{{Severity: placement.Outage, Kind: placement.KindClusterUnknown}}
	}
	for _, m := range StatusMetrics(status) {
		to <- m
	}
}

// current returns the latest status, unless that is too old to vouch for the cluster.
func (c *statusCollector) current() (s placement.Status, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.arrived) > statusLife {
		return s, false
	}
	return c.latest, true
}

// refresh starts a refresh if one is due. It returns a channel that is closed when that ends, or nil if none is
// running.
func (c *statusCollector) refresh() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refreshed != nil || c.stopped || time.Since(c.arrived) < statusReuse {
		return c.refreshed
	}
	gather := c.source.StatusWithoutProbes
	if c.isProbeDue() {
		gather, c.probed = c.source.Status, time.Now()
	}
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	c.refreshed, c.cancel = make(chan struct{}), cancel
	go func() {
		defer cancel()
		status, err := gather(ctx)
		c.mu.Lock()
		defer c.mu.Unlock()
		if err == nil && ctx.Err() == nil { // an interrupted status takes the other nodes for down
			c.latest, c.arrived = status, time.Now()
		}
		close(c.refreshed)
		c.refreshed = nil
	}()
	return c.refreshed
}

// isProbeDue reports whether the next status should measure the links. The caller holds mu.
func (c *statusCollector) isProbeDue() bool {
	if control, known := c.latest.Shard(0); !known || control.Leader != c.latest.From {
		return false
	}
	// A narrow link must stay in every status until it is repaired, or its alert would never fire.
	isNarrow := func(p placement.Problem) bool { return p.Kind == placement.KindLinkNarrow }
	return slices.ContainsFunc(c.latest.Problems, isNarrow) || time.Since(c.probed) >= probeEvery
}

// stop ends a running refresh and prevents further ones, so that the node can be closed.
func (c *statusCollector) stop() {
	c.mu.Lock()
	c.stopped = true
	refreshed, cancel := c.refreshed, c.cancel
	c.mu.Unlock()
	if refreshed != nil {
		cancel()
		<-refreshed
	}
}
