package edge

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/admission"
)

const (
	// writesPerCore is the number of writes that may be in progress for each contended core. Several are needed,
	// because writes share log entries and syncs.
	writesPerCore = 8
	// unreadFactor multiplies that number on a node that has served no read for readsRecent. Larger log entries are
	// cheaper, and only heartbeats would wait behind them.
	unreadFactor = 8
	readsRecent  = 10 * time.Second
	// batchesPerCore is like writesPerCore for the batches of streams.
	batchesPerCore = 8
	// A write or a batch that has been in progress for this long is waiting for something other than a core.
	writeStall, batchStall = 250 * time.Millisecond, 5 * time.Second
)

// writeAdmission holds the queues in which writes wait before they start. A waiting write has no permit from the gate.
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
		Places: single, Stall: writeStall,
		CoreWait: coreWait(), RoundTrip: e.cluster.RemoteRoundTrip, Weight: e.rates.weight,
	})
	e.writes.batches = admission.New(admission.Config{
		Places: func() int { return batchesPerCore * cores }, Stall: batchStall,
		CoreWait: coreWait(), RoundTrip: e.cluster.RemoteRoundTrip, Weight: e.rates.weight,
	})
}

// noteRead records that a client reads. Most calls change nothing, so the cores do not compete for the cache line.
func (w *writeAdmission) noteRead() {
	if now := time.Now().Unix(); w.lastRead.Load() != now {
		w.lastRead.Store(now)
	}
}

// enter takes a place for a request of the class, which is nil for a read. It returns ErrTooManyCalls for a write that
// cannot start in time.
func (w *writeAdmission) enter(ctx context.Context, c class, application string) (*admission.Place, error) {
	if c != classWrite {
		w.noteRead()
		return nil, nil
	}
	place, err := w.single.Enter(ctx, application)
	if errors.Is(err, admission.ErrFull) {
		return nil, ErrTooManyCalls
	}
	return place, err
}

// wait is like enter, but waits until ctx ends.
func (w *writeAdmission) wait(ctx context.Context, c class, application string) (*admission.Place, error) {
	if c != classWrite {
		w.noteRead()
		return nil, nil
	}
	return w.single.Wait(ctx, application)
}

// gauge returns the metric of the waiting writes.
func (w *writeAdmission) gauge() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "vertebra_api_write_queue_requests",
		Help: "Writes and batches of writes that wait for a core before they start.",
	}, func() float64 { return float64(w.single.Waiting() + w.batches.Waiting()) })
}
