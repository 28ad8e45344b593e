package storage

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pacing lets the owner of a store account for flushes and slow compactions down. Both functions are required. They
// are called concurrently, each time with the duration of a small piece of work.
type Pacing struct {
	// Flushed must not block: writes, splits and log truncation wait for flushes.
	Flushed func(worked time.Duration)
	// Compacted may sleep unless urgent is set, which means that the store is heading for a write stall.
	Compacted func(worked time.Duration, urgent bool)
}

const (
	// The categories with which pebble creates tables.
	flushCategory, compactionCategory vfs.DiskWriteCategory = "pebble-memtable-flush", "pebble-compaction"
	// urgentDepth is the depth of level 0 from which compactions run at full speed.
	urgentDepth = stateL0Deepest / 3
	// depthInterval is how often a compaction checks that depth.
	depthInterval = 200 * time.Millisecond
)

// pacedFS reports the time between two writes to a table as work. Pebble has no hook inside a compaction, but it
// writes each block as soon as it is built, and holds no lock meanwhile.
type pacedFS struct {
	vfs.FS
	pacing *Pacing
	state  atomic.Pointer[pebble.DB] // nil until the database is open
}

// Unwrap implements vfs.FS.
func (p *pacedFS) Unwrap() vfs.FS { return p.FS }

// Create implements vfs.FS.
func (p *pacedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := p.FS.Create(name, category)
	if err != nil || p.pacing == nil || p.state.Load() == nil || category != flushCategory && category != compactionCategory {
		return file, err
	}
	return &pacedTable{File: file, fs: p, flush: category == flushCategory, since: time.Now()}, nil
}

// pacedTable is a table that a flush or a compaction is writing.
type pacedTable struct {
	vfs.File
	fs             *pacedFS
	flush, urgent  bool
	since, checked time.Time
}

// Write implements vfs.File.
func (t *pacedTable) Write(b []byte) (int, error) {
	worked := time.Since(t.since)
	if t.flush {
		t.fs.pacing.Flushed(worked)
	} else {
		t.fs.pacing.Compacted(worked, t.isUrgent())
	}
	n, err := t.File.Write(b)
	t.since = time.Now()
	return n, err
}

func (t *pacedTable) isUrgent() bool {
	if time.Since(t.checked) >= depthInterval {
		t.checked, t.urgent = time.Now(), t.fs.state.Load().Metrics().Levels[0].Sublevels >= urgentDepth
	}
	return t.urgent
}
