package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/membership"
	"vertebra/cluster/shard"
	"vertebra/storage"
)

const (
	// watchEvery is the interval between watchdog checks.
	watchEvery = shard.Tick
	// handOverPause is the delay between attempts to transfer a shard's leadership.
	handOverPause = 2 * time.Second
)

// errFull means that there is no disk space for the log. Only a group that is closing sees it.
var errFull = errors.New("cluster: no disk space for the log")

// watchdog is the node's watchdog. It monitors disk latency, disk space and the raft loops, and transfers leadership away
// from an unhealthy node.
type watchdog struct {
	node *Node

	mu    sync.Mutex
	pacer shard.SlowDetector
	room  shard.DiskState
	rules shard.DiskThresholds
	// spaceFreed is closed and replaced when disk space becomes available.
	spaceFreed chan struct{}
	load       membership.Load

	slow, readOnly, stopping atomic.Bool
	// If set, still is a shard whose raft loop is stalled with no disk operation pending.
	stalledShard atomic.Pointer[ShardID]
	// outOfSpace is set after a write fails for lack of space, regardless of the reported free space.
	outOfSpace atomic.Bool
	// abandoned is cancelled if the node closes while a write is waiting for space.
	abandoned context.Context
	abandon   context.CancelFunc
}

func (w *watchdog) begin(n *Node) {
	w.node = n
	w.pacer.Rules = n.config.pace.WithDefaults()
	w.rules = shard.DiskThresholds{Floor: n.config.DiskFloorBytes}
	w.spaceFreed = make(chan struct{})
	w.abandoned, w.abandon = context.WithCancel(context.Background())
}

// run runs the watchdog until ctx is done.
func (w *watchdog) run(ctx context.Context) {
	n := w.node
	var before counters
	var teller loadPublisher
	rates := membership.Load{}
	handing := map[ShardID]time.Time{}
	for {
		now := n.config.Clock.Now()
		if now.Sub(before.at) >= loadEvery {
			// Writes are counted at the leader, and reads where the view is opened.
			counted := counters{at: n.config.Clock.Now(), reads: n.Counts.Views.Load(), processor: processorTime()}
			for _, s := range n.Shards() {
				if r := s.Local.Load(); r != nil {
					counted.writes += r.AsLeader.Led.Load()
				}
			}
			rates = counted.load(before, n.config.Cores)
			before = counted
			w.measureSpace()
		}
		if n.config.CoreWait != nil {
			n.Contention.NoteCoreWait(n.config.CoreWait())
		}
		why := w.check(now)
		load := w.updateLoad(rates)
		if n.Connections.Gossip != nil && teller.due(now, load) {
			n.Connections.Gossip.SetLoad(load)
		}
		n.Workers.Scheduler.SetPeersServing(w.peersServing())
		if why != "" {
			n.shedLeaders(ctx, why, handing)
		}
		select {
		case <-shard.OnTick(n.config.Clock, watchEvery):
		case <-ctx.Done():
			return
		}
	}
}

// peersServing reports whether another live node has announced that it is receiving requests.
func (w *watchdog) peersServing() bool {
	gossip := w.node.Connections.Gossip
	return gossip != nil && slices.ContainsFunc(gossip.Members(), func(m membership.Member) bool {
		return m.Load.Serving && m.Liveness == membership.Alive && m.ID != w.node.config.NodeID
	})
}

// updateLoad adds disk usage and health flags to rates, and stores and returns the result.
func (w *watchdog) updateLoad(rates membership.Load) membership.Load {
	w.mu.Lock()
	defer w.mu.Unlock()
	rates.DiskFreeBytes, rates.DiskUsedBytes = w.load.DiskFreeBytes, w.load.DiskUsedBytes
	rates.ClockAhead, rates.ClockBehind = w.node.Clock.IsAhead(), w.node.Clock.IsBehind()
	rates.Stopping, rates.LinkCut = w.stopping.Load(), w.node.Monitor.HasCutLink()
	rates.Slow, rates.ReadOnly = w.slow.Load() || rates.ClockBehind || rates.Stopping || rates.LinkCut, w.readOnly.Load()
	rates.Serving = w.node.Workers.Scheduler.Serving()
	w.load = rates
	return rates
}

// latest returns the most recently measured load.
func (w *watchdog) latest() membership.Load {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.load
}

// check marks stuck replicas and returns the reason why the node should not lead, or "" if it is healthy.
func (w *watchdog) check(now time.Time) shard.QuarantineCause {
	appending, applying, silent := w.oldest(now)
	w.mu.Lock()
	delay := w.node.Contention.CPUDelay()
	w.pacer.Stall(appending-delay, applying-delay, silent-delay)
	why, began := w.pacer.Check(now)
	full := w.room.ReadOnly
	length := w.pacer.Length
	w.mu.Unlock()
	w.slow.Store(why != "")
	if began {
		w.node.Log.Warn("this node is slow; giving up leadership temporarily", "cause", string(why), "at_least", length)
	}
	switch {
	case full:
		return shard.FullDisk
	case why == "" && w.node.Clock.IsBehind():
		return shard.ClockBehind
	case why == "" && w.node.Monitor.HasCutLink():
		return shard.LinkCut
	}
	return why
}

// oldest marks stuck replicas and returns the ages of the oldest pending append, apply and raft loop probe.
func (w *watchdog) oldest(now time.Time) (appending, applying, silent time.Duration) {
	w.mu.Lock()
	rules := w.pacer.Rules
	rules.Stalled += w.node.Contention.CPUDelay()
	patience := rules.Stalled
	if w.room.Full {
		patience = 1 // on a full disk, any pending append is stuck
	}
	w.mu.Unlock()
	var still *ShardID
	for _, s := range w.node.Shards() {
		r := s.Local.Load()
		if r == nil {
			continue
		}
		a, b := w.since(&r.Pace.Appending, now), w.since(&r.Pace.Applying, now)
		a = max(a, r.Pace.Noting.Since(now))
		c := w.probeLoop(r, now)
		r.Pace.Mark(a >= patience || b >= rules.Stalled+rules.Apply || c >= rules.LoopTimeout())
		if c >= 2*rules.LoopTimeout() && a == 0 && b == 0 {
			still = &r.ID
		}
		appending, applying, silent = max(appending, a), max(applying, b), max(silent, c)
	}
	if w.stalledShard.Swap(still) == nil && still != nil {
		w.node.Log.Error("raft loop is stalled; restart this node", "shard", *still)
	}
	return appending, applying, silent
}

// Hangs reports whether the node has been stalled long enough to justify a transfer even to a slow node. An election
// takes several syncs, so when all disks are slow, transferring after every short stall lengthens the outage.
func (w *watchdog) Hangs() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(w.pacer.AppendStalledBy, w.pacer.ApplyStalledBy, w.pacer.LoopStalledBy) >= 3*w.pacer.Rules.Stalled
}

// stalledFor returns the age of the oldest unfinished append or apply.
func (w *watchdog) stalledFor() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(w.pacer.AppendStalledBy, w.pacer.ApplyStalledBy, 0)
}

func (w *watchdog) since(began *atomic.Int64, now time.Time) time.Duration {
	at := began.Load()
	if at == 0 {
		return 0
	}
	return max(now.Sub(w.node.Started)-time.Duration(at), 0)
}

func (w *watchdog) IsReadOnly() bool { return w.readOnly.Load() }

// Starts implements shard.Disk.
func (w *watchdog) Starts(under *atomic.Int64) time.Duration {
	at := max(w.node.config.Clock.Now().Sub(w.node.Started), 1)
	under.Store(int64(at))
	return at
}

func (w *watchdog) Ends(under *atomic.Int64, began time.Duration, of func(*shard.SlowDetector) *shard.Latencies) {
	now := w.node.config.Clock.Now()
	under.Store(0)
	w.mu.Lock()
	defer w.mu.Unlock()
	of(&w.pacer).Add(now, now.Sub(w.node.Started)-began-w.node.Contention.CPUDelay())
}

// usage queries the file system instead of the store, which blocks while opening on a full disk.
func (w *watchdog) usage() (storage.DiskUsage, error) {
	return storage.DiskUsageOf(w.node.config.FS, w.node.config.Dir)
}

// measureSpace measures free disk space and updates the read-only and full states.
func (w *watchdog) measureSpace() {
	usage, err := w.usage()
	if err != nil || usage.Total == 0 {
		return // an in-memory file system has no size
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	was := w.room
	w.room = w.rules.Next(was, usage.Available, usage.Total)
	if w.outOfSpace.Load() { // stay full until the blocked write can proceed
		w.room = shard.DiskState{ReadOnly: true, Full: true}
	}
	w.load.DiskFreeBytes, w.load.DiskUsedBytes = usage.Available, usage.Total-min(usage.Available, usage.Total)
	w.readOnly.Store(w.room.ReadOnly)
	if was.Full && !w.room.Full {
		close(w.spaceFreed)
		w.spaceFreed = make(chan struct{})
	}
	if was.ReadOnly != w.room.ReadOnly || was.Full != w.room.Full {
		w.node.Log.Warn("disk space state changed", "read_only", w.room.ReadOnly, "takes_no_log", w.room.Full, "available_bytes", usage.Available)
	}
}

// awaitSpace is called by the store when a write fails for lack of space, and blocks other writes. It must not return
// until space is available, because pebble retries a WAL write once and then panics. A closing node therefore abandons
// the write.
func (w *watchdog) awaitSpace() {
	w.outOfSpace.Store(true)
	w.measureSpace()
	for {
		<-w.node.config.Clock.After(loadEvery / 4)
		usage, err := w.usage()
		_, following, _ := w.rules.Levels(usage.Total)
		if (err != nil || usage.Available >= following) &&
			!errors.Is(storage.ProbeFreeSpace(w.node.config.FS, w.node.config.Dir), storage.ErrNoSpace) {
			w.outOfSpace.Store(false)
			return
		}
		if w.node.Background.Ctx.Err() != nil {
			w.abandon()
		}
	}
}

// WaitForLogSpace waits until there is space to append, or returns errFull if ctx is done first. It blocks instead of
// failing because raft deletes a conflicting suffix before it appends, and overestimates its last index if the append
// fails.
func (w *watchdog) WaitForLogSpace(ctx context.Context) error {
	for {
		w.mu.Lock()
		full, roomy := w.room.Full, w.spaceFreed
		w.mu.Unlock()
		if !full {
			return nil
		}
		select {
		case <-roomy:
		case <-ctx.Done():
			return errFull
		}
	}
}

// shedLeaders transfers the node's leaderships to healthier voters. It keeps any shard that has none.
func (n *Node) shedLeaders(ctx context.Context, why shard.QuarantineCause, handing map[ShardID]time.Time) {
	now := n.config.Clock.Now()
	for _, s := range n.Shards() {
		r := s.Local.Load()
		if r == nil || r.Group() == nil || !r.Group().IsLeader() {
			continue
		}
		pause := handOverPause
		if r.Pace.IsStuck.Load() {
			pause /= 4 // the last attempt may have gone through the stuck raft loop
		}
		if now.Sub(handing[s.ID]) < pause {
			continue
		}
		to := r.Successor()
		if to.ID == "" {
			continue
		}
		handing[s.ID] = now
		n.Background.Run(func() { n.handOver(ctx, r, to, why) })
	}
}

// handOver transfers one shard's leadership. The local replica may not learn of success in time, because it must first
// persist the new term, so handOver also checks the target's term.
func (n *Node) handOver(ctx context.Context, r *shard.Replica, to raft.Server, why shard.QuarantineCause) {
	handing, cancel := context.WithTimeout(ctx, handOverPause)
	defer cancel()
	term := r.Group().Term()
	if n.electionStarted(handing, r, to, term) {
		return // an earlier attempt succeeded
	}
	began := n.config.Clock.Now()
	err := n.transfer(handing, r, to)
	log := n.Log.With("shard", r.ID, "to", string(to.ID), "cause", string(why), "took", n.config.Clock.Now().Sub(began))
	if err != nil && !n.electionStarted(ctx, r, to, term) {
		log.Info("leadership was not handed over", "error", err)
		return
	}
	n.metrics.handOvers.WithLabelValues(string(why)).Inc()
	log.Warn("transferred leadership because this node is unhealthy")
}

// transfer asks a voter to take over. It bypasses raft if the raft loop is stuck, or if the disk is full and a recent
// failure with that voter forbids another raft transfer (see shard.Replica.Transfer). A full leader accepts no writes,
// so it cannot wait; for the same reason, the voter soon has the whole log and wins.
func (n *Node) transfer(ctx context.Context, r *shard.Replica, to raft.Server) error {
	if r.Pace.IsStuck.Load() || n.watch.readOnly.Load() && !r.AsLeader.Transfers.May(string(to.ID), r.Clock.Base.Now()) {
		return r.Group().Membership.TriggerElection(ctx, string(to.ID))
	}
	moving, done := r.Pace.UntilStuck(ctx) // the raft loop may stall during the transfer
	defer done()
	return r.Transfer(moving, string(to.ID))
}

// electionStarted reports whether the target's term is later than the given one. If so, an election has already started, and
// another must not be triggered.
func (n *Node) electionStarted(ctx context.Context, r *shard.Replica, to raft.Server, than uint64) bool {
	asking, cancel := context.WithTimeout(ctx, handOverPause)
	defer cancel()
	term, err := n.Peers.CurrentTerm(asking, uint32(r.ID), string(to.ID), string(to.Address))
	return err == nil && term > than
}
