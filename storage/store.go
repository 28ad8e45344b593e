package storage

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"vertebra/consensus/condlock"
	"vertebra/storage/record"
)

// layout is the version of the key layout, stored under the meta key. Open rejects any other version.
const layout = "1"

// DefaultCacheBytes is the default for Options.CacheBytes.
const DefaultCacheBytes = 128 << 20

// Memtable sizes. Pebble charges memtables to the block cache, and two state memtables would fill the default cache
// entirely. Open therefore enlarges the cache by two memtables per database, one active and one flushing.
//
// Pebble grows each new memtable until it reaches full size, and only then recycles memory. The log's memtables are
// small, to limit the page faults that this causes after startup.
const (
	stateMemTableBytes = 64 << 20
	logMemTableBytes   = 8 << 20
)

// logL0Tables is the log database's L0 compaction threshold; each flush counts twice. A compaction rewrites all entries
// retained for slow followers, on every node at once. With a high threshold, most entries are deleted before they are
// compacted.
const logL0Tables = 64

// stateL0Deepest is the number of L0 sublevels at which writes to the state database stall.
const stateL0Deepest = 24

// sublevelsPerCompaction is the number of L0 sublevels that justify another concurrent compaction. With pebble's
// default, writes would stall before a fourth began.
const sublevelsPerCompaction = 3

// stateBlockBytes is the sstable block size, about six patients. Pebble's default of 4 KiB holds only one or two, which
// compresses poorly and adds per-block overhead to compactions.
const stateBlockBytes = 16 << 10

// maxTableBytes is the largest size at which compactions aim. An interrupted copy sends a table again, and one that
// crosses the edge of a shard is rewritten.
const maxTableBytes = 64 << 20

// denseDeletions is the number of tombstones per block that triggers an early compaction. It is pebble's default,
// scaled to stateBlockBytes.
const denseDeletions = 100 * stateBlockBytes / (4 << 10)

// Options configures a [Store]. The zero value uses the local disk and the default cache size, and does not log.
type Options struct {
	// FS is the file system to use. If nil, the operating system's is used.
	FS FS
	// CacheBytes is the memory for reads: an eighth for records, and the rest for blocks of both databases. 0 means
	// DefaultCacheBytes. Two memtables of each database are added to it, and blocks may use what they leave free.
	// Cached sketches (see View.Sift) take up to three fifths as much again.
	CacheBytes int64
	// MemTableBytes is the size of one memtable of the state; 0 means 64 MiB. Writes stall when four are full.
	MemTableBytes int64
	// Cores is the number of the node's cores. A database that falls behind runs a compaction for every two of them.
	Cores int
	// If set, Pacing receives the time that the state's flushes and compactions take.
	Pacing *Pacing
	// Logger, if set, receives pebble's log messages.
	Logger *slog.Logger
	// Events holds callbacks for conditions that need an operator's attention.
	Events Events
	// ReadOnly opens an existing store without modifying it.
	ReadOnly bool
	// DiskUsage, if set, replaces FS as the source of disk usage.
	DiskUsage func(dir string) (DiskUsage, error)
	// WaitForSpace, if set, is called when a write fails because the disk is full, and should return when space may be
	// available. The write is then retried once, and other writes block until then. If it is nil, a full disk is an
	// error, which is fatal for a log.
	//
	// It may be called from any goroutine and must not write to the store, but may call DiskUsage. A failed sync is
	// never retried, because a second sync could succeed even though data was lost.
	WaitForSpace func()
	// UnsafeSkipLogSync acknowledges log writes before they are durable. It exists only to show that the crash tests
	// detect this bug.
	UnsafeSkipLogSync bool
}

func (o Options) memTableBytes() int64 { return cmp.Or(o.MemTableBytes, stateMemTableBytes) }

// Events holds optional callbacks. They run on pebble's goroutines, so they must return quickly and must not call the
// store.
type Events struct {
	// BackgroundError is called when a flush or compaction fails. The operation will be retried. The error wraps
	// ErrNoSpace if the disk is full.
	BackgroundError func(error)
	// Damaged is called when a read fails because a file is corrupt. The store should be closed soon afterwards.
	Damaged func(*DamageError)
	// Fatal is called when a database cannot continue, because a WAL write failed or its files are inconsistent. The
	// error wraps ErrNoSpace if the disk is full. The process panics when Fatal returns, so that no later write is
	// acknowledged.
	Fatal func(error)
}

// Store holds a node's data in two pebble databases, one for the state of its shards and one for their raft logs. It is
// safe for concurrent use.
type Store struct {
	fs          FS
	dir         string
	diskUsage   func(dir string) (DiskUsage, error)
	tables      tableOptions // for reading and writing state sstables directly
	logTables   tableOptions // for reading log sstables directly
	state, logs database
	logSync     *pebble.WriteOptions
	lock        *pebble.Lock // nil if read-only and the store does not exist
	lockFiles   []lockFile
	readOnly    bool
	views       sync.Pool
	readers     *readers
	reads       *readCache
	sketches    *sketchCache
	// headCacheBytes is the size that the head caches of the shards share.
	headCacheBytes int
	gaps           gaps
	stalls         *stalls
	recycling      *recyclingFS
	schedulers     []*scheduler
	directory      directory
	damaged        func(*DamageError) // Events.Damaged
	// session is a random number that distinguishes this opening of this store from all others.
	session uint64
	// halfInstalled is set once an installation has failed after writing its marker.
	halfInstalled atomic.Bool
	// snapshotting is held while a Pebble snapshot of a shard is opened or closed; see [Shard.beginInstallation].
	snapshotting condlock.Mutex
	// rewriteLock is held to lower or discard the RewriteProgress.
	rewriteLock channelLock

	// merging is write-locked while a shard is absorbed, and read-locked by operations that may write a frozen shard:
	// apply, import and drop. It is acquired before mu.
	merging sync.RWMutex

	mu      sync.Mutex
	shards  map[ShardID]*Shard
	byGroup map[uint32]*Log
}

// Open opens the store in dir, creating it if necessary. It returns [ErrInUse] if another process has the store open.
func Open(dir string, o Options) (_ *Store, err error) {
	if o.FS == nil {
		o.FS = OSFS()
	}
	if o.DiskUsage == nil {
		o.DiskUsage = statDisk(o.FS)
	}
	o.FS = enospcFS{o.FS}
	if o.WaitForSpace != nil {
		o.FS = withWaitForSpace(o.FS, o.WaitForSpace)
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = DefaultCacheBytes
	}
	o.FS = manifestMarkerFS{markerSyncFS{o.FS}}
	lock, err := lockStore(o.FS, dir, o.ReadOnly)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, unlock(lock))
		}
	}()
	if err := verifyClosed(o.FS, dir, o.ReadOnly); err != nil {
		return nil, err
	}
	cache := pebble.NewCache(o.CacheBytes - o.CacheBytes/8 + 2*(o.memTableBytes()+logMemTableBytes))
	defer cache.Unref() // the databases take their own references
	ofState, ofLogs, stalls := stateOptions(o, cache), logOptions(o, cache), &stalls{logger: o.Logger}
	stalls.watch(StateDir, ofState.EventListener)
	stalls.watch(LogDir, ofLogs.EventListener)
	paced := &pacedFS{FS: o.FS, pacing: o.Pacing}
	ofState.FS = paced
	ofState.Lock = lock
	recycling := &recyclingFS{FS: o.FS}
	ofLogs.FS = recycling
	state, err := openScheduled(filepath.Join(dir, StateDir), ofState)
	if err != nil {
		return nil, fmt.Errorf("storage: open state: %w", orDamage(StateDir, err))
	}
	logs, err := openScheduled(filepath.Join(dir, LogDir), ofLogs)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("storage: open log: %w", orDamage(LogDir, err)), state.Close())
	}
	s := &Store{
		fs: o.FS, dir: dir, diskUsage: o.DiskUsage,
		tables: withDefaults(stateOptions(o, nil)), logTables: withDefaults(logOptions(o, nil)),
		state: state, logs: logs, logSync: pebble.Sync, lock: lock, readOnly: o.ReadOnly, stalls: stalls,
		shards: make(map[ShardID]*Shard), byGroup: make(map[uint32]*Log), readers: &readers{none: make(chan struct{})},
		reads:    &readCache{seed: maphash.MakeSeed(), stripeBytes: int(o.CacheBytes / 8 / readStripes)},
		sketches: newSketchCache(int(o.CacheBytes * 3 / 5)), recycling: recycling,
		schedulers: []*scheduler{schedulerOf(ofState), schedulerOf(ofLogs)},
		damaged:    o.Events.Damaged, session: rand.Uint64(), rewriteLock: newChannelLock(),
	}
	s.headCacheBytes = int(min(o.CacheBytes/8, maxHeadCacheBytes))
	s.directory.lock = newChannelLock()
	paced.state.Store(state)
	s.views.New = func() any { return new(View) }
	if o.UnsafeSkipLogSync {
		s.logSync = pebble.NoSync
	}
	if s.lockFiles, err = lockFiles(o.FS, dir); err == nil {
		err = orDamage(StateDir, s.recover())
	}
	if err != nil {
		return nil, errors.Join(err, state.Close(), logs.Close())
	}
	return s, nil
}

// stateOptions returns the options for the state database. It has no WAL, because the raft log serves that purpose.
// Keeping it separate means that log syncs do not force state to disk, which saves about 40% of the bytes written.
func stateOptions(o Options, cache *pebble.Cache) *pebble.Options {
	p := commonOptions(o, cache)
	p.Comparer = newComparer()
	p.DisableWAL = true
	p.MaxOpenFiles = openTables()
	p.MemTableSize = uint64(o.memTableBytes())
	p.Experimental.SpanPolicyFunc = valuesInPlace
	p.Experimental.L0CompactionConcurrency = sublevelsPerCompaction
	p.Experimental.NumDeletionsThreshold = denseDeletions
	p.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionBalanced })
	for i := range p.Levels {
		p.Levels[i].BlockSize = stateBlockBytes
		p.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		p.TargetFileSizes[i] = min(int64(2<<20)<<i, maxTableBytes) // below the limit, these are pebble's defaults
	}
	schedule(p)
	return p
}

// valuesInPlace disables pebble's value blocks, so that older versions are stored with their keys. Each 4 KB value
// block occupies a 32 KB buffer until its table is finished, so flushing 64 MiB of history would need half a gigabyte
// and sharply reduce write throughput.
func valuesInPlace([]byte) (pebble.SpanPolicy, []byte, error) {
	return pebble.SpanPolicy{DisableValueSeparationBySuffix: true}, nil, nil
}

// logOptions returns the options for the log database. Entries are written once, read soon or never, and deleted by
// range, so strong compression and Bloom filters would be wasted.
func logOptions(o Options, cache *pebble.Cache) *pebble.Options {
	p := commonOptions(o, cache)
	p.MemTableSize = logMemTableBytes
	p.L0CompactionThreshold, p.L0StopWritesThreshold = logL0Tables, 3*logL0Tables
	p.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionFastest })
	schedule(p)
	return p
}

func commonOptions(o Options, cache *pebble.Cache) *pebble.Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	log := databaseLogger{logger: o.Logger, fatal: o.Events.Fatal, errors: &errorLimiter{}}
	p := &pebble.Options{
		FS: o.FS, Cache: cache, ReadOnly: o.ReadOnly,
		FormatMajorVersion:          formats[0].of, // UpgradeFormat raises it
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       4,
		L0StopWritesThreshold:       stateL0Deepest,
		CompactionConcurrencyRange:  func() (lower, upper int) { return 1, max(1, o.Cores/2) },
		Logger:                      log,
		EventListener:               newEventListener(o.Events, log),
	}
	return p
}

// recover checks the layout version and completes operations that a crash interrupted.
func (s *Store) recover() error {
	key := []byte{spaceMeta}
	have, closer, err := s.state.Get(key)
	switch {
	case err == nil && string(have) != layout:
		err = fmt.Errorf("%w: layout %q, this build knows %q", ErrFormat, have, layout)
		return errors.Join(err, closer.Close())
	case err == nil:
		err = closer.Close()
	case !errors.Is(err, pebble.ErrNotFound):
	case s.readOnly:
		err = nil // never flushed, so all data is in the log
	default:
		err = s.state.Set(key, []byte(layout), pebble.NoSync)
	}
	if err != nil {
		return fmt.Errorf("storage: %w", err)
	}
	if err := s.openDirectory(); err != nil {
		return err
	}
	if err := s.finishInstallations(); err != nil {
		return err
	}
	if s.readOnly {
		return nil
	}
	groups, err := groupsIn(s.logs)
	if err != nil {
		return err
	}
	for _, group := range groups {
		log := &Log{db: s.logs, group: group, sync: s.logSync}
		dropped, err := log.get(log.key(logDropped))
		if err == nil && dropped != nil {
			err = s.dropState(log, ShardID(group))
		}
		if err != nil {
			return fmt.Errorf("storage: drop shard %d: %w", group, err)
		}
	}
	if err := s.openReshapedShards(); err != nil {
		return err
	}
	return s.sweepImports()
}

// Close waits for open views, flushes, and closes the store. No other operation may be in progress. Later attempts to
// open a view fail with [ErrClosed].
func (s *Store) Close() error {
	s.readers.close()
	flushed := s.CheckDirs() // a flush into a missing directory would retry forever
	if flushed == nil && !s.readOnly {
		flushed = s.Flush()
	}
	err := errors.Join(flushed, s.state.Close(), s.logs.Close())
	if err == nil && !s.readOnly {
		err = writeSums(s.fs, s.dir)
	}
	return errors.Join(err, unlock(s.lock))
}

// Flush makes all entries applied before the call durable.
func (s *Store) Flush() error {
	if err := s.state.Flush(); err != nil {
		return fmt.Errorf("storage: flush: %w", err)
	}
	return nil
}

// StartFlush is like Flush, but does not wait.
func (s *Store) StartFlush() error {
	if _, err := s.state.AsyncFlush(); err != nil {
		return fmt.Errorf("storage: flush: %w", err)
	}
	return nil
}

// RollLogs flushes both databases, so that later writes go to new files.
func (s *Store) RollLogs() error {
	if err := errors.Join(s.state.Flush(), s.logs.Flush()); err != nil {
		return fmt.Errorf("storage: flush: %w", err)
	}
	return nil
}

// Shard opens or creates the shard with the slots from low to high inclusive. Repeated calls return the same value. It
// returns [ErrShardRange] if the shard exists with different slots or overlaps another open shard.
func (s *Store) Shard(id ShardID, low, high record.Slot) (*Shard, error) {
	shard, err := s.Replica(id, Bounds{Low: low, High: high})
	if err == nil && (shard.Bounds().Low != low || shard.Bounds().High != high) {
		return nil, fmt.Errorf("%w: shard %d was split or merged", ErrShardRange, id)
	}
	return shard, err
}

// Replica is like Shard but allows for splits and merges. The stored bounds may be older or newer than known, and take
// precedence. A new shard gets its slots and generation from known.
func (s *Store) Replica(id ShardID, known Bounds) (*Shard, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known.Low > known.High || known.High > record.ControlSlot {
		return nil, fmt.Errorf("%w: %d to %d", ErrShardRange, known.Low, known.High)
	}
	kept, found, err := s.readShardMeta(id)
	if err != nil {
		return nil, err
	}
	open := s.shards[id]
	if open != nil {
		kept.Bounds = *open.Bounds()
	} else if !found {
		kept.Bounds = Bounds{Low: known.Low, High: known.High, Generation: known.Generation}
	}
	if !kept.follows(&known) && !known.follows(&kept.Bounds) {
		return nil, fmt.Errorf("%w: shard %d has %d to %d", ErrShardRange, id, kept.Low, kept.High)
	}
	if open != nil {
		return open, nil
	}
	if err := s.checkSlotsFree(id, kept.Low, kept.High); err != nil {
		return nil, err
	}
	return s.add(id, kept), nil
}

// Has reports whether a shard is open. A shard created by a split is open until it is dropped.
func (s *Store) Has(id ShardID) bool { return s.LookupShard(id) != nil }

// LookupShard returns the shard if it is open, and nil otherwise.
func (s *Store) LookupShard(id ShardID) *Shard {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shards[id]
}

// ShardIDs returns the IDs of the open shards in unspecified order.
func (s *Store) ShardIDs() []ShardID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.shards))
}

// CheckSlotsFree returns [ErrShardRange] if an open shard other than id owns any of the slots. A shard grows only by
// absorbing another open shard, so a nil result remains valid until a shard is opened or imported.
func (s *Store) CheckSlotsFree(id ShardID, low, high record.Slot) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checkSlotsFree(id, low, high)
}

func (s *Store) checkSlotsFree(id ShardID, low, high record.Slot) error {
	for _, other := range s.shards {
		if has := other.Bounds(); other.id != id && low <= has.High && has.Low <= high {
			return fmt.Errorf("%w: shard %d with %d to %d, shard %d has %d to %d", ErrShardRange, id, low, high, other.id, has.Low, has.High)
		}
	}
	return nil
}

// add registers an open shard. The caller must hold s.mu.
func (s *Store) add(id ShardID, kept shardMeta) *Shard {
	shard := &Shard{store: s, db: s.state, id: id, applying: newChannelLock()}
	s.reads.markAllWritten(shard, kept.index)
	shard.publish(kept)
	s.shards[id] = shard
	return shard
}

// Log returns the log of a group. The same log is returned every time.
func (s *Store) Log(group uint32) *Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	log, ok := s.byGroup[group]
	if !ok {
		log = &Log{db: s.logs, group: group, sync: s.logSync}
		s.byGroup[group] = log
	}
	return log
}
