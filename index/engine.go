package index

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/blevesearch/bleve/v2/index/scorch"
	bleve "github.com/blevesearch/bleve_index_api"
	"github.com/cespare/xxhash/v2"
)

// The errors of an Engine.
var (
	// ErrClosed: the engine is closed.
	ErrClosed = errors.New("index: closed")
	// ErrFailed: the engine's background work has stopped. It takes and finds nothing until the node is started again. Nothing
	// is lost: positions on disk say from where to feed it.
	ErrFailed = errors.New("index: failed")
	// ErrUnknownProfile: an update names a profile that the engine was not opened with.
	ErrUnknownProfile = errors.New("index: unknown profile")
	// ErrOutdated: the folder is of a build that laid documents out otherwise. Remove it.
	ErrOutdated = errors.New("index: the folder has an earlier format")
)

// Options configure an Engine. Zero values mean the defaults, which are those that
// DESIGN.md gives the measurements for.
type Options struct {
	// Dir is the engine's folder, made when it is not there. It can always be removed: the
	// positions start at 0 then and the caller feeds everything again.
	Dir string
	// Profiles are all kinds of documents that will be appended.
	Profiles []*Profile
	// BatchDocuments starts a batch at once when so many updates wait; 10,000.
	BatchDocuments int
	// BatchInterval is how long an update waits for its batch at most; 2 s. A few wait longer (fewIntervals).
	BatchInterval time.Duration
	// WipeDocuments bounds how many documents one batch of a wipe removes; 10,000.
	WipeDocuments int
	// MaxSegmentsPerTier is bleve's; 5.
	MaxSegmentsPerTier int
	// MaxSegmentDocuments bounds the documents of a merged segment, and with it the
	// longest merge; 250,000.
	MaxSegmentDocuments int
	// Sealer encrypts the files; nil leaves them as they are.
	Sealer Sealer
	// Logger gets failures and slow work; nil discards.
	Logger *slog.Logger
	// Pace, when it is not nil, is called before so many bytes of the files are read, which Open
	// holds against their checksums. Its error ends Open.
	Pace func(bytes int) error
	// If set, Spend receives the duration of each piece of indexing and merging, and may sleep to slow that work down.
	// It is called from several goroutines.
	Spend func(worked time.Duration)
	// OnPersisted is told that everything of a shard up to a log index is on disk, so that
	// the caller's own durable queue may drop it. Called from one goroutine of the engine's,
	// never from a caller's; it may take its time but must not call the engine.
	OnPersisted func(shard uint16, index uint64)
	// OnBroken is told once that the files cannot be read, or that bleve's background work has
	// ended: the folder is to be removed, and the engine opened anew. It must return soon.
	OnBroken func(error)
}

func (o Options) withDefaults() Options {
	orElse := func(n *int, usual int) {
		if *n <= 0 {
			*n = usual
		}
	}
	orElse(&o.BatchDocuments, 10_000)
	orElse(&o.WipeDocuments, 10_000)
	orElse(&o.MaxSegmentsPerTier, 5)
	orElse(&o.MaxSegmentDocuments, 250_000)
	if o.BatchInterval <= 0 {
		o.BatchInterval = 2 * time.Second
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Spend == nil {
		o.Spend = func(time.Duration) {}
	}
	if o.OnPersisted == nil {
		o.OnPersisted = func(uint16, uint64) {}
	}
	if o.OnBroken == nil {
		o.OnBroken = func(error) {}
	}
	return o
}

// Engine is a node's search index: bleve, and the queue of what is on its way there. It knows documents by their slot and not
// by their shard, so splits and merges of shards leave them alone. Its methods are safe for concurrent use. See DESIGN.md for what
// a search sees.
type Engine struct {
	options  Options
	log      *slog.Logger
	profiles map[uint8]*Profile
	index    bleve.Index
	analysis *bleve.AnalysisQueue
	counts   counts
	name     string

	mu sync.Mutex
	// done is the last step that bleve has, and tail the last of all.
	done, tail *step
	queued     int               // updates behind done
	urgent     int               // wipes and flushes behind done
	positions  map[uint16]uint64 // by shard, as of done
	closed     bool

	failure atomic.Pointer[error]
	tell    sync.Once     // that it is broken
	kick    chan struct{} // there may be work
	stop    chan struct{}
	over    chan struct{}
}

// Open opens the engine in options.Dir, holds its files against their checksums and starts
// its background work. The caller then appends, for each shard, everything above Indexed.
func Open(options Options) (*Engine, error) {
	e := &Engine{
		options:   options.withDefaults(),
		profiles:  map[uint8]*Profile{},
		positions: map[uint16]uint64{},
		kick:      make(chan struct{}, 1),
		stop:      make(chan struct{}),
		over:      make(chan struct{}),
	}
	e.log, e.done = e.options.Logger, &step{}
	e.tail = e.done
	for _, p := range options.Profiles {
		if e.profiles[p.Number] != nil {
			return nil, fmt.Errorf("index: two profiles have the number %d", p.Number)
		}
		e.profiles[p.Number] = p
	}
	if err := takeSum(e.options.Dir); err != nil {
		return nil, err
	}
	if err := e.openBleve(); err != nil {
		return nil, err
	}
	go e.run()
	return e, nil
}

// openBleve opens bleve's index without its mapping layer, which this package
// does the work of.
func (e *Engine) openBleve() error {
	e.analysis = bleve.NewAnalysisQueue(1)
	e.registerFolder()
	// The name is in the registries only while the index is made. The callbacks are for what bleve's
	// background loops do, and for their errors, which bleve reports nowhere else.
	const name = "vertebra"
	config := map[string]any{
		"asyncErrorCallbackName": name,
		"eventCallbackName":      name,
		"path":                   e.options.Dir,
		"unsafe_batch":           true, // what a crash loses is appended again: see Indexed
		"bolt_timeout":           "5s",
		"scorchMergePlanOptions": map[string]any{
			"MaxSegmentsPerTier":   e.options.MaxSegmentsPerTier,
			"SegmentsPerMergeTask": e.options.MaxSegmentsPerTier,
			"MaxSegmentSize":       e.options.MaxSegmentDocuments,
			"MaxSegmentFileSize":   4 << 30,
			"TierGrowth":           10.0,
			"FloorSegmentSize":     min(e.options.BatchDocuments, 2_000),
			"ReclaimDeletesWeight": 2.0,
		},
	}
	registration.Lock()
	if bleve.WriterHook == nil { // never again: engines that are open call them
		bleve.WriterHook, bleve.ReaderHook = sealFile, openFile
	}
	scorch.RegistryAsyncErrorCallbacks[name] = func(err error, _ string) { e.fail(err) }
	scorch.RegistryEventCallbacks[name] = guardLoop
	index, err := scorch.NewScorch(scorch.Name, config, e.analysis)
	delete(scorch.RegistryAsyncErrorCallbacks, name)
	delete(scorch.RegistryEventCallbacks, name)
	registration.Unlock()
	if err == nil {
		e.index = index
		err = guarded(e.openSound)
	}
	if err != nil {
		e.analysis.Close()
		e.unregisterFolder()
		return fmt.Errorf("index: open: %w", err)
	}
	return nil
}

// openSound verifies the files before bleve's background loops start, and reads the engine's name and the shards'
// positions. It returns ErrOutdated if the index has another layout or other profile formats.
func (e *Engine) openSound() (err error) {
	if err := e.scorch().OpenMeta(); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, e.index.Close())
		}
	}()
	reader, err := e.index.Reader()
	if err != nil {
		return err
	}
	internal := reader.(*scorch.IndexSnapshot).Internal()
	if err := reader.Close(); err != nil {
		return err
	}
	for key, value := range internal {
		switch {
		case key == nameKey:
			e.name = string(value)
		case key == formatsKey, len(key) != 3: // checked below, or bleve's own
		case key[0] != positionPrefix:
			return ErrOutdated
		case len(value) == 8:
			e.positions[uint16(key[1])<<8|uint16(key[2])] = binary.BigEndian.Uint64(value)
		}
	}
	formats := encodeFormats(e.profiles)
	if e.name != "" && !bytes.Equal(internal[formatsKey], formats) {
		return ErrOutdated
	}
	var pace func(context.Context, int) error
	if e.options.Pace != nil {
		pace = func(_ context.Context, bytes int) error { return e.options.Pace(bytes) }
	}
	if err := e.Verify(context.Background(), pace); err != nil {
		return err
	}
	if err := e.index.Open(); err != nil || e.name != "" {
		return err
	}
	e.name = rand.Text()
	first := bleve.NewBatch()
	first.SetInternal([]byte(nameKey), []byte(e.name))
	if formats != nil {
		first.SetInternal([]byte(formatsKey), formats)
	}
	return e.index.Batch(first)
}

// Name tells this index from every other that its folder had before, so that a caller knows whether what it has fed is here.
func (e *Engine) Name() string { return e.name }

// registration guards bleve's registry of callbacks, which is a bare map read
// when an index is made.
var registration sync.Mutex

// failurePause is how long a loop of bleve's rests after an error.
const failurePause = time.Second

// fail is told of errors in bleve's background loops, by the loops. A panic, and a file that is
// damaged, end the loop, so that nothing would ever be on disk again. Other errors are tried again there at once: on a full
// disk that were thousands a second, each with a line in the log.
func (e *Engine) fail(err error) {
	e.counts.failures.Add(1)
	e.log.Error("search index background work", "error", err)
	if errors.Is(err, scorch.ErrAsyncPanic) || errors.Is(err, ErrDamaged) {
		e.failure.CompareAndSwap(nil, &err)
		e.broken(err)
		return
	}
	select {
	case <-time.After(failurePause):
	case <-e.stop:
	}
}

// usable returns ErrClosed or ErrFailed when the engine is; e.mu is held.
func (e *Engine) usable() error {
	if err := e.failure.Load(); err != nil {
		return fmt.Errorf("%w: %w", ErrFailed, *err)
	}
	if e.closed {
		return ErrClosed
	}
	return nil
}

// wake tells the loop that there may be work.
func (e *Engine) wake() {
	select {
	case e.kick <- struct{}{}:
	default:
	}
}

// Close stops the background work. What is not on disk is appended again after the
// next Open; nothing waits for it here. Searches must have ended.
func (e *Engine) Close() error {
	e.mu.Lock()
	if e.closed {
		e.mu.Unlock()
		return nil
	}
	e.closed = true
	e.mu.Unlock()
	close(e.stop)
	var late <-chan time.Time
	if e.failure.Load() != nil { // bleve's own loops have ended, and may never take the batch that is on its way
		late = time.After(failurePause)
	}
	select {
	case <-e.over:
	case <-late:
	}
	err := e.index.Close()
	e.analysis.Close()
	e.unregisterFolder()
	if err != nil {
		return err
	}
	// The sum says that the engine was closed in order.
	content, err := os.ReadFile(filepath.Join(e.options.Dir, rootFile))
	if err != nil {
		return fmt.Errorf("index: close: %w", err)
	}
	sum := fmt.Appendf(nil, "%016x", xxhash.Sum64(content))
	if err := os.WriteFile(filepath.Join(e.options.Dir, rootSum), sum, 0o600); err != nil {
		return fmt.Errorf("index: close: %w", err)
	}
	return nil
}

func (e *Engine) scorch() *scorch.Scorch { return e.index.(*scorch.Scorch) }
