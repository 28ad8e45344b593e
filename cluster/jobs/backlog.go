package jobs

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/background"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/shard"
)

const (
	// Backlogs are measured every measureEvery, after a rest of measureRest times the duration of the last measurement, but
	// at most maxMeasureRest.
	measureEvery, measureRest, maxMeasureRest = time.Second, 50, 30 * time.Second
	// rateWindow is the time constant with which past progress fades from a backlog's rate.
	rateWindow = 15 * time.Second
)

// Backlogs measures the work that waits on the shards that a node leads. Sizes come from the stored state, so they need no
// recovery after a restart or an election. Only Run reads the disk; the status and the metrics use its last result.
type Backlogs struct {
	table  *shard.Table
	host   *shard.Host
	queues []string // the names of the backlogs of Config.Queues
	gauge  *prometheus.Desc

	mu     sync.Mutex
	byName map[string]backlog
}

// backlog holds the size and the progress of one kind of work.
type backlog struct {
	items int64
	// done counts the items completed since the last measurement.
	done int
	// recentDone items were completed in recentSeconds. Both decay.
	recentDone, recentSeconds float64
}

func newBacklogs(table *shard.Table, host *shard.Host, config Config) *Backlogs {
	b := &Backlogs{table: table, host: host, byName: map[string]backlog{backlogName(background.Timer): {}}}
	b.gauge = prometheus.NewDesc("vertebra_background_backlog_items",
		"Items of background work that are queued or due on the shards that this node leads. Large values are estimates.",
		[]string{"kind"}, nil)
	for _, q := range config.Queues {
		name := backlogName(config.workOf(q.Table))
		b.queues, b.byName[name] = append(b.queues, name), backlog{}
	}
	return b
}

func (b *Backlogs) noteDone(name string, items int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	one := b.byName[name]
	one.done += items
	b.byName[name] = one
}

// led returns the jobs of the shards that this node leads.
func (b *Backlogs) led() (all []*jobs) {
	for _, s := range b.table.Shards() {
		if r := s.Local(); r != nil && r.Established() {
			all = append(all, Of(r))
		}
	}
	return all
}

// Run measures the backlogs until ctx is done.
func (b *Backlogs) Run(ctx context.Context) {
	clock := b.host.Clock.Base
	last, rest := clock.Now(), time.Duration(0)
	for {
		select {
		case <-shard.OnTick(clock, measureEvery):
		case <-ctx.Done():
			return
		}
		if rest -= measureEvery; rest > 0 {
			continue
		}
		began, items := clock.Now(), map[string]int64{}
		for _, j := range b.led() {
			limited, cancel := context.WithTimeout(ctx, timerTimeout)
			err := errors.Join(j.countQueued(limited, items), j.countOverdue(limited, items), j.surveyDeliveries(limited))
			if err != nil {
				b.host.Log.Debug("cannot measure the backlogs; will retry", "shard", j.Replica.ID, "error", err)
			}
			cancel()
		}
		if signals := b.deliveries().tables[inWebhooks].count; signals > 0 {
			items[jobapi.WebhookWork] = signals
		}
		now := clock.Now()
		b.update(items, max(0, now.Sub(last)))
		last, rest = now, min(measureRest*now.Sub(began), maxMeasureRest)
	}
}

// update stores a measurement that was taken elapsed after the previous one.
func (b *Backlogs) update(items map[string]int64, elapsed time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name := range items {
		if _, known := b.byName[name]; !known {
			b.byName[name] = backlog{}
		}
	}
	decay := math.Exp(-elapsed.Seconds() / rateWindow.Seconds())
	for name, old := range b.byName {
		next := backlog{items: items[name]}
		if old.items > 0 { // otherwise the work was idle for part of the time
			next.recentDone = decay*old.recentDone + float64(old.done)
			next.recentSeconds = decay*old.recentSeconds + elapsed.Seconds()
		}
		b.byName[name] = next
	}
}

// BacklogReport describes one kind of waiting work. Its fields are documented in placement.Backlog.
type BacklogReport struct {
	Kind        string
	Items       int64
	PerSecond   float64
	SecondsLeft int64
}

// Report returns the backlogs that were not empty at the last measurement, in no order.
func (b *Backlogs) Report() (all []BacklogReport) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, one := range b.byName {
		if one.items == 0 {
			continue
		}
		report := BacklogReport{Kind: name, Items: one.items}
		if one.recentDone >= 0.5 && one.recentSeconds > 0 {
			report.PerSecond = one.recentDone / one.recentSeconds
			report.SecondsLeft = int64(math.Ceil(float64(one.items) / report.PerSecond))
		}
		all = append(all, report)
	}
	return all
}

// IsEmpty reports whether the shards that this node leads are known to have no queued or due work.
func (b *Backlogs) IsEmpty() bool {
	return !slices.ContainsFunc(b.led(), func(j *jobs) bool {
		return !j.queuesEmpty() || len(j.timers.currentBacklogs()) > 0
	})
}

// Describe implements prometheus.Collector.
func (b *Backlogs) Describe(to chan<- *prometheus.Desc) { to <- b.gauge }

// Collect implements prometheus.Collector. Work that may have arrived since the last measurement counts as at least one
// item, so that 0 means that nothing is left.
func (b *Backlogs) Collect(to chan<- prometheus.Metric) {
	items := map[string]int64{}
	for _, j := range b.led() {
		if !j.queuesEmpty() {
			for _, name := range b.queues {
				items[name] = max(items[name], 1)
			}
		}
		for _, l := range j.timers.currentBacklogs() {
			items[l.name] += int64(max(l.parked, 1))
		}
	}
	b.mu.Lock()
	for name, one := range b.byName {
		items[name] = max(items[name], one.items)
	}
	b.mu.Unlock()
	for name, n := range items {
		to <- prometheus.MustNewConstMetric(b.gauge, prometheus.GaugeValue, float64(n), name)
	}
}
