package engine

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
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/blevesearch/bleve/v2/index/scorch"
	bleve "github.com/blevesearch/bleve_index_api"
	"github.com/cespare/xxhash/v2"

	"vertebra/index"
)

// Options configures an [Engine]. Zero values select the defaults.
type Options struct {
	// Dir is the index directory, which is created if necessary. It is safe to remove while the engine is closed:
	// positions restart at 0 and the caller reindexes everything.
	Dir string
	// Profiles lists every kind of document that will be appended.
	Profiles []*index.Profile
	// BatchDocuments is the number of queued updates that triggers a batch. The default is 10,000.
	BatchDocuments int
	// Builders is the number of segments that a rebuild may build at once. The default is 1.
	Builders int
	// BatchInterval is how long an update waits for a batch. The default is 2s. A short queue waits longer; see
	// fewIntervals.
	BatchInterval time.Duration
	// WipeDocuments limits the documents that a wipe removes per batch. The default is 10,000.
	WipeDocuments int
	// MaxSegmentsPerTier is passed to bleve's merge planner. The default is 5.
	MaxSegmentsPerTier int
	// MaxSegmentDocuments limits the size of a merged segment, and so the duration of a merge. The default is 250,000.
	MaxSegmentDocuments int
	// Sealer, if set, encrypts the index files.
	Sealer Sealer
	// Logger, if set, receives reports of failures.
	Logger *slog.Logger
	// Pace, if set, is called before each read while Open verifies checksums. An error from it aborts Open.
	Pace func(bytes int) error
	// If set, Spend receives the duration of each piece of indexing and merging, and may sleep to slow that work down.
	// It is called from several goroutines.
	Spend func(worked time.Duration)
	// OnPersisted is called when a shard's updates through index are durable, so that the caller can drop them from its
	// own queue. It runs on a single background goroutine. It may block, but must not call the engine.
	OnPersisted func(shard uint16, index uint64)
	// OnBroken is called once if the files become unreadable or bleve's background work stops. The caller should remove
	// the directory and reopen the engine. It must return quickly.
	OnBroken func(error)

	// rootGuard is set by Open for an encrypted index that already exists.
	rootGuard *rootGuard
}

func (o Options) withDefaults() Options {
	orElse := func(n *int, usual int) {
		if *n <= 0 {
			*n = usual
		}
	}
	orElse(&o.BatchDocuments, 10_000)
	orElse(&o.Builders, 1)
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

// Engine is a node's search index: a bleve index plus a queue of pending updates. Documents are keyed by slot rather
// than by shard, so splits and merges do not affect them. It is safe for concurrent use. index/DESIGN.md describes
// the consistency of searches.
type Engine struct {
	options  Options
	log      *slog.Logger
	profiles map[uint8]*index.Profile
	bleve    bleve.Index
	analysis *bleve.AnalysisQueue
	counts   counts
	name     string
	// wiped has the last ID that the current wipe has listed in each segment. Only the indexing loop uses it.
	wiped map[uint64]string

	mu sync.Mutex
	// done is the last step that bleve has indexed, and tail is the last step queued.
	done, tail *step
	queued     int               // updates after done
	urgent     int               // wipes and flushes after done
	positions  map[uint16]uint64 // by shard, as of done
	closed     bool

	failure    atomic.Pointer[error]
	brokenOnce sync.Once     // guards the call to OnBroken
	kick       chan struct{} // there may be work
	stop       chan struct{}
	stopped    chan struct{}
}

// Open opens the index in options.Dir, verifies its checksums and starts background indexing. The caller must then
// append each shard's changes above [Engine.Indexed].
func Open(options Options) (*Engine, error) {
	e := &Engine{
		options:   options.withDefaults(),
		profiles:  map[uint8]*index.Profile{},
		positions: map[uint16]uint64{},
		kick:      make(chan struct{}, 1),
		stop:      make(chan struct{}),
		stopped:   make(chan struct{}),
	}
	e.log, e.done = e.options.Logger, &step{}
	e.tail = e.done
	for _, p := range options.Profiles {
		if e.profiles[p.Number] != nil {
			return nil, fmt.Errorf("index: two profiles have the number %d", p.Number)
		}
		e.profiles[p.Number] = p
	}
	if err := verifyRootSum(e.options.Dir); err != nil {
		return nil, err
	}
	if err := e.openBleve(); err != nil {
		return nil, err
	}
	go e.run()
	return e, nil
}

// openBleve opens a scorch index directly, without bleve's mapping layer.
func (e *Engine) openBleve() error {
	e.analysis = bleve.NewAnalysisQueue(e.options.Builders)
	e.registerFolder()
	// The callbacks are registered under this name only while the index is constructed. They are the only way to
	// observe bleve's background loops and their errors.
	const name = "vertebra"
	config := map[string]any{
		"asyncErrorCallbackName": name,
		"eventCallbackName":      name,
		"path":                   e.options.Dir,
		"unsafe_batch":           true, // updates lost in a crash are replayed; see Indexed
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
	if bleve.WriterHook == nil { // set only once, because open engines read them
		bleve.WriterHook, bleve.ReaderHook = sealFile, openFile
		scorch.RegisterSegmentPlugin(new(orderedSegments), true)
	}
	scorch.RegistryAsyncErrorCallbacks[name] = func(err error, _ string) { e.fail(err) }
	scorch.RegistryEventCallbacks[name] = guardLoop
	opened, err := scorch.NewScorch(scorch.Name, config, e.analysis)
	delete(scorch.RegistryAsyncErrorCallbacks, name)
	delete(scorch.RegistryEventCallbacks, name)
	registration.Unlock()
	if err == nil {
		e.bleve = opened
		err = guarded(e.openVerified)
	}
	if err != nil {
		e.analysis.Close()
		e.unregisterFolder()
		return fmt.Errorf("index: open: %w", err)
	}
	return nil
}

// openVerified verifies the files before bleve's background loops start, and reads the engine's name and the shards'
// positions. It returns ErrOutdated if the index has another layout or other profile formats.
func (e *Engine) openVerified() (err error) {
	if err := e.scorch().OpenMeta(); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, e.bleve.Close())
		}
	}()
	reader, err := e.bleve.Reader()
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
			return index.ErrOutdated
		case len(value) == 8:
			e.positions[uint16(key[1])<<8|uint16(key[2])] = binary.BigEndian.Uint64(value)
		}
	}
	if e.name == "" && hasSegments(e.options.Dir) {
		// Bleve only logs that it cannot load its snapshot. It would start again from nothing, and reuse those names.
		return fmt.Errorf("%w: %s", index.ErrDamaged, filepath.Join(e.options.Dir, rootFile))
	}
	formats := encodeFormats(e.profiles)
	if e.name != "" && !bytes.Equal(internal[formatsKey], formats) {
		return index.ErrOutdated
	}
	var pace func(context.Context, int) error
	if e.options.Pace != nil {
		pace = func(_ context.Context, bytes int) error { return e.options.Pace(bytes) }
	}
	if err := e.Verify(context.Background(), pace); err != nil {
		return err
	}
	return e.start(formats)
}

// start starts bleve's background loops, and stores the engine's name and the formats of its profiles.
func (e *Engine) start(formats []byte) error {
	if e.name == "" {
		e.name = rand.Text()
	} else if e.options.Sealer != nil {
		e.options.rootGuard = &rootGuard{advanced: make(chan struct{})}
		defer close(e.options.rootGuard.advanced)
	} else {
		return e.bleve.Open()
	}
	if err := e.bleve.Open(); err != nil {
		return err
	}
	first := bleve.NewBatch()
	first.SetInternal([]byte(nameKey), []byte(e.name))
	if formats != nil {
		first.SetInternal([]byte(formatsKey), formats)
	}
	return e.bleve.Batch(first)
}

// hasSegments reports whether a directory has any segment files. When it opens, bleve removes those that belong to no
// snapshot.
func hasSegments(dir string) bool {
	entries, _ := os.ReadDir(dir) // bleve has just read it
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return filepath.Ext(e.Name()) == segmentExtension })
}

// Name returns a random identifier assigned when the index was created. It lets the caller detect that the directory
// has been recreated.
func (e *Engine) Name() string { return e.name }

// registration guards bleve's registry of callbacks, which is a bare map read
// when an index is made.
var registration sync.Mutex

// failurePause is the delay before failed background work is retried.
const failurePause = time.Second

// fail handles an error from a background loop, on that loop's goroutine. A panic or corruption ends the loop, so the
// engine is marked as failed. Bleve retries other errors immediately, so fail pauses; a full disk would otherwise log
// thousands of errors per second.
func (e *Engine) fail(err error) {
	if isFirstRootWrite(err) {
		return
	}
	e.counts.failures.Add(1)
	e.log.Error("search index background work failed", "error", err)
	if errors.Is(err, scorch.ErrAsyncPanic) || errors.Is(err, index.ErrDamaged) {
		e.failure.CompareAndSwap(nil, &err)
		e.broken(err)
		return
	}
	select {
	case <-time.After(failurePause):
	case <-e.stop:
	}
}

// usable returns an error if the engine has failed or is closed. The caller must hold e.mu.
func (e *Engine) usable() error {
	if err := e.failure.Load(); err != nil {
		return fmt.Errorf("%w: %w", index.ErrFailed, *err)
	}
	if e.closed {
		return index.ErrClosed
	}
	return nil
}

// wake signals the indexing loop.
func (e *Engine) wake() {
	select {
	case e.kick <- struct{}{}:
	default:
	}
}

// Close stops background work without flushing. The caller replays unpersisted updates after the next Open. No search
// may be in progress.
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
	if e.failure.Load() != nil { // bleve's loops have exited, so a batch in flight may block forever
		late = time.After(failurePause)
	}
	select {
	case <-e.stopped:
	case <-late:
	}
	err := e.bleve.Close()
	e.analysis.Close()
	e.unregisterFolder()
	if err != nil {
		return err
	}
	// The checksum marks a clean shutdown.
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

func (e *Engine) scorch() *scorch.Scorch { return e.bleve.(*scorch.Scorch) }
