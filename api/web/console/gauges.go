package console

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// gaugeRest is how many times as long as it took to gather the gauges they are used again. On an encrypted disk gathering looks
// at every file, and open consoles must not keep a core busy with that.
const gaugeRest = 50

// gauges are the node's, as last gathered.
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

// read returns the gauges. While one caller gathers them, others get the last ones: a disk that hangs holds up one page.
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
	families, _ := metrics.Gather() // with an error it still returns what it could gather
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			if metric.GetGauge() != nil {
				all = append(all, gauge{family.GetName(), labelsOf(metric.GetLabel()), metric.GetGauge().GetValue()})
			}
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.all, g.until = all, time.Now().Add(min(gaugeRest*time.Since(began), time.Minute))
	return all
}
