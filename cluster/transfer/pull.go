package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"vertebra/consensus/pacing"
	"vertebra/storage"
)

// PullRequest configures a [Pull].
type PullRequest struct {
	Shard storage.ShardID
	// MinIndex is the minimum log index of the snapshot.
	MinIndex uint64

	// If set, Layers reports whether the next connection asks for layers instead of a snapshot.
	Layers func() bool
	// If set, Admit is called with each new manifest, before any of its parts is stored. An error ends the connection.
	Admit func(context.Context, *storage.Manifest) error

	// If set, Cores returns the number of parts that may be checked at once. It is called for each connection.
	Cores func() int
	// If set, NewPace is called as the check of a part begins. The check calls the result after each stride and at its
	// end. That may block to limit the check's CPU time, and must fail only if its context has ended.
	NewPace func() func(context.Context) error
	// If set, HasRoom reports whether the disk can spare the space for another part. If it cannot, the pull fails as
	// on a full disk.
	HasRoom func() bool

	// If set, HasAlternative reports after a rejection whether the next dial goes to another source, so that the pull
	// need not wait for as long as the rejection asks.
	HasAlternative func() bool
	// If set, IsSlow is given the source's rate after every ten seconds of sending. If it returns true, the connection
	// ends with ErrSlow. It runs on another goroutine, but never beside a dial or the report of a failure.
	IsSlow func(bytesPerSecond float64) bool

	// Backoff is the initial reconnection delay. It doubles with each failure up to MaxBackoff, and resets when a part
	// arrives. The defaults are 100 ms and 5 s.
	Backoff, MaxBackoff time.Duration
	// Jitter returns a number from 0 to 1 that shortens a delay by up to half. The default is random.
	Jitter func() float64
	Timing Timing
	Clock  Clock        // defaults to the system clock
	Logger *slog.Logger // if nil, nothing is logged
}

// Progress reports the progress of a pull. Bytes counts like [storage.Manifest.Bytes]. Received counts the stored parts'
// bytes on the wire, including parts that were fetched more than once.
type Progress struct {
	Index             uint64 // the snapshot's index; 0 until the manifest arrives
	Parts, PartsTotal int
	Bytes, BytesTotal uint64
	Received          uint64
	// Arriving is the most that has arrived of any part since one was last stored. A large table takes long at a low
	// rate, and this shows that it advances.
	Arriving    uint64
	Connections int
	// LastErr is the error that has just ended a connection, and is nil in every other report.
	LastErr error
}

// Pull fetches a snapshot of a shard into store and returns a complete importer for the caller to commit.
//
// Pull reconnects with backoff until ctx is done, and dial may choose a different source each time. Parts on disk are
// reused if the source has identical ones. For snapshots that is always so at the same log index, and for layers while
// the same process has the same tables. A later Pull reuses them too, even after a crash.
//
// Pull returns early if a retry cannot help: on storage.ErrOutOfOrder (the store is ahead of the snapshot),
// storage.ErrShardRange, ErrReplaced (the caller must not run two pulls of one shard) and any local disk error. On
// storage.ErrNoSpace it deletes the parts to leave space for live shards. If ctx ends, the error wraps both its cause
// and the last failure.
//
// dial opens a stream to [Source.Serve] with the given header. If progress is not nil, it is called on the caller's
// goroutine after each manifest, part and failure, and during a large part. It must not block.
func Pull(ctx context.Context, dial func(ctx context.Context, head []byte) (net.Conn, error), store *storage.Store, request PullRequest, progress func(Progress)) (*storage.Importer, storage.Manifest, error) {
	request.Timing = request.Timing.withDefaults()
	request.Backoff = cmp.Or(request.Backoff, 100*time.Millisecond)
	request.MaxBackoff = cmp.Or(request.MaxBackoff, 5*time.Second)
	if request.Jitter == nil {
		request.Jitter = rand.Float64
	}
	if request.Clock == nil {
		request.Clock = systemClock{}
	}
	if request.Logger == nil {
		request.Logger = slog.New(slog.DiscardHandler)
	}
	if request.NewPace == nil {
		request.NewPace = unpaced
	}
	if progress == nil {
		progress = func(Progress) {}
	}
	p := &pullState{dial: dial, store: store, request: request, report: progress}
	if err := p.run(ctx); err != nil {
		return nil, storage.Manifest{}, fmt.Errorf("transfer: pulling shard %d: %w", request.Shard, err)
	}
	return p.importer, p.manifest, nil
}

// pullState holds the state of one call to Pull.
type pullState struct {
	dial    func(ctx context.Context, head []byte) (net.Conn, error)
	store   *storage.Store
	request PullRequest
	report  func(Progress)
	state   Progress

	manifest storage.Manifest
	encoded  []byte // the manifest as received
	importer *storage.Importer
	damaged  int // consecutive parts that did not match the manifest
}

// maxCorruptParts is the number of consecutive corrupt parts that fails a pull, since the network is then an unlikely cause.
const maxCorruptParts = 8

// run reconnects until all parts have arrived.
func (p *pullState) run(ctx context.Context) error {
	backoff := p.request.Backoff
	for {
		received := p.state.Received
		err := p.connect(ctx)
		if err == nil {
			return nil
		}
		if _, local := errors.AsType[localError](err); local || errors.Is(err, ErrReplaced) || p.damaged >= maxCorruptParts {
			if p.importer != nil && errors.Is(err, storage.ErrNoSpace) {
				err = errors.Join(err, p.importer.Abort()) // free the disk space
			}
			return err
		}
		p.request.Logger.Info("snapshot transfer interrupted; will retry", "shard", p.request.Shard, "error", err)
		failed := p.state
		failed.LastErr = err
		p.report(failed)
		if p.state.Received > received {
			backoff = p.request.Backoff
		}
		wait := backoff - time.Duration(p.request.Jitter()*float64(backoff)/2)
		staying := p.request.HasAlternative == nil || !p.request.HasAlternative()
		if refused, ok := errors.AsType[*RemoteError](err); ok && staying {
			wait = max(wait, refused.RetryAfter)
		}
		pacing.SleepOn(ctx, p.request.Clock, wait)
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
		backoff = pacing.Double(backoff, p.request.MaxBackoff)
	}
}

// localError wraps an error from the local store, which reconnecting cannot fix.
type localError struct{ error }

func (e localError) Unwrap() error { return e.error }
