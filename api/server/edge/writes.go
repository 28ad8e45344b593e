package edge

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/admission"
)

const (
	// writesPerCore is the number of cheap writes that may run for each contended core. Several are needed,
	// because writes share log entries and syncs.
	writesPerCore = 8
	// unreadFactor multiplies that number on a node that has served no read for readsRecent. Larger log entries are
	// cheaper, and only heartbeats would wait behind them.
	unreadFactor = 8
	readsRecent  = 10 * time.Second
	// batchesPerCore is like writesPerCore for the batches of streams.
	batchesPerCore = 8
	// batchDivisor divides Limits.Concurrent to limit the parsed batches, each of which may hold many writes.
	batchDivisor = 4
	// A write or a batch that has been in progress for this long is waiting for something other than a core.
	writeStall, batchStall = 250 * time.Millisecond, 5 * time.Second
)

// writeAdmission holds the queues in which writes wait before they start. See [Edge.admit].
type writeAdmission struct {
	// single admits each write, and each group of loads that is proposed together.
	single *admission.Queue
	// batches admits each batch that begins with a write, before the rest of it is parsed.
	batches *admission.Queue
	// lastRead is the time of the latest read, in Unix seconds.
	lastRead atomic.Int64
}

// initWrites creates the queues. Each calls coreWait for a function that measures the wait for a core.
func (e *Edge) initWrites(coreWait func() func() time.Duration) {
	cores := e.scheduler.Cores()
	single := func() int {
		if time.Since(time.Unix(e.writes.lastRead.Load(), 0)) > readsRecent {
			return unreadFactor * writesPerCore * cores
		}
		return writesPerCore * cores
	}
	e.writes.single = admission.New(admission.Config{
		Places: single, Size: e.limits.Concurrent, Stall: writeStall,
		CoreWait: coreWait(), RoundTrip: e.cluster.RemoteRoundTrip, Weight: e.rates.weight,
	})
	e.writes.batches = admission.New(admission.Config{
		Places: func() int { return batchesPerCore * cores }, Stall: batchStall,
		Size:     max(1, e.limits.Concurrent/batchDivisor),
		CoreWait: coreWait(), RoundTrip: e.cluster.RemoteRoundTrip, Weight: e.rates.weight,
	})
}

// note records the class of a client's operation. Most calls change nothing, so the cores do not compete for the cache
// line.
func (w *writeAdmission) note(c class) {
	if now := time.Now().Unix(); c != classWrite && w.lastRead.Load() != now {
		w.lastRead.Store(now)
	}
}

// gauge returns the metric of the waiting writes.
func (w *writeAdmission) gauge() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "vertebra_api_write_queue_requests",
		Help: "Writes and batches of writes that wait for a core before they start.",
	}, func() float64 { return float64(w.single.Waiting() + w.batches.Waiting()) })
}
