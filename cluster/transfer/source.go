package transfer

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"vertebra/storage"
)

// pullsPerSnapshot times SourceConfig.Limit is the maximum number of concurrent pulls.
const pullsPerSnapshot = 4

// SourceConfig configures a [Source].
type SourceConfig struct {
	// Open takes a snapshot of a local shard, or returns ErrNoShard. The source closes the snapshot. Open is called
	// with the source's lock held, so it must return quickly and must not call the source.
	Open func(shard storage.ShardID) (*storage.Snapshot, error)
	// If set, OpenLayers is like Open, for a receiver that asks for layers. Otherwise that receives a snapshot too.
	OpenLayers func(shard storage.ShardID) (*storage.Layers, error)
	// If set, NewPace is called as a piece of reading begins. The reader calls the result after each stride, which may
	// block to limit its CPU time. An error aborts the reading.
	NewPace func() func(context.Context) error
	// If set, WaitToSend blocks until the given number of bytes may be sent. An error aborts the pull.
	WaitToSend func(ctx context.Context, bytes int) error
	// If set, Cores returns the number of parts of a snapshot that may be built at once. It is called for each part,
	// and must not block.
	Cores func() int
	// If set, HasRoom reports whether the disk has space for the obsolete files that a snapshot keeps. It must not
	// block. A snapshot is closed when that stops being true, but one that was opened without room is completed,
	// because the copy may be what frees the disk.
	HasRoom func() bool
	// Idle is how long an unused snapshot stays open; the default is 1 min. After a minute, it is closed if
	// another needs its place or the disk its space.
	Idle time.Duration
	// Limit is the maximum number of open snapshots; the default is 2. Each pins files that compaction would delete.
	Limit  int
	Timing Timing
	Clock  Clock        // defaults to the system clock
	Logger *slog.Logger // if nil, nothing is logged
}

// Source serves snapshots to other nodes. It keeps them open between connections so that pulls can resume. It is safe
// for concurrent use.
type Source struct {
	config  SourceConfig
	ctx     context.Context // cancelled with ErrClosed
	end     context.CancelCauseFunc
	working sync.WaitGroup // goroutines that may use a snapshot

	mu     sync.Mutex
	closed bool
	held   []*sharedSnapshot
	pulls  map[pullKey]*pull
	failed error // last error from closing a snapshot
}

// pullKey identifies a pull. A peer has at most one per shard.
type pullKey struct {
	peer  string
	shard storage.ShardID
}

// pull is one connection being served.
type pull struct{ end context.CancelCauseFunc }

// NewSource returns a source. It must be closed before the stores that it opens
// snapshots of.
func NewSource(config SourceConfig) *Source {
	config.Timing = config.Timing.withDefaults()
	config.Idle, config.Limit = cmp.Or(config.Idle, time.Minute), cmp.Or(config.Limit, 2)
	if config.Clock == nil {
		config.Clock = systemClock{}
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	if config.HasRoom == nil {
		config.HasRoom = func() bool { return true }
	}
	if config.NewPace == nil {
		config.NewPace = unpaced
	}
	if config.WaitToSend == nil {
		config.WaitToSend = func(ctx context.Context, _ int) error { return context.Cause(ctx) }
	}
	s := &Source{config: config, pulls: make(map[pullKey]*pull)}
	s.ctx, s.end = context.WithCancelCause(context.Background())
	return s
}

// unpaced is the default NewPace of both sides.
func unpaced() func(context.Context) error { return context.Cause }

// Close ends all pulls with ErrClosed, waits for them and closes every snapshot.
func (s *Source) Close() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.end(ErrClosed)
	s.working.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failed
}

// Serve sends the snapshot requested in head. It returns when the pull completes or fails or ctx is done, and closes
// conn. Any error that it sends to the peer is also returned.
//
// peer is the authenticated name of the receiver. A new pull by the same peer for the same shard cancels the previous
// one.
func (s *Source) Serve(ctx context.Context, peer string, head []byte, conn net.Conn) error {
	l := newFrameConn(conn, s.config.Timing, s.config.Clock)
	r, err := decodeRequest(head)
	if err != nil {
		l.closeWithError(err)
		return err
	}
	r.layers = r.layers && s.config.OpenLayers != nil
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	leave, err := s.enter(pullKey{peer, r.shard}, &pull{end})
	if err != nil {
		l.closeWithError(err)
		return err
	}
	defer leave()
	defer context.AfterFunc(s.ctx, func() { end(ErrClosed) })()
	log := s.config.Logger.With("shard", r.shard, "peer", peer)
	h, err := s.acquire(r)
	if err != nil {
		log.Info("rejected a snapshot request", "at-least", r.atLeast, "error", err)
		l.closeWithError(err)
		return err
	}
	log = log.With("index", h.index, "layers", r.layers)
	log.Info("sending a snapshot")
	queued := maxWanted
	if r.layers {
		queued = maxWantedTables
	}
	session := &serveSession{source: s, line: l, held: h, wanted: make(chan int, queued), made: make(chan madePart)}
	err = session.run(ctx)
	how := broken
	switch {
	case errors.Is(err, errDone):
		err, how = nil, done
	case errors.Is(err, storage.ErrCorrupt), errors.Is(err, storage.ErrDamaged), errors.Is(err, errNoRoom):
		how = failed
	}
	s.release(h, how)
	log.Info("stopped sending a snapshot", "error", err)
	return err
}

// enter registers a pull and cancels the one that it replaces.
func (s *Source) enter(who pullKey, p *pull) (leave func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.pulls[who]
	switch {
	case s.closed:
		return nil, ErrClosed
	case old != nil:
		old.end(ErrReplaced)
	case len(s.pulls) >= pullsPerSnapshot*s.config.Limit:
		return nil, &RemoteError{Reason: ErrBusy, RetryAfter: s.retryAfter()}
	}
	s.pulls[who] = p
	s.working.Add(1)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.pulls[who] == p {
			delete(s.pulls, who)
		}
		s.working.Done()
	}, nil
}
