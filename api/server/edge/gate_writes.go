package edge

import "time"

const (
	// writeQueueTime is the work that an overloaded node accepts: as many writes as it completes in this time.
	writeQueueTime = 200 * time.Millisecond
	// writeRoundTrips is the number of round trips between data centres that are added to writeQueueTime. Creating a
	// patient, the longest common write, takes four log entries, each forwarded to a leader and then replicated.
	writeRoundTrips = 8
	// The bound is never below minWrites, or below minWritesPerCore for each core.
	minWrites, minWritesPerCore = 64, 16
	// contendedWait is the wait for a core from which the cores count as contended.
	contendedWait = 500 * time.Microsecond
	// overloadHold is how long the bound stays in force after the last sign of overload.
	overloadHold = 2 * time.Second
)

// writeBound limits the writes in progress while clients send more than the node's cores can handle. Further writes
// would add no throughput, and would delay reads and raft's heartbeats.
//
// The bound comes into force when more writes than it allows were in progress for a whole interval of the gate, and the
// cores were contended. So a short burst is accepted. Writes that wait for a slow disk, a distant majority or a shard
// without a leader use no CPU, and do not keep out the writes to other shards.
//
// The gate's lock guards all fields.
type writeBound struct {
	cores     int
	roundTrip func() time.Duration // if set, returns the longest round trip to another data centre

	limit      int // 0 while the bound is not in force
	overloaded time.Time
	perSecond  float64 // moving average of completed writes

	inProgress int
	// The fewest and the most writes in progress, and the number that completed, in the current interval.
	fewest, most, completed int
}

func (b *writeBound) admits() bool { return b.limit == 0 || b.inProgress < b.limit }

func (b *writeBound) begin() {
	b.inProgress++
	b.most = max(b.most, b.inProgress)
}

func (b *writeBound) end() {
	b.inProgress--
	b.completed++
	b.fewest = min(b.fewest, b.inProgress)
}

// adjust ends an interval of the given length, in which goroutines waited coreWait for a core.
func (b *writeBound) adjust(now time.Time, interval, coreWait time.Duration) {
	b.perSecond = (b.perSecond + float64(b.completed)/interval.Seconds()) / 2
	allowed := writeQueueTime
	if b.roundTrip != nil && b.most >= minWrites {
		allowed += writeRoundTrips * b.roundTrip()
	}
	limit := max(minWrites, minWritesPerCore*b.cores, int(b.perSecond*allowed.Seconds()))
	if coreWait >= contendedWait && (b.fewest > limit || b.limit > 0 && b.most >= b.limit) {
		b.overloaded = now
	}
	b.limit = 0
	if now.Sub(b.overloaded) < overloadHold {
		b.limit = limit
	}
	b.fewest, b.most, b.completed = b.inProgress, b.inProgress, 0
}
