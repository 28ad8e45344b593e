package jobs

import (
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// jobs holds one replica's background work. Every replica has one, which is idle unless the replica is the leader.
type jobs struct {
	Replica *shard.Replica
	all     *Supervisor
	pending pendingWork
	timers  timers
	outbox  outbox
	queues  queueState
	// whole and made cache true results of HasAllTerms and IsReindexed.
	whole, made atomic.Bool
	// backfillKeys maps a backfillName to the record.Key of its marker.
	backfillKeys sync.Map
	// reindexing and backfills are owned by ReindexLoop. reindexing is nil until reindexing starts.
	reindexing *reindexing
	backfills  map[string]*backfillProgress
	splitting  splitting
	// collectionWait is nil unless garbage collection waits for a member.
	collectionWait atomic.Pointer[collectionWait]
	// absorbing wakes absorbLoop. Its capacity is 1.
	absorbing chan struct{}
}

// splitting is a leader's in-memory state for splits and merges.
type splitting struct {
	// waits is the error that blocked the last step.
	waits atomic.Pointer[error]
	size  atomic.Pointer[size]
	// rested is the earliest time at which events may be paused again. It is owned by SplitLoop.
	rested time.Time
}

// claim returns the shard's claim at the applied index.
func (j *jobs) claim() shard.Claim { return shard.ClaimOf(j.Replica.ID, j.Replica.State.Bounds()) }

// isFrozen reports whether the shard is frozen for a merge, after which the surviving shard takes over its jobs.
func (j *jobs) isFrozen() bool { return j.Replica.State.Bounds().MergeTarget != 0 }

// Supervisor manages the jobs of all shards on a node. It embeds the router because a timer or event may affect
// subjects in any shard.
type Supervisor struct {
	*requests.Router
	config Config
	timers timerMetrics
	Outbox outboxMetrics
	// Backlogs measures the work that waits on the shards that this node leads.
	Backlogs *Backlogs
	// scanned is set from the end of a backfill or of reindexing until ReindexLoop logs that none is left.
	scanned atomic.Bool
}

// Config configures the jobs. Its fields are documented in cluster.Config.
type Config struct {
	Profiles  map[record.Table]*index.Profile
	Documents map[record.Table]func(record.Reader, record.Record, time.Time) (index.Document, error)
	Backfills []Backfill
	Timers    map[record.Table]jobapi.TimerFunc
	Tasks     map[record.Table]jobapi.TimerTask
	TaskKind  func(record.Key) jobapi.TaskKind
	TaskWork  map[record.Table]background.Kind
	Queues    []Queue
	Outbox    *jobapi.Outbox
}

// New creates the job manager for a node.
func New(router *requests.Router, host *shard.Host, config Config) Supervisor {
	return Supervisor{
		Router: router, config: config, timers: newTimerMetrics(), Outbox: newOutboxMetrics(),
		Backlogs: newBacklogs(router.Table, host, config),
	}
}

// Begin creates the jobs for a replica that is being opened.
func (a *Supervisor) Begin(r *shard.Replica) shard.Jobs {
	j := &jobs{Replica: r, all: a, backfills: map[string]*backfillProgress{}, absorbing: make(chan struct{}, 1)}
	j.timers.nudged, j.timers.written.low = make(chan struct{}, 1), never
	j.outbox.nudged = make(chan struct{}, 1)
	return j
}

// Of returns the jobs of a replica.
func Of(r *shard.Replica) *jobs { return r.Jobs.(*jobs) }

// Begin starts the loops; they end with the replica.
func (j *jobs) Begin() {
	j.Wake()
	j.Replica.Go(j.timerLoop)
	j.Replica.Go(j.absorbLoop)
	if j.all.config.Outbox != nil {
		j.Replica.Go(j.outboxLoop)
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
	written, now := writtenTimers{low: never}, j.Replica.Clock.Now().UnixMicro()
	for i, entry := range entries {
		for k := range entry.Commands {
			if results[i][k].Conflict == nil && results[i][k].Replay == nil {
				written.addMutation(&entry.Commands[k].Mutation, now)
				j.noteDeliveryChanges(entry.Index, &entry.Commands[k])
				j.noteQueueChanges(entry.Index, &entry.Commands[k].Mutation)
			}
		}
	}
	j.pending.add(work{entries[len(entries)-1].Index, written, hasEvents(entries)})
}

func (j *jobs) OnVisible(visible uint64) {
	seen, any := j.pending.take(visible)
	if !any {
		return
	}
	j.timers.notice(seen.timers)
	if seen.events {
		j.outbox.wake()
	}
}

// pendingWork holds notifications for entries that are applied but not yet visible. The loops read only visible state,
// so waking them earlier would be useless.
type pendingWork struct {
	mu sync.Mutex
	// While now is pending, further work accumulates in next. Otherwise continuous writes could keep raising the index
	// and delay the notification forever.
	now, next work
}

// work summarises the entries applied up to an index. The zero value means none.
type work struct {
	index  uint64
	timers writtenTimers
	events bool
}

func (w *work) join(also work) {
	if w.index == 0 {
		*w = also
		return
	}
	w.index, w.events = also.index, w.events || also.events
	w.timers.join(also.timers)
}

func (p *pendingWork) add(more work) {
	if more.timers.empty() && !more.events {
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

// take removes and returns the work that has become visible.
func (p *pendingWork) take(visible uint64) (seen work, any bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.now.index != 0 && p.now.index <= visible {
		seen.join(p.now)
		p.now, p.next, any = p.next, work{}, true
	}
	return seen, any
}
