package logs

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"vertebra/consensus/pacing"
)

const (
	// fullLines is the number of identical messages that are logged before summarising starts.
	fullLines = 3
	// digestEvery is the delay before the first summary. It doubles each time, up to digestMost.
	digestEvery = 10 * time.Second
	digestMost  = 10 * time.Minute
	// quietPeriod is how long a message must be absent before it is logged in full again.
	quietPeriod = time.Minute
)

// digest is a handler that rate-limits per-shard messages. When a node or disk fails, every shard logs the same message
// repeatedly, which hides important lines and fills the disk. The first few occurrences are logged normally. After
// that, only the newest is logged periodically, with the number omitted, until the message stops. Debug messages are
// never limited.
type digest struct {
	slog.Handler
	ofShard bool // the logger has a shard attribute
	kinds   *digestKinds
}

type digestKinds struct {
	mu    sync.Mutex
	lines map[digestKey]*digestKind
}

type digestKey struct {
	level   slog.Level
	message string
	// backfill keeps the end of one backfill, for which an operator may be waiting, from hiding that of another.
	backfill string
}

func digestKeyOf(r slog.Record) digestKey {
	key := digestKey{level: r.Level, message: r.Message}
	for a := range r.Attrs {
		if a.Key == "backfill" {
			key.backfill = a.Value.String()
		}
	}
	return key
}

// digestKind is the rate-limiting state of one message.
type digestKind struct {
	whole   int
	every   time.Duration
	leftOut int
	newest  slog.Record
	to      slog.Handler // the handler for newest
}

func newDigest(to slog.Handler) slog.Handler {
	return &digest{Handler: to, kinds: &digestKinds{lines: map[digestKey]*digestKind{}}}
}

// namesShard reports whether an attribute identifies a shard. The raft layer uses the key "group".
func namesShard(a slog.Attr) bool { return a.Key == "shard" || a.Key == "group" }

// WithAttrs implements slog.Handler.
func (d *digest) WithAttrs(attrs []slog.Attr) slog.Handler {
	ofShard := d.ofShard
	for _, a := range attrs {
		ofShard = ofShard || namesShard(a)
	}
	return &digest{d.Handler.WithAttrs(attrs), ofShard, d.kinds}
}

// WithGroup implements slog.Handler.
func (d *digest) WithGroup(name string) slog.Handler {
	return &digest{d.Handler.WithGroup(name), d.ofShard, d.kinds}
}

// Handle implements slog.Handler.
func (d *digest) Handle(ctx context.Context, r slog.Record) error {
	ofShard := d.ofShard
	r.Attrs(func(a slog.Attr) bool {
		ofShard = ofShard || namesShard(a)
		return !ofShard
	})
	if !ofShard || r.Level < slog.LevelInfo || d.kinds.allow(r, d.Handler) {
		return d.Handler.Handle(ctx, r)
	}
	return nil
}

func (k *digestKinds) allow(r slog.Record, to slog.Handler) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	key := digestKeyOf(r)
	kind := k.lines[key]
	if kind == nil {
		kind = &digestKind{every: digestEvery}
		k.lines[key] = kind
		time.AfterFunc(kind.every, func() { k.summarise(key) })
	}
	if kind.whole < fullLines {
		kind.whole++
		return true
	}
	kind.leftOut++
	kind.newest, kind.to = r.Clone(), to
	return false
}

// summarise logs the summary of a message, or discards its state if the message has stopped.
func (k *digestKinds) summarise(key digestKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	kind := k.lines[key]
	if kind.leftOut == 0 && kind.every >= quietPeriod {
		delete(k.lines, key)
		return
	}
	if kind.leftOut > 0 {
		kind.newest.AddAttrs(slog.Int("left_out", kind.leftOut-1))
		_ = kind.to.Handle(context.Background(), kind.newest) // there is nowhere to report an error
		kind.leftOut, kind.newest, kind.to = 0, slog.Record{}, nil
	}
	kind.every = pacing.Double(kind.every, digestMost)
	time.AfterFunc(kind.every, func() { k.summarise(key) })
}
