package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/base"
	"vertebra/cluster/health"
	"vertebra/cluster/membership"
	"vertebra/cluster/shard"
)

const (
	// watchEvery is the interval between watchdog checks.
	watchEvery = shard.Tick
	// handOverPause is the delay between attempts to transfer a shard's leadership.
	handOverPause = 2 * time.Second
)

// errRaftStalled means that a raft loop is blocked on neither the disk nor the state machine, which indicates a bug.
var errRaftStalled = errors.New("raft loop is stalled on this node: restart it")

// watchdog checks the disk, the clock and the raft loops, gossips the node's load and health, and transfers leadership
// away from an unhealthy node. Only the goroutine in run writes its state, except for stopping.
type watchdog struct {
	host   *shard.Host
	table  *shard.Table
	clock  shard.Clock
	disk   *diskMonitor
	config watchdogConfig

	headroom       headroom
	handOvers      *prometheus.CounterVec
	lastHandOver   map[base.ShardID]time.Time // read only by run
	slow, stopping atomic.Bool
	// If set, stalledShard is a shard whose raft loop is stalled with no disk operation pending.
	stalledShard atomic.Pointer[base.ShardID]

	mu   sync.Mutex // guards load
	load membership.Load
}

// watchdogConfig is what a [watchdog] needs from the rest of the node.
type watchdogConfig struct {
	nodeID       string
	cores        int
	coreWait     func() time.Duration // may be nil
	coresAreBusy func() bool          // may be nil
	hasCutLink   func() bool
	checkReady   func() error
	localViews   func() uint64
	// roundTrip returns the smoothed round trip to a server, and shortestRoundTrip the shortest recent one.
	roundTrip, shortestRoundTrip func(server string) (time.Duration, bool)
}

func newWatchdog(table *shard.Table, disk *diskMonitor, config watchdogConfig) *watchdog {
	handOvers := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "vertebra_cluster_watchdog_handovers_total",
		Help: "Leaderships handed over because this node is slow, stuck, full or still copying, or its clock is behind.",
	}, []string{"cause"})
	for _, cause := range health.Causes() {
		handOvers.WithLabelValues(string(cause)) // increase() misses the first event of a series that starts at 1
	}
	return &watchdog{
		host:         table.Host,
		table:        table,
		clock:        table.Host.Clock.Base,
		disk:         disk,
		config:       config,
		headroom:     headroom{host: table.Host, table: table, disk: disk, config: config},
		handOvers:    handOvers,
		lastHandOver: map[base.ShardID]time.Time{},
	}
}

// run runs the watchdog until ctx is done. gossip is nil on a standalone node.
func (w *watchdog) run(ctx context.Context, gossip *membership.Gossip) {
	var before counters
	var publisher loadPublisher
	var rates membership.Load
	for {
		now := w.clock.Now()
		if now.Sub(before.at) >= loadEvery {
			sample := w.sample()
			rates, before = sample.load(before, w.config.cores), sample
			w.disk.measureSpace()
			if gossip != nil {
				w.headroom.measure(now, rates, gossip.Members())
			}
		}
		if w.config.coreWait != nil {
			w.disk.recordCoreWait(w.config.coreWait())
		}
		cause := w.check(now)
		w.updateLoad(rates)
		if load := w.latest(); gossip != nil && publisher.due(now, load) {
			gossip.SetLoad(load)
		}
		w.host.Workers.Scheduler.SetPeersServing(w.peersServing(gossip) && !w.headroom.isUnused)
		w.shedLeaders(ctx, cause)
		select {
		case <-shard.OnTick(w.clock, watchEvery):
		case <-ctx.Done():
			return
		}
	}
}

// sample reads the node's counters. Writes are counted at the leader, and reads where the view is opened.
func (w *watchdog) sample() counters {
	c := counters{at: w.clock.Now(), reads: w.config.localViews(), processor: processorTime()}
	for _, s := range w.table.Shards() {
		if r := s.Local(); r != nil {
			c.writes += r.CommittedAsLeader()
		}
	}
	return c
}

// peersServing reports whether another live node has announced that it is receiving requests.
func (w *watchdog) peersServing(gossip *membership.Gossip) bool {
	return gossip != nil && slices.ContainsFunc(gossip.Members(), func(m membership.Member) bool {
		return m.Load.Serving && m.Liveness == membership.Alive && m.ID != w.config.nodeID
	})
}

// updateLoad adds the health flags to the rates in load, and stores the result.
func (w *watchdog) updateLoad(load membership.Load) {
	load.ClockAhead, load.ClockBehind = w.host.Clock.IsAhead(), w.host.Clock.IsBehind()
	load.Stopping = w.stopping.Load()
	load.LinkCut = w.config.hasCutLink()
	load.Slow = w.isSlow() || load.ClockBehind || load.Stopping || load.LinkCut
	load.Saturated = w.disk.contention.isSaturated()
	load.DiskQueued = w.headroom.diskQueued
	load.ReadOnly = w.disk.IsReadOnly()
	load.Serving = w.host.Workers.Scheduler.Serving()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.load = load
}

// latest returns the most recently measured load.
func (w *watchdog) latest() membership.Load {
	w.mu.Lock()
	load := w.load
	w.mu.Unlock()
	load.DiskFreeBytes, load.DiskUsedBytes = w.disk.space()
	return load
}

// announceStop asks the other nodes, with the next load, not to make this one a leader.
func (w *watchdog) announceStop() { w.stopping.Store(true) }

// isSlow reports whether the last check found the node quarantined for slowness.
func (w *watchdog) isSlow() bool { return w.slow.Load() }

// checkStalled implements [Node.CheckStalled].
func (w *watchdog) checkStalled() error {
	if id := w.stalledShard.Load(); id != nil {
		return fmt.Errorf("%w (shard %d)", errRaftStalled, *id)
	}
	return nil
}

// check marks stuck replicas and returns the reason why the node should not lead, or "" if it is healthy.
func (w *watchdog) check(now time.Time) health.QuarantineCause {
	cause := w.disk.assess(now, w.markStuck(now))
	w.slow.Store(cause != "")
	switch {
	case w.disk.IsReadOnly():
		return health.FullDisk
	case cause == "" && w.host.Clock.IsBehind():
		return health.ClockBehind
	case cause == "" && w.config.hasCutLink():
		return health.LinkCut
	}
	return cause
}

// markStuck marks stuck replicas and returns the longest waits in progress.
func (w *watchdog) markStuck(now time.Time) (longest waits) {
	limit := w.disk.stuckAfter()
	var stalled *base.ShardID
	for _, s := range w.table.Shards() {
		r := s.Local()
		if r == nil {
			continue
		}
		appending, applying := r.DiskWaits(now)
		probing := r.ProbeRaftLoop(now)
		r.MarkStuck(appending >= limit.append || applying >= limit.apply || probing >= limit.raftLoop)
		if probing >= 2*limit.raftLoop && appending == 0 && applying == 0 {
			stalled = &r.ID
		}
		longest = waits{max(longest.append, appending), max(longest.apply, applying), max(longest.raftLoop, probing)}
	}
	if w.stalledShard.Swap(stalled) == nil && stalled != nil {
		w.host.Log.Error("raft loop is stalled; restart this node", "shard", *stalled)
	}
	return longest
}

// shedLeaders transfers leaderships to healthier voters: all if nodeCause is set, and otherwise those of replicas that
// lack their state. It keeps any shard that has no such voter.
func (w *watchdog) shedLeaders(ctx context.Context, nodeCause health.QuarantineCause) {
	now := w.clock.Now()
	for _, s := range w.table.Shards() {
		r := s.Local()
		if r == nil || r.Group() == nil || !r.Group().IsLeader() {
			continue
		}
		cause, pause := nodeCause, handOverPause
		if r.LacksState() {
			cause = health.Copying
		}
		if r.IsStuck() || r.LacksState() {
			pause /= 4 // the shard serves nothing meanwhile
		}
		if cause == "" || now.Sub(w.lastHandOver[s.ID]) < pause {
			continue
		}
		to := r.Successor()
		if to.ID == "" {
			continue
		}
		w.lastHandOver[s.ID] = now
		w.host.Background.Run(func() { w.handOver(ctx, r, to, cause) })
	}
}

// handOver transfers one shard's leadership. The local replica may not learn of success in time, because it must first
// persist the new term, so handOver also checks the target's term.
func (w *watchdog) handOver(ctx context.Context, r *shard.Replica, to raft.Server, cause health.QuarantineCause) {
	bounded, cancel := context.WithTimeout(ctx, handOverPause)
	defer cancel()
	term := r.Group().Term()
	if w.electionStarted(bounded, r, to, term) {
		return // an earlier attempt succeeded
	}
	began := w.clock.Now()
	err := w.transfer(bounded, r, to, cause)
	log := w.host.Log.With("shard", r.ID, "to", string(to.ID), "cause", string(cause), "took", w.clock.Now().Sub(began))
	if err != nil && !w.electionStarted(ctx, r, to, term) {
		log.Info("leadership was not handed over", "error", err)
		return
	}
	w.handOvers.WithLabelValues(string(cause)).Inc()
	log.Warn("transferred leadership because this node is unhealthy")
}

// transfer asks a voter to take over. It bypasses raft if the replica is stuck or lacks its state, or if the disk is
// full and a recent failure with that voter forbids another raft transfer (see shard.Replica.Transfer). Such a leader
// accepts no writes, so it cannot wait; for the same reason, the voter soon has the whole log and wins.
func (w *watchdog) transfer(ctx context.Context, r *shard.Replica, to raft.Server, cause health.QuarantineCause) error {
	fullAndBarred := w.disk.IsReadOnly() && !r.AsLeader.Transfers.May(string(to.ID), r.Clock.Base.Now())
	if r.IsStuck() || r.LacksState() || fullAndBarred {
		return r.Group().Membership.TriggerElection(ctx, string(to.ID))
	}
	moving, done := r.UntilStuck(ctx) // the raft loop may stall during the transfer
	defer done()
	if cause == health.LinkCut { // the link may have recovered, while one of the target's has failed
		return r.TransferIfBetter(moving, string(to.ID))
	}
	return r.Transfer(moving, string(to.ID))
}

// electionStarted reports whether the target's term is later than the given one. If so, an election has already started, and
// another must not be triggered.
func (w *watchdog) electionStarted(ctx context.Context, r *shard.Replica, to raft.Server, than uint64) bool {
	bounded, cancel := context.WithTimeout(ctx, handOverPause)
	defer cancel()
	term, err := w.host.Peers.CurrentTerm(bounded, uint32(r.ID), string(to.ID), string(to.Address))
	return err == nil && term > than
}
