package storage

import (
	"math"
	"sync"
	"sync/atomic"
)

// readers counts open views so that Close can wait for them, because pebble panics on a read after close. A
// sync.RWMutex would deadlock if a goroutine opened a second view while Close was waiting.
type readers struct {
	open atomic.Int64 // negative once close has been called
	last sync.Once
	none chan struct{} // closed when the last reader leaves after close
}

// closedReaders is the value of the count when it is closed and there are no readers.
const closedReaders = math.MinInt64 / 2

// enter registers a reader and reports whether the store is still open. If so, the caller must call leave.
func (r *readers) enter() bool {
	if r.open.Add(1) > 0 {
		return true
	}
	r.leave()
	return false
}

func (r *readers) leave() {
	if r.open.Add(-1) == closedReaders {
		r.last.Do(func() { close(r.none) })
	}
}

// close rejects new readers and waits for the existing ones. It must be called only once.
func (r *readers) close() {
	r.open.Add(closedReaders + 1)
	r.leave()
	<-r.none
}
