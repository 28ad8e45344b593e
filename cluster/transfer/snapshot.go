package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/storage"
)

// sharedSnapshot is an open snapshot, shared by all pulls whose minimum index it satisfies.
type sharedSnapshot struct {
	source   *Source
	shard    storage.ShardID
	index    uint64
	snapshot *storage.Snapshot

	users  int           // guarded by Source.mu; includes the manifest builder
	reused chan struct{} // guarded by Source.mu; non-nil while idle, then closed
	until  time.Time     // guarded by Source.mu; expiry time while idle
	bad    bool          // guarded by Source.mu; excluded from new pulls

	manifestReady chan struct{} // closed once manifest and err are set
	manifest      []byte
	err           error

	opened time.Time
	// reading is the start of the current disk read, in nanoseconds since opened, or 0 if there is none.
	reading atomic.Int64

	buildLock chan struct{}   // lock held while building a part
	pacing    context.Context // cancels the current build; guarded by the lock above
}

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
		if h.shard == r.shard && !h.bad && h.index >= r.atLeast && (newest == nil || h.index > newest.index) {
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
	if len(s.held) >= s.config.Limit {
		return nil, &RemoteError{Reason: ErrBusy, RetryAfter: s.retryAfter()}
	}
	return s.open(r)
}

// manifestSpeedup is how many times faster than the copy rate a manifest is computed. That scan builds and sends nothing,
// so it takes about a third of the CPU time of the parts.
const manifestSpeedup = 3

func (s *Source) open(r request) (*sharedSnapshot, error) {
	snapshot, err := s.config.Open(r.shard)
	switch {
	case errors.Is(err, storage.ErrDropped):
		return nil, fmt.Errorf("%w: %w", ErrNoShard, err)
	case errors.Is(err, storage.ErrNotApplied):
		return nil, &RemoteError{Reason: ErrBehind}
	case err != nil:
		return nil, err
	case snapshot.Index() < r.atLeast:
		return nil, errors.Join(&RemoteError{Reason: ErrBehind, Index: snapshot.Index()}, snapshot.Close())
	}
	h := &sharedSnapshot{
		source: s, shard: r.shard, index: snapshot.Index(), snapshot: snapshot, users: 2,
		manifestReady: make(chan struct{}), buildLock: make(chan struct{}, 1), pacing: s.ctx,
		opened: s.config.Clock.Now(),
	}
	snapshot.Pace = func(bytes int) error { // runs on the goroutine that builds the manifest or a part
		h.reading.Store(0)
		defer h.beginRead()
		select {
		case <-h.manifestReady:
		default:
			bytes /= manifestSpeedup
		}
		return s.config.Pace(h.pacing, bytes)
	}
	s.held = append(s.held, h)
	// Finish the manifest even if the pull disconnects: it takes a full scan, and the receiver will retry.
	s.working.Go(func() {
		h.beginRead()
		m, err := snapshot.Manifest()
		h.reading.Store(0)
		h.manifest, h.err = sealManifest(m.AppendBinary(nil)), err
		how := broken
		if err != nil {
			how = failed
		}
		s.release(h, how) // first, so that a pull that completes is the last user and closes the snapshot
		close(h.manifestReady)
	})
	return h, nil
}

// beginRead records the start of a disk read.
func (h *sharedSnapshot) beginRead() { h.reading.Store(h.elapsed()) }

// elapsed returns the monotonic nanoseconds since the snapshot was opened. The result is at least 1.
func (h *sharedSnapshot) elapsed() int64 { return int64(h.source.config.Clock.Now().Sub(h.opened)) + 1 }

// part builds one part of the snapshot.
func (h *sharedSnapshot) part(ctx context.Context, number int) ([]byte, error) {
	select {
	case h.buildLock <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	defer func() { <-h.buildLock }()
	h.pacing = ctx
	h.beginRead()
	defer h.reading.Store(0)
	return h.snapshot.Part(number)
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
		h.until = s.config.Clock.Now().Add(s.config.Idle)
		h.reused = make(chan struct{})
		reused := h.reused
		s.working.Go(func() {
			select {
			case <-s.config.Clock.After(s.config.Idle):
			case <-s.ctx.Done():
			case <-reused:
				return
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			s.dropIdle(func(idle *sharedSnapshot) bool { return idle == h && idle.reused == reused })
		})
	}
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
	if err := h.snapshot.Close(); err != nil {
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
