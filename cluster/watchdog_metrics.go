package cluster

import (
	"strconv"
	"time"

	"vertebra/cluster/shard"

	"github.com/prometheus/client_golang/prometheus"
)

// collectWatch reports the health of this node and its followers. Peers are labelled by node name, so that a new
// incarnation continues the same series.
func (m *nodeMetrics) collectWatch(gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	w := &m.node.watch
	gauge(m.readOnly, oneIf(w.readOnly.Load()))
	gauge(m.slow, oneIf(w.slow.Load()))
	gauge(m.clockAhead, time.Duration(m.node.Clock.Ahead.Load()).Seconds())
	w.mu.Lock()
	free := w.load.DiskFreeBytes
	w.mu.Unlock()
	gauge(m.diskFree, float64(free))
	for _, of := range m.node.Directory.Load().Nodes {
		if took, known := m.node.Peers.RoundTrip(of.Server().String()); known {
			gauge(m.roundTrip, took.Seconds(), of.ID)
		}
	}
	for _, s := range m.node.Shards() {
		if r := s.Local.Load(); r != nil && r.Group() != nil {
			shard.EachLag(r, func(peer string, entries uint64) {
				gauge(m.lag, float64(entries), strconv.Itoa(int(r.ID)), peer)
			})
		}
	}
}

func oneIf(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}
