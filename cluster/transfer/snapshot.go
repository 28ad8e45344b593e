package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/storage"
)

// sharedSnapshot is an open snapshot, shared by all pulls whose minimum index it satisfies.
type sharedSnapshot struct {
	source *Source
	shard  storage.ShardID
	// index is the least that the manifest's index can be.
	index uint64
	// Either snapshot or layers is set.
	snapshot *storage.Snapshot
	layers   *storage.Layers

	users  int           // guarded by Source.mu; includes the manifest builder
	reused chan struct{} // guarded by Source.mu; non-nil while idle, then closed
	until  time.Time     // guarded by Source.mu; while idle, the end of its guaranteed time
	bad    bool          // guarded by Source.mu; excluded from new pulls

	manifestReady chan struct{} // closed once manifest and err are set
	manifest      []byte
	err           error

	hadRoom bool // the result of SourceConfig.HasRoom when the snapshot was opened
	opened  time.Time

	mu sync.Mutex
	// readers has an element for each goroutine that builds the manifest or a part. It is the start of that
	// goroutine's current disk read, in nanoseconds since opened, or 0 while it is throttled.
	readers map[*atomic.Int64]bool
	// readerLeft is closed and replaced when an element of readers is removed.
	readerLeft chan struct{}
}

// errNoRoom means that a snapshot was closed to free disk space. The receiver sees it as ErrFailed.
var errNoRoom = errors.New("the disk has too little space to keep the snapshot")

// acquire returns a snapshot at or above the requested index, reusing an open one if possible. The caller must release
// it.
func (s *Source) acquire(r request) (*sharedSnapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, ErrClosed
	}
	var newest *sharedSnapshot
	for _, h := range s.held {
		suits := h.shard == r.shard && !h.bad && h.index >= r.atLeast && (h.layers != nil) == r.layers
		if suits && (newest == nil || h.index > newest.index) {
			newest = h
		}
	}
	if newest != nil {
		newest.users++
		if newest.reused != nil {
			close(newest.reused)
			newest.reused = nil
		}
		return newest, nil
	}
	s.dropIdle(func(h *sharedSnapshot) bool { return h.shard == r.shard })
	s.dropIdle(func(h *sharedSnapshot) bool {
		return len(s.held) >= s.config.Limit && !s.config.Clock.Now().Before(h.until)
	})
	if len(s.held) >= s.config.Limit {
		return nil, &RemoteError{Reason: ErrBusy, RetryAfter: s.retryAfter()}
	}
	return s.open(r)
}

// content is what snapshots and layers have in common.
type content interface {
	Index() uint64
	Close() error
}

func (s *Source) open(r request) (*sharedSnapshot, error) {
	h := &sharedSnapshot{
		source: s, shard: r.shard, users: 2,
		manifestReady: make(chan struct{}), hadRoom: s.config.HasRoom(), opened: s.config.Clock.Now(),
		readers: map[*atomic.Int64]bool{}, readerLeft: make(chan struct{}),
	}
	var err error
	if r.layers {
		h.layers, err = s.config.OpenLayers(r.shard)
	} else {
		h.snapshot, err = s.config.Open(r.shard)
	}
	if err != nil {
		return nil, explainAbsence(err)
	}
	h.index = h.content().Index()
	if h.index < r.atLeast {
		return nil, errors.Join(&RemoteError{Reason: ErrBehind, Index: h.index}, h.content().Close())
	}
	s.held = append(s.held, h)
	// Finish the manifest even if the pull disconnects: it takes a flush or a full scan, and the receiver will retry.
	s.working.Go(func() {
		m, err := h.describe(s.ctx)
		h.manifest, h.err = sealManifest(m.AppendBinary(nil)), explainAbsence(err)
		how := broken
		if err != nil {
			how = failed
		}
		s.release(h, how) // first, so that a pull that completes is the last user and closes the snapshot
		close(h.manifestReady)
	})
	return h, nil
}

// explainAbsence converts the errors of a store that lacks the shard's state to those that a receiver knows.
func explainAbsence(err error) error {
	switch {
	case errors.Is(err, storage.ErrDropped):
		return fmt.Errorf("%w: %w", ErrNoShard, err)
	case errors.Is(err, storage.ErrNotApplied):
		return &RemoteError{Reason: ErrBehind}
	}
	return err
}

func (h *sharedSnapshot) content() content {
	if h.layers != nil {
		return h.layers
	}
	return h.snapshot
}

// describe makes the manifest.
func (h *sharedSnapshot) describe(ctx context.Context) (m storage.Manifest, err error) {
	err = h.read(ctx, func(pace func(int) error) (err error) {
		if h.layers != nil {
			m, err = h.layers.Manifest(ctx)
			return err
		}
		h.snapshot.Pace = pace
		m, err = h.snapshot.Manifest()
		return err
	})
	return m, err
}

// elapsed returns the monotonic nanoseconds since the snapshot was opened. The result is at least 1.
func (h *sharedSnapshot) elapsed() int64 { return int64(h.source.config.Clock.Now().Sub(h.opened)) + 1 }

// part builds one part of the snapshot.
func (h *sharedSnapshot) part(ctx context.Context, number int) (content []byte, err error) {
	err = h.read(ctx, func(pace func(int) error) error {
		content, err = h.snapshot.PacedPart(number, pace)
		return err
	})
	return content, err
}

// stream passes one part of layers to send. The time that send takes is neither work nor a read of the disk.
func (h *sharedSnapshot) stream(ctx context.Context, number int, send func(piece []byte) error) error {
	began := new(atomic.Int64)
	h.enter(began)
	defer h.leave(began)
	began.Store(h.elapsed())
	pace := h.source.config.NewPace()
	return h.layers.WritePart(number, func(piece []byte) error {
		began.Store(0)
		defer func() { began.Store(h.elapsed()) }()
		if err := pace(ctx); err != nil {
			return err
		}
		if err := h.checkRoom(); err != nil {
			return err
		}
		if len(piece) == 0 {
			return nil
		}
		defer func() { pace = h.source.config.NewPace() }()
		return send(piece)
	})
}

// read waits for a core and runs scan, whose pace function limits its CPU time.
func (h *sharedSnapshot) read(ctx context.Context, scan func(pace func(bytes int) error) error) error {
	began := new(atomic.Int64)
	for left := h.enter(began); left != nil; left = h.enter(began) {
		select {
		case <-left:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	defer h.leave(began)
	if err := h.checkRoom(); err != nil {
		return err
	}
	began.Store(h.elapsed())
	pace := h.source.config.NewPace()
	return scan(func(int) error {
		began.Store(0)
		defer func() { began.Store(h.elapsed()) }()
		if err := pace(ctx); err != nil {
			return err
		}
		return h.checkRoom()
	})
}

// enter adds a reader and returns nil. If there are too many, it returns a channel that is closed when one leaves.
// Layers have one reader for each pull, which never waits for another.
func (h *sharedSnapshot) enter(reader *atomic.Int64) <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.layers == nil && len(h.readers) >= workers(h.source.config.Cores) {
		return h.readerLeft
	}
	h.readers[reader] = true
	return nil
}

func (h *sharedSnapshot) leave(reader *atomic.Int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.readers, reader)
	close(h.readerLeft)
	h.readerLeft = make(chan struct{})
}

// longestRead returns the age of the oldest unfinished disk read.
func (h *sharedSnapshot) longestRead() (longest time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for reader := range h.readers {
		if began := reader.Load(); began != 0 {
			longest = max(longest, time.Duration(h.elapsed()-began))
		}
	}
	return longest
}

// checkRoom returns errNoRoom if the disk has run short of space since the snapshot was opened.
func (h *sharedSnapshot) checkRoom() error {
	if h.hadRoom && !h.source.config.HasRoom() {
		return errNoRoom
	}
	return nil
}

// releaseReason is the reason for releasing a snapshot.
type releaseReason int

const (
	broken releaseReason = iota // the receiver may reconnect
	done                        // the receiver has finished
	failed                      // the snapshot cannot be read
)

// release drops a reference. An unreferenced snapshot stays open for the idle timeout if the receiver may reconnect,
// and is closed immediately otherwise.
func (s *Source) release(h *sharedSnapshot, how releaseReason) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.users--
	h.bad = h.bad || how == failed
	switch {
	case h.users > 0:
	case h.bad || s.closed || how == done:
		s.drop(h)
	default:
		h.until = s.config.Clock.Now().Add(min(s.config.Idle, guaranteedIdle))
		h.reused = make(chan struct{})
		reused := h.reused
		s.working.Go(func() { s.expire(h, reused) })
	}
}

// guaranteedIdle is how long an idle snapshot is kept although its place or its disk space is needed.
const guaranteedIdle = time.Minute

// expire closes an idle snapshot after the idle timeout, or earlier if the disk is short of space, unless it is reused.
func (s *Source) expire(h *sharedSnapshot, reused chan struct{}) {
	for left := s.config.Idle; left > 0 && s.ctx.Err() == nil; left -= guaranteedIdle {
		select {
		case <-s.config.Clock.After(min(left, guaranteedIdle)):
		case <-s.ctx.Done():
		case <-reused:
			return
		}
		if !s.config.HasRoom() {
			break
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropIdle(func(idle *sharedSnapshot) bool { return idle == h && idle.reused == reused })
}

// dropIdle closes the idle snapshots for which pick returns true. The caller must hold s.mu.
func (s *Source) dropIdle(pick func(*sharedSnapshot) bool) {
	for _, h := range slices.Clone(s.held) {
		if h.reused != nil && pick(h) {
			close(h.reused)
			h.reused = nil
			s.drop(h)
		}
	}
}

// drop closes a snapshot without users.
func (s *Source) drop(h *sharedSnapshot) {
	s.held = slices.DeleteFunc(s.held, func(other *sharedSnapshot) bool { return other == h })
	if err := h.content().Close(); err != nil {
		s.failed = err
		s.config.Logger.Warn("cannot close a snapshot", "shard", h.shard, "index", h.index, "error", err)
	}
}

// retryAfter returns the time until the first idle snapshot expires, or a default if none is idle.
func (s *Source) retryAfter() time.Duration {
	const unknown = 5 * time.Second
	wait := unknown
	for _, h := range s.held {
		if h.reused != nil {
			wait = min(wait, h.until.Sub(s.config.Clock.Now()))
		}
	}
	return max(wait, 100*time.Millisecond)
}
