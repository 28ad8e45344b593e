package storage

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"vertebra/storage/record"
)

// layout is what the store's meta key holds. A build refuses any other.
const layout = "1"

// DefaultCacheBytes are the caches of a store whose Options name no size.
const DefaultCacheBytes = 128 << 20

// The memtables of the two databases. Pebble takes them out of the block cache: with
// 128 MiB for both, two memtables of state left no room for a single block, and every
// read read a file. So the usual number of them, one that fills and one that is
// flushed, is added to what is asked for.
//
// Pebble makes memtables larger from one to the next and uses the last size again and again.
// Until then each is new memory, page by page: with 32 MiB for logs a node paid for that in its
// first million writes, 8 % of their cost.
const (
	stateMemTableBytes = 64 << 20
	logMemTableBytes   = 8 << 20
)

// logL0Tables is how deep small tables of logs lie before they are merged, two for each table of a
// flush. What is merged is written again with all that is left for slow followers, on every node at
// the same moment; most entries of as many tables are deleted before that.
const logL0Tables = 64

// stateL0Deepest is how deep flushed tables of the state lie before writes are held back.
const stateL0Deepest = 24

// stateBlockBytes is how much of the state is compressed, read and cached in one piece: half a
// dozen people. In pebble's 4 KiB there are one or two, who share hardly anything that could be
// left out, and compactions are busy with handing blocks on.
const stateBlockBytes = 16 << 10

// denseDeletions is how many deletions in a block have its table compacted early: as many for each
// byte as pebble has with its own blocks.
const denseDeletions = 100 * stateBlockBytes / (4 << 10)

// Options say how to open a store. The zero value is a store on the disk of the
// machine with the default cache and no logging.
type Options struct {
	// FS is where the store lives; nil is the machine's file system.
	FS FS
	// CacheBytes is the memory for reads: an eighth for records, and the rest for blocks of both databases. 0 means
	// DefaultCacheBytes. Two memtables of each database are added to it, and blocks may use what they leave free.
	CacheBytes int64
	// MemTableBytes is the size of one memtable of the state; 0 means 64 MiB. Writes stall when four are full.
	MemTableBytes int64
	// If set, Pacing receives the time that the state's flushes and compactions take.
	Pacing *Pacing
	// Logger gets what the databases have to say; nil is silence.
	Logger *slog.Logger
	// Events are told about what an operator should know of.
	Events Events
	// ReadOnly opens what is there and changes nothing.
	ReadOnly bool
	// DiskUsage says how full the disk of a folder is; nil asks FS.
	DiskUsage func(dir string) (DiskUsage, error)
	// AwaitRoom is called when a write found the disk full, and returns when there may be
	// room. The write is then tried again, once; others wait meanwhile. Nil: a full disk is
	// an error, and fatal to a log. It is called from any goroutine and must not write to the
	// store; it may call DiskUsage. What a sync says is never tried again: a
	// second one would be answered well without what the first has lost.
	AwaitRoom func()
	// UnsafeSkipLogSync acknowledges appends to a log before they are on disk. Only a
	// crash test sets it, to show that it would find a log that does so.
	UnsafeSkipLogSync bool
}

func (o Options) memTableBytes() int64 { return cmp.Or(o.MemTableBytes, stateMemTableBytes) }

// Events is a struct of optional functions. They are called by the database's
// own goroutines: they must return soon and must not call the store.
type Events struct {
	// BackgroundError: a flush or compaction failed; it will be tried again. ErrNoSpace
	// when the disk is full.
	BackgroundError func(error)
	// Damaged: a file is not what was written. What was to be read of it was not; the store
	// is to be closed soon.
	Damaged func(*DamageError)
	// Fatal: the database cannot go on, because a write to its log failed or what is on
	// disk contradicts itself. ErrNoSpace when that was for a full disk. The process panics when Fatal returns: nothing that was
	// written after can be acknowledged.
	Fatal func(error)
}

// Store is what one node has on disk: the state of its shards in one database,
// the logs of their groups in another. It is safe for concurrent use.
type Store struct {
	fs          FS
	dir         string
	diskUsage   func(dir string) (DiskUsage, error)
	tables      *pebble.Options // how tables of the state are written outside of it
	logTables   *pebble.Options // how those of the logs are read
	state, logs *pebble.DB
	logSync     *pebble.WriteOptions
	lock        *pebble.Lock // nil for one that is only read and was never made
	lockFiles   []lockFile
	readOnly    bool
	views       sync.Pool
	readers     *readers
	reads       *readCache
	gaps        gaps
	stalls      *stalls

	// merging is held to absorb a shard, and shared by all that may write a frozen one: its apply, an import, a drop.
	// It is taken before mu.
	merging sync.RWMutex

	mu      sync.Mutex
	shards  map[ShardID]*Shard
	byGroup map[uint32]*Log
}

// Open opens the store in dir, making it when there is none. One process at a
// time can have a store open: to others it is ErrInUse.
func Open(dir string, o Options) (_ *Store, err error) {
	if o.FS == nil {
		o.FS = MachineFS()
	}
	if o.DiskUsage == nil {
		o.DiskUsage = statDisk(o.FS)
	}
	o.FS = namesFull{o.FS}
	if o.AwaitRoom != nil {
		o.FS = awaitRoom(o.FS, o.AwaitRoom)
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = DefaultCacheBytes
	}
	o.FS = noting{ordered{o.FS}}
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
	defer cache.Unref() // the databases hold it from here on
	ofState, ofLogs, stalls := stateOptions(o, cache), logOptions(o, cache), &stalls{logger: o.Logger}
	stalls.watch(StateFolder, ofState.EventListener)
	stalls.watch(LogFolder, ofLogs.EventListener)
	paced := &pacedFS{FS: o.FS, pacing: o.Pacing}
	ofState.FS = paced
	ofState.Lock = lock
	state, err := pebble.Open(filepath.Join(dir, StateFolder), ofState)
	if err != nil {
		return nil, fmt.Errorf("storage: open state: %w", orDamage(StateFolder, err))
	}
	logs, err := pebble.Open(filepath.Join(dir, LogFolder), ofLogs)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("storage: open log: %w", orDamage(LogFolder, err)), state.Close())
	}
	s := &Store{
		fs: o.FS, dir: dir, diskUsage: o.DiskUsage, tables: stateOptions(o, nil), logTables: logOptions(o, nil),
		state: state, logs: logs, logSync: pebble.Sync, lock: lock, readOnly: o.ReadOnly, stalls: stalls,
		shards: make(map[ShardID]*Shard), byGroup: make(map[uint32]*Log), readers: &readers{none: make(chan struct{})},
		reads: &readCache{seed: maphash.MakeSeed(), most: int(o.CacheBytes / 8 / readStripes)},
	}
	paced.state.Store(state)
	s.tables.EnsureDefaults()
	s.logTables.EnsureDefaults()
	s.views.New = func() any { return new(View) }
	if o.UnsafeSkipLogSync {
		s.logSync = pebble.NoSync
	}
	if s.lockFiles, err = lockFiles(o.FS, dir); err == nil {
		err = orDamage(StateFolder, s.recover())
	}
	if err != nil {
		return nil, errors.Join(err, state.Close(), logs.Close())
	}
	return s, nil
}

// stateOptions: no write-ahead log, since the raft log is that. Two databases cost
// 40 % fewer bytes written than one: state is not forced to disk by syncs of logs.
func stateOptions(o Options, cache *pebble.Cache) *pebble.Options {
	p := commonOptions(o, cache)
	p.Comparer = newComparer()
	p.DisableWAL = true
	p.MemTableSize = uint64(o.memTableBytes())
	p.Experimental.SpanPolicyFunc = valuesInPlace
	p.Experimental.NumDeletionsThreshold = denseDeletions
	p.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionBalanced })
	for i := range p.Levels {
		p.Levels[i].BlockSize = stateBlockBytes
		p.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	schedule(p)
	return p
}

// valuesInPlace has the values of older versions stay beside their keys. Pebble would put
// them into blocks of their own, each of 4 KB held in a buffer of 32 KB until its table is
// finished: a flush of 64 MiB of history took half a gigabyte, and writes that overwrite
// the same people fell to a third while it was compacted.
func valuesInPlace([]byte) (pebble.SpanPolicy, []byte, error) {
	return pebble.SpanPolicy{DisableValueSeparationBySuffix: true}, nil, nil
}

// logOptions: entries are written once, read soon or never, and deleted by range:
// compressing them well, or filters over them, is work for nobody.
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
	log := databaseLogger{logger: o.Logger, fatal: o.Events.Fatal, errors: &errorPace{}}
	p := &pebble.Options{
		FS: o.FS, Cache: cache, ReadOnly: o.ReadOnly,
		FormatMajorVersion:          formats[0].of, // AllKnow raises it
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       4,
		L0StopWritesThreshold:       stateL0Deepest,
		Logger:                      log,
		EventListener:               newEventListener(o.Events, log),
	}
	return p
}

// recover checks the layout and finishes what a crash left half done.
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
		err = nil // nothing was ever flushed: the log alone says what there is
	default:
		err = s.state.Set(key, []byte(layout), pebble.NoSync)
	}
	if err != nil {
		return fmt.Errorf("storage: %w", err)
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
	if err := s.openBorn(); err != nil {
		return err
	}
	return s.sweepImports()
}

// Close waits for open views, makes everything durable and closes the store. Nothing else of
// it may be in use. A view that is asked for later is refused with ErrClosed.
func (s *Store) Close() error {
	s.readers.close()
	flushed := s.InPlace() // or the flush would be tried for ever
	if flushed == nil && !s.readOnly {
		flushed = s.Flush()
	}
	err := errors.Join(flushed, s.state.Close(), s.logs.Close())
	if err == nil && !s.readOnly {
		err = writeSums(s.fs, s.dir)
	}
	return errors.Join(err, unlock(s.lock))
}

// Flush returns when everything that was applied before the call is durable.
func (s *Store) Flush() error {
	if err := s.state.Flush(); err != nil {
		return fmt.Errorf("storage: flush: %w", err)
	}
	return nil
}

// RollLogs has both databases begin other files for what they write next.
func (s *Store) RollLogs() error {
	if err := errors.Join(s.state.Flush(), s.logs.Flush()); err != nil {
		return fmt.Errorf("storage: flush: %w", err)
	}
	return nil
}

// Shard returns the shard with the slots low to high, both included, making it
// when it is new. ErrShardRange when it was made with other slots, or when one of
// them is another open shard's. The same shard is returned every time.
func (s *Store) Shard(id ShardID, low, high record.Slot) (*Shard, error) {
	shard, err := s.Replica(id, Bounds{Low: low, High: high})
	if err == nil && (shard.Bounds().Low != low || shard.Bounds().High != high) {
		return nil, fmt.Errorf("%w: shard %d was split or merged", ErrShardRange, id)
	}
	return shard, err
}

// Replica is Shard for one that splits and merges may have changed: the state on disk may be before or behind those that the caller
// knows of, and keeps its own bounds. A shard that is new has the slots and the generation that are given.
func (s *Store) Replica(id ShardID, known Bounds) (*Shard, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known.Low > known.High || known.High > record.ControlSlot {
		return nil, fmt.Errorf("%w: %d to %d", ErrShardRange, known.Low, known.High)
	}
	kept, found, err := s.keptOf(id)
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
	if err := s.unclaimed(id, kept.Low, kept.High); err != nil {
		return nil, err
	}
	return s.add(id, kept), nil
}

// Has reports whether a shard is open. One that a split makes is, and stays so until it is dropped.
func (s *Store) Has(id ShardID) bool { return s.Opened(id) != nil }

// Opened returns a shard that is open; nil for any other.
func (s *Store) Opened(id ShardID) *Shard {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shards[id]
}

// OpenedIDs lists the shards that are open, in no order.
func (s *Store) OpenedIDs() []ShardID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.shards))
}

// Unclaimed returns ErrShardRange when an open shard other than the given one has any of the slots. A shard gets wider only by slots of
// another open one, so nil holds until a shard is opened or imported.
func (s *Store) Unclaimed(id ShardID, low, high record.Slot) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unclaimed(id, low, high)
}

func (s *Store) unclaimed(id ShardID, low, high record.Slot) error {
	for _, other := range s.shards {
		if has := other.Bounds(); other.id != id && low <= has.High && has.Low <= high {
			return fmt.Errorf("%w: shard %d with %d to %d, shard %d has %d to %d", ErrShardRange, id, low, high, other.id, has.Low, has.High)
		}
	}
	return nil
}

// add opens a shard. The caller has s.mu.
func (s *Store) add(id ShardID, kept bookkeeping) *Shard {
	shard := &Shard{store: s, db: s.state, id: id}
	s.reads.began(shard, kept.index)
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
