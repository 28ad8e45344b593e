package slowlog

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus/pacing"
)

// DefaultThreshold is the delay from which a request is slow.
const DefaultThreshold = 100 * time.Millisecond

const (
	// capacity is the number of requests that a node keeps. Each takes about 300 bytes.
	capacity = 20_000
	// periodsKept is the number of seconds for which the runtime's statistics are kept.
	periodsKept = 60
)

// Log holds a node's recent slow requests. It is safe for concurrent use.
//
// Adding a request only stores it, so that an overloaded node gets little more to do. Once a second, [Log.Run] reads the
// runtime's statistics, adds them to the new requests, and logs the slowest of those.
type Log struct {
	node                 string
	measureRoundTrip     func() time.Duration
	threshold, roundTrip atomic.Int64
	traffic, faults      atomic.Pointer[func() json.RawMessage]

	mu sync.Mutex // guards the fields below
	// ring has request number n at n%capacity. The requests from number flushed up to added lack their Runtime.
	ring           []Request
	added, flushed uint64
	slowest        Request   // since the last flush
	since          time.Time // see Report.Since
	reading        reading
	periods        []period
}

// New returns an empty log with the default threshold. roundTrip returns the round trip to the farthest node.
func New(node string, roundTrip func() time.Duration) *Log {
	l := &Log{node: node, measureRoundTrip: roundTrip, since: time.Now(), reading: readRuntime()}
	l.SetThreshold(DefaultThreshold)
	return l
}

// SetThreshold sets the delay from which a request is slow. With 0, none is.
func (l *Log) SetThreshold(d time.Duration) { l.threshold.Store(int64(d)) }

// SetTraffic sets the function that summarises all of the node's recent requests, for [Query.Traffic].
func (l *Log) SetTraffic(summarise func() json.RawMessage) { l.traffic.Store(&summarise) }

// SetFaults sets the function that lists the node's counts of invalid writes, for [Query.Faults].
func (l *Log) SetFaults(list func() json.RawMessage) { l.faults.Store(&list) }

// IsSlow reports whether a delay reaches the threshold. A nil log has none.
func (l *Log) IsSlow(delay time.Duration) bool {
	if l == nil {
		return false
	}
	threshold := time.Duration(l.threshold.Load())
	return threshold > 0 && delay >= threshold
}

// UsualTime returns the part of a write's duration that distance explains. Each of its steps may need a round trip to the
// leader, and another from there to the farthest replica.
func (l *Log) UsualTime(b *readtrace.Breakdown) time.Duration {
	travelling := b.Of(readtrace.Peer, readtrace.Confirmation, readtrace.Replication, readtrace.LeaseHolders)
	return min(travelling, time.Duration(2*int64(b.RoundTrips)*l.roundTrip.Load()))
}

// Add stores a request that has just ended. If the log is full, it drops the oldest.
func (l *Log) Add(r Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Node, r.Ended = l.node, time.Now()
	if l.added == l.flushed || r.Took > l.slowest.Took {
		l.slowest = r
	}
	if len(l.ring) < capacity {
		l.ring = append(l.ring, r)
	} else {
		oldest := &l.ring[l.added%capacity]
		l.since = oldest.Ended
		*oldest = r
	}
	l.added++
}

// Find runs a query.
func (l *Log) Find(q Query) Report {
	if summarise := l.traffic.Load(); q.Traffic && summarise != nil {
		return Report{Traffic: map[string]json.RawMessage{l.node: (*summarise)()}}
	}
	if list := l.faults.Load(); q.Faults && list != nil {
		return Report{Faults: []json.RawMessage{(*list)()}}
	}
	id := strings.ToLower(q.ID)
	l.mu.Lock()
	defer l.mu.Unlock()
	periods := append(l.periods, period{readRuntime().since(l.reading), time.Now()})
	report := Report{Since: l.since}
	for age := 0; age < len(l.ring) && len(report.Requests) < q.limit(); age++ {
		n := l.added - 1 - uint64(age)
		r := &l.ring[n%capacity]
		if id != "" && r.ID != id {
			continue
		}
		if q.isTooLate(*r) {
			continue
		}
		if n >= l.flushed {
			r.Runtime = during(r, periods)
		}
		report.Requests = append(report.Requests, *r)
	}
	return report
}

// Run writes at most one line a second to log, until ctx ends.
func (l *Log) Run(ctx context.Context, log *slog.Logger) {
	for {
		l.roundTrip.Store(int64(l.measureRoundTrip()))
		if r, count := l.flush(); count > 0 {
			log.Info("slow request", "request_id", r.ID, "service", r.Service, "operation", r.Operation,
				"status", r.Status, "took", r.Took.String(), "waits", r.Summary(), "peer", r.Peer,
				"avoided", strings.Join(r.Avoided, ","),
				"runtime", r.Runtime.String(), "others", count-1)
		}
		if !pacing.Sleep(ctx, time.Second) {
			return
		}
	}
}

// flush ends a period. It returns the number of requests that were added in it, and the slowest.
func (l *Log) flush() (slowest Request, count uint64) {
	now := readRuntime()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.periods) == periodsKept {
		l.periods = l.periods[1:]
	}
	l.periods = append(l.periods, period{now.since(l.reading), time.Now()})
	l.reading = now
	count = l.added - l.flushed
	for n := l.added - min(count, capacity); n < l.added; n++ {
		r := &l.ring[n%capacity]
		r.Runtime = during(r, l.periods)
	}
	l.flushed = l.added
	l.slowest.Runtime = during(&l.slowest, l.periods)
	return l.slowest, count
}
