package storage

import (
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// stallLogInterval is the least time between two log lines about the start of a stall.
const stallLogInterval = 10 * time.Second

// stalls counts and logs the times that pebble stops accepting writes because flushes or compactions are behind.
type stalls struct {
	logger *slog.Logger // nil discards

	mu     sync.Mutex
	count  uint64
	active int           // databases that are stalled now
	since  time.Time     // when active last rose from 0
	total  time.Duration // excludes a stall in progress
	logged time.Time
}

// watch subscribes to the stalls of one database, which never overlap.
func (s *stalls) watch(database string, l *pebble.EventListener) {
	var began time.Time
	var cause string
	l.WriteStallBegin = func(info pebble.WriteStallBeginInfo) {
		s.mu.Lock()
		defer s.mu.Unlock()
		began, cause = time.Now(), info.Reason
		s.count++
		if s.active++; s.active == 1 {
			s.since = began
		}
		if s.logger != nil && began.Sub(s.logged) >= stallLogInterval {
			s.logged = began
			s.logger.Warn("write stall began", "store", database, "cause", cause)
		}
	}
	l.WriteStallEnd = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.active--; s.active == 0 {
			s.total += time.Since(s.since)
		}
		if took := time.Since(began); s.logger != nil && (took >= time.Second || s.logged.Equal(began)) {
			s.logger.Warn("write stall ended", "store", database, "cause", cause, "took", took)
		}
	}
}

// Stalls returns the number of write stalls since the store was opened.
func (s *Store) Stalls() uint64 {
	s.stalls.mu.Lock()
	defer s.stalls.mu.Unlock()
	return s.stalls.count
}

// StallTime returns the total duration of write stalls, including one that is in progress.
func (s *Store) StallTime() time.Duration {
	s.stalls.mu.Lock()
	defer s.stalls.mu.Unlock()
	if s.stalls.active > 0 {
		return s.stalls.total + time.Since(s.stalls.since)
	}
	return s.stalls.total
}
