package console

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// gaugeCacheFactor is the time for which gauges are cached, as a multiple of the time taken to gather them. With encryption,
// gathering inspects every file, and open consoles must not keep a core busy.
const gaugeCacheFactor = 50

// gauges caches the node's gauge values.
type gauges struct {
	mu    sync.Mutex
	all   []gauge
	until time.Time
}

type gauge struct {
	name   string
	labels map[string]string
	value  float64
}

// read returns the gauges. While one caller gathers them, others get the cached values, so a hung disk blocks only one
// page.
func (g *gauges) read(metrics prometheus.Gatherer) (all []gauge) {
	began := time.Now()
	g.mu.Lock()
	last, fresh := g.all, began.Before(g.until)
	if !fresh {
		g.until = began.Add(time.Minute)
	}
	g.mu.Unlock()
	if fresh {
		return last
	}
	families, _ := metrics.Gather() // partial results are still useful
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			if metric.GetGauge() != nil {
				all = append(all, gauge{family.GetName(), labelsOf(metric.GetLabel()), metric.GetGauge().GetValue()})
			} else if metric.GetCounter() != nil {
				all = append(all, gauge{family.GetName(), labelsOf(metric.GetLabel()), metric.GetCounter().GetValue()})
			}
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.all, g.until = all, time.Now().Add(min(gaugeCacheFactor*time.Since(began), time.Minute))
	return all
}
