package jobs

import (
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// jobs is what a node does by itself for a shard that it leads: it runs timers, delivers events, collects
// old versions, and gives old records what newer builds write. Every replica has one, which sleeps while
// another node leads.
type jobs struct {
	*shard.Replica
	all     *All
	pending pendingWork
	timers  timers
	outbox  outbox
	// whole and made: IsWhole and IsMade were once true.
	whole, made atomic.Bool
	// reindexing and backfills, by name, belong to the node's ReindexLoop. reindexing is nil before that has begun
	// with the shard.
	reindexing *reindexing
	backfills  map[string]*backfilling
	splitting  splitting
	// absorbing wakes absorbLoop; it holds one.
	absorbing chan struct{}
}

// splitting is what a leader remembers of a split or a merge beside the shard's state.
type splitting struct {
	// waits is why the last step was not taken.
	waits atomic.Pointer[error]
	size  atomic.Pointer[size]
	// rested is when events may be held back again. It belongs to the node's SplitLoop.
	rested time.Time
}

// claim is the shard's claim at the applied index.
func (j *jobs) claim() shard.Claim { return shard.ClaimOf(j.ID, j.State.Bounds()) }

// isFrozen reports whether the shard waits to be absorbed, or was. Its jobs are its neighbour's then.
func (j *jobs) isFrozen() bool { return j.State.Bounds().Into != 0 }

// All is what the jobs of all shards share. A timer or an event of one shard may concern people in any other.
type All struct {
	*shard.Table
	host   *shard.Host
	config Config
	timers timerMetrics
	Outbox outboxMetrics
}

// Config says what jobs do; see the members of these names in Config.
type Config struct {
	Profiles  map[record.Table]*index.Profile
	Documents map[record.Table]func(record.Reader, record.Record, time.Time) (index.Document, error)
	Backfills []Backfill
	Timers    map[record.Table]TimerRule
	Tasks     map[record.Table]TimerTask
	TaskKind  func(record.Key) TaskKind
	Outbox    *Outbox
}

// New returns the jobs of a node whose shards are in a table.
func New(table *shard.Table, host *shard.Host, config Config) All {
	return All{Table: table, host: host, config: config, timers: newTimerMetrics(), Outbox: newOutboxMetrics()}
}

// Begin makes the jobs of a replica that is being opened.
func (a *All) Begin(r *shard.Replica) shard.Jobs {
	j := &jobs{Replica: r, all: a, backfills: map[string]*backfilling{}, absorbing: make(chan struct{}, 1)}
	j.timers.nudged, j.timers.low = make(chan struct{}, 1), never
	j.outbox.nudged = make(chan struct{}, 1)
	return j
}

// Of returns the jobs of a replica.
func Of(r *shard.Replica) *jobs { return r.Jobs.(*jobs) }

// Begin starts the loops; they end with the replica.
func (j *jobs) Begin() {
	j.Wake()
	j.Work.Go(j.timerLoop)
	j.Work.Go(j.absorbLoop)
	if j.all.config.Outbox != nil {
		j.Work.Go(j.outboxLoop)
	}
}

func (j *jobs) Wake() {
	j.timers.wake()
	j.outbox.wake()
	select {
	case j.absorbing <- struct{}{}:
	default:
	}
}

func (j *jobs) OnApplied(entries []storage.Entry, results [][]record.Result) {
	j.pending.add(work{entries[len(entries)-1].Index, dueOf(entries, results), hasEvents(entries)})
}

func (j *jobs) OnVisible(visible uint64) {
	seen, any := j.pending.take(visible)
	if !any {
		return
	}
	j.timers.notice(seen.due)
	if seen.events {
		j.outbox.wake()
	}
}

// pendingWork is applied and not yet visible. The loops hear of it once it is: they look at what is
// visible, and would find nothing before.
type pendingWork struct {
	mu sync.Mutex
	// What is added while some is pending waits behind that, so that the loops of a shard which is written to
	// without a break hear of work too.
	now, next work
}

// work is what was applied up to an index; the zero value is none.
type work struct {
	index  uint64
	due    int64 // the earliest that a timer was set to; never
	events bool
}

func (w *work) join(also work) {
	if w.index == 0 {
		*w = also
		return
	}
	*w = work{also.index, min(w.due, also.due), w.events || also.events}
}

func (p *pendingWork) add(more work) {
	if more.due == never && !more.events {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.now.index == 0 {
		p.now = more
		return
	}
	p.next.join(more)
}

// take returns what is visible now and was not before.
func (p *pendingWork) take(visible uint64) (seen work, any bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.now.index != 0 && p.now.index <= visible {
		seen.join(p.now)
		p.now, p.next, any = p.next, work{}, true
	}
	return seen, any
}
