package cluster

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/shard"
)

// collectWatch reports the health of this node and its followers. Peers are labelled by node name, so that a new
// incarnation continues the same series.
func (m *nodeMetrics) collectWatch(gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	w := m.sources.watchdog
	gauge(m.readOnly, oneIf(m.host.Disk.IsReadOnly()))
	gauge(m.slow, oneIf(w.isSlow()))
	gauge(m.clockAhead, m.host.Clock.Skew().Seconds())
	gauge(m.diskFree, float64(w.latest().DiskFreeBytes))
	for _, of := range m.sources.directory.Load().Nodes {
		if took, known := m.host.Peers.RoundTrip(of.Server().String()); known {
			gauge(m.roundTrip, took.Seconds(), of.ID)
		}
	}
	for _, s := range m.table.Shards() {
		if r := s.Local(); r != nil && r.Group() != nil {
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
