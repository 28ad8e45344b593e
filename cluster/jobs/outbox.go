package jobs

import (
	"sync/atomic"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage"
)

const (
	// OutboxEvents and outboxBytes limit the events read per round. outboxBytes also limits the resulting deliveries.
	OutboxEvents = 512
	outboxBytes  = 4 << 20
	// deliveryBytes limits the batch that one transaction delivers or queues, and deliveryBody a single delivery.
	deliveryBytes = 256 << 10
	deliveryBody  = 64 << 10
	// deliveryWorkers is the number of targets to which a shard delivers concurrently.
	deliveryWorkers = 64
	// DeliveryTimeout is how long a target may take before its deliveries are queued for retry.
	DeliveryTimeout = 2 * time.Second
	// minOutboxBackoff and maxOutboxBackoff bound the backoff after a failure that is not specific to a target.
	minOutboxBackoff = 50 * time.Millisecond
	maxOutboxBackoff = 5 * time.Second
	// trimEvery is how often a leader deletes expired events.
	trimEvery = time.Minute
	// trimScanLimit limits the events scanned each time.
	trimScanLimit = 100_000
)

// originOf returns an event's original ID, which differs if the event came from an absorbed shard.
func originOf(e jobapi.EventID) jobapi.EventID {
	if from, ordinal := storage.EventOrigin(e.Ordinal); from != 0 {
		e.Shard, e.Ordinal = base.ShardID(from), ordinal
	}
	return e
}

// outbox is a replica's in-memory outbox state. Events and queues are in the store.
type outbox struct {
	nudged chan struct{} // capacity 1
	drains waiters
	// delivered counts the deliveries that were completed or queued.
	delivered workCounter
	// behind is the age of the oldest undelivered event, in microseconds.
	behind atomic.Int64
	survey outboxSurvey
}

func (o *outbox) wake() {
	select {
	case o.nudged <- struct{}{}:
	default:
	}
}

// hasEvents reports whether any of the entries made an event.
func hasEvents(entries []storage.Entry) bool {
	for i := range entries {
		for j := range entries[i].Commands {
			if len(entries[i].Commands[j].Mutation.Events) > 0 {
				return true
			}
		}
	}
	return false
}

// outboxLoop delivers the events of the shard whenever this node leads it. Events wake
// it; without any it sleeps.
func (j *jobs) outboxLoop() {
	for j.Replica.Ctx.Err() == nil {
		if term, marker, leading := j.Replica.Tenure(); leading && j.Replica.Visible.Load() >= marker && !j.isFrozen() {
			(&OutboxRun{Jobs: j, term: term}).loop(j.Replica.Ctx)
			continue
		}
		j.outbox.drains.Release(j.outbox.drains.Pending(), base.ErrNotLeader)
		select {
		case <-j.outbox.nudged:
		case <-j.Replica.Ctx.Done():
		}
	}
	j.outbox.drains.Release(j.outbox.drains.Pending(), base.ErrNotLeader)
}
