package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"
)

// counts holds the engine's counters since Open.
type counts struct {
	searches, batches, persisted, documents, failures atomic.Uint64
	batchNanoseconds                                  atomic.Int64
}

// Lag describes the backlog of updates that bleve has not indexed.
type Lag struct {
	// Queued is the number of pending updates.
	Queued int
	// Age is how long the oldest of them has waited.
	Age time.Duration
}

// Lag returns how far bleve is behind.
func (e *Engine) Lag() Lag {
	e.mu.Lock()
	defer e.mu.Unlock()
	lag := Lag{Queued: e.queued}
	if first := e.done.next.Load(); first != nil {
		lag.Age = time.Since(first.since)
	}
	return lag
}

// Metrics holds an engine's statistics. Counters start at Open.
type Metrics struct {
	Lag       Lag
	Documents uint64 // live, all shards
	Segments  int
	DiskBytes uint64
	Searches  uint64
	Batches   uint64
	Persisted uint64 // batches that are on disk
	Indexed   uint64 // documents given to bleve
	Indexing  time.Duration
	Failures  uint64
}

// Metrics returns the engine's statistics. It lists the index directory, so it should not be called per request.
func (e *Engine) Metrics() Metrics {
	c := &e.counts
	m := Metrics{
		Lag: e.Lag(), Searches: c.searches.Load(), Batches: c.batches.Load(), Persisted: c.persisted.Load(),
		Indexed: c.documents.Load(), Indexing: time.Duration(c.batchNanoseconds.Load()),
		Failures: c.failures.Load(),
	}
	files, _ := filepath.Glob(filepath.Join(e.options.Dir, "*"))
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			m.DiskBytes += uint64(info.Size())
		}
	}
	if r, err := e.Begin(); err == nil {
		defer r.Close()
		for _, segment := range r.reader.Segments() {
			m.Segments++
			m.Documents += uint64(segment.LiveSize())
		}
	}
	return m
}

// String formats the statistics for display.
func (m Metrics) String() string {
	return fmt.Sprintf("documents %d in %d segments, %d KiB on disk\n"+
		"queue %d, oldest %v\n"+
		"batches %d (%d on disk) of %d documents in %v, %d failures\n"+
		"searches %d\n",
		m.Documents, m.Segments, m.DiskBytes>>10,
		m.Lag.Queued, m.Lag.Age.Round(time.Millisecond),
		m.Batches, m.Persisted, m.Indexed, m.Indexing.Round(time.Millisecond), m.Failures,
		m.Searches)
}
