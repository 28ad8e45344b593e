package transport

import (
	"fmt"
	"sync"
	"time"
)

// batchBytes is the target size of one socket write, and so the most that an urgent frame waits behind.
const batchBytes = 64 << 10

// pieceBytes is the fragment size for large frames. Urgent frames can be sent between fragments, which matters on slow
// links: a 1 MiB entry takes almost a second at 10 Mbit/s.
const pieceBytes = 32 << 10

// smallFrame is the maximum size of an urgent frame.
const smallFrame = 4 << 10

// priority is how soon a frame is written.
type priority byte

const (
	bulk   priority = 0
	urgent priority = 1 // before bulk
	// lingering is a flag combined with either priority. The frame keeps its place but does not wake the writer until the
	// linger expires. Idle groups use it, since each separate frame costs both nodes a system call and two goroutine
	// switches.
	lingering priority = 2
)

// of returns the effective priority for a frame. Large frames are never urgent.
func (p priority) of(frame []byte) priority {
	if len(frame) > smallFrame {
		return p &^ urgent
	}
	return p
}

// queue holds a connection's outgoing urgent frames, bulk frames, heartbeats and term queries. It is bounded, and
// adding to it never blocks.
type queue struct {
	limits Limits
	linger time.Duration
	tick   time.Duration
	wake   chan struct{} // capacity 1; wakes the writer

	mu       sync.Mutex
	closed   bool
	urgent   [][]byte
	bulk     [][]byte
	sent     int // bytes of bulk[0] already sent as fragments
	bytes    int
	beats    []byte      // concatenated heartbeat bodies
	beatsDue bool        // beats is due to be sent
	timer    *time.Timer // fires when lingering frames are due
	due      time.Time   // the timer's deadline, or zero if it is stopped

	beating  []uint32             // the groups in beats
	lastBeat map[uint32]time.Time // when each group's last heartbeat was written

	asking []*termQuery
	rounds int // term query rounds in flight
}

func newQueue(c Config) *queue {
	return &queue{limits: c.Limits, linger: c.Timing.HeartbeatLinger, tick: c.Timing.HeartbeatTick, wake: make(chan struct{}, 1),
		lastBeat: map[uint32]time.Time{}}
}

func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// push queues a complete frame.
func (q *queue) push(frame []byte, p priority) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return ErrPeerLost
	case len(q.urgent)+len(q.bulk) >= q.limits.QueueFrames || q.bytes+len(frame) > q.limits.QueueBytes:
		return fmt.Errorf("%w: %d frames, %d bytes unsent", ErrPeerBusy, len(q.urgent)+len(q.bulk), q.bytes)
	}
	q.bytes += len(frame)
	if p&urgent != 0 {
		q.urgent = append(q.urgent, frame)
	} else {
		q.bulk = append(q.bulk, frame)
	}
	if p&lingering != 0 {
		q.await(q.linger)
	} else {
		q.signal()
	}
	return nil
}

// await ensures that the writer wakes within the given time. The caller must hold q.mu.
func (q *queue) await(wait time.Duration) {
	due := time.Now().Add(wait)
	switch {
	case wait <= 0:
		q.beatsDue = true
		q.signal()
		return
	case !q.due.IsZero() && !due.Before(q.due):
		return
	case q.timer == nil:
		q.timer = time.AfterFunc(wait, q.onTimer)
	default:
		q.timer.Reset(wait)
	}
	q.due = due
}

// untilTick returns the time until the next multiple of period on the wall clock.
func untilTick(now time.Time, period time.Duration) time.Duration {
	return period - now.Sub(now.Truncate(period))
}

// beat queues a heartbeat to be batched with other groups'. It is sent at the next tick, or after the linger if it has
// missed its tick.
func (q *queue) beat(group uint32, id, term, version uint64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return ErrPeerLost
	case len(q.beats) > q.limits.FrameBytes/2:
		return ErrPeerBusy
	}
	q.beats = appendUints(q.beats, uint64(group), id, term, version)
	q.beating = append(q.beating, group)
	wait := q.linger
	if last, ok := q.lastBeat[group]; ok && q.tick > 0 {
		if left := untilTick(last, q.tick) - time.Since(last); left > 0 {
			wait = left
		}
	}
	q.await(wait)
	return nil
}

func (q *queue) onTimer() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.due = time.Time{}
	q.beatsDue = len(q.beats) > 0
	if q.beatsDue || len(q.urgent)+len(q.bulk) > 0 {
		q.signal()
	}
}

// ask adds a term query to the next round.
func (q *queue) ask(query *termQuery) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return ErrPeerLost
	case len(q.asking) >= q.limits.QueueFrames:
		return fmt.Errorf("%w: %d wait for terms", ErrPeerBusy, len(q.asking))
	}
	q.asking = append(q.asking, query)
	q.signal()
	return nil
}

// nextRound starts a round of term queries. It returns nil if none is waiting or too many rounds are in flight.
func (q *queue) nextRound() []*termQuery {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || len(q.asking) == 0 || q.rounds >= q.limits.TermRounds {
		return nil
	}
	round := q.asking
	q.asking = nil
	q.rounds++
	return round
}

func (q *queue) roundOver() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rounds--
	if len(q.asking) > 0 {
		q.signal()
	}
}

// take appends the next batch to buf: urgent frames first, then at least one bulk frame or fragment, up to about
// batchBytes. It passes fully copied frames to release.
func (q *queue) take(buf []byte, release func([]byte)) []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := 0
	for _, f := range q.urgent {
		if n > 0 && len(buf)+len(f) > batchBytes {
			break
		}
		buf = append(buf, f...)
		q.bytes -= len(f)
		release(f)
		n++
	}
	q.urgent = dropFirst(q.urgent, n)
	if len(q.beats) > 0 && (q.beatsDue || n > 0) {
		from := len(buf)
		buf = endFrame(append(beginFrame(buf, kindBeats, 0, 0), q.beats...), from)
		now := time.Now()
		for _, group := range q.beating {
			q.lastBeat[group] = now
		}
		q.beats, q.beating, q.beatsDue = q.beats[:0], q.beating[:0], false
	}
	return q.takeBulk(buf, release)
}

func (q *queue) takeBulk(buf []byte, release func([]byte)) []byte {
	n := 0
	for _, f := range q.bulk {
		if n > 0 && len(buf)+len(f) > batchBytes {
			break
		}
		if len(f) <= pieceBytes {
			buf = append(buf, f...)
			q.bytes -= len(f)
		} else { // stays at the front until its last fragment is taken
			piece := f[q.sent:min(q.sent+pieceBytes, len(f))]
			q.sent += len(piece)
			q.bytes -= len(piece)
			last := uint64(0)
			if q.sent == len(f) {
				last, q.sent = 1, 0
			}
			from := len(buf)
			buf = endFrame(append(beginFrame(buf, kindPiece, 0, last), piece...), from)
			if last == 0 {
				break
			}
		}
		release(f)
		n++
	}
	q.bulk = dropFirst(q.bulk, n)
	return buf
}

// dropFirst drops n frames and keeps the array.
func dropFirst(frames [][]byte, n int) [][]byte {
	left := copy(frames, frames[n:])
	clear(frames[left:])
	if left == 0 && cap(frames) > 1024 {
		return nil
	}
	return frames[:left]
}

// close discards the queue, fails pending term queries and rejects further frames.
func (q *queue) close(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.closed = true
	if q.timer != nil {
		q.timer.Stop()
	}
	failTerms(q.asking, err)
	q.urgent, q.bulk, q.beats, q.asking, q.bytes = nil, nil, nil, nil, 0
}

// size returns the number of queued frames and bytes.
func (q *queue) size() (frames, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.urgent) + len(q.bulk), q.bytes + len(q.beats)
}
