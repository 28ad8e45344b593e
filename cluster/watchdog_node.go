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
	// watchEvery is how often the watchdog looks.
	watchEvery = shard.Tick
	// handOverPause is how long a shard's leadership rests between two tries to hand it over.
	handOverPause = 2 * time.Second
)

// errFull: the disk has no room for the log. It is seen only by a group that is closing.
var errFull = errors.New("cluster: no disk space for the log")

// watch is what a node knows of its own health.
type watch struct {
	node *Node

	mu    sync.Mutex
	pacer shard.Pacer
	room  shard.RoomState
	rules shard.RoomRules
	// roomy is closed and replaced when there is room again.
	roomy chan struct{}
	load  membership.Load

	slow, readOnly atomic.Bool
	// still is a shard whose main loop stands still although no disk is waited for; nil: none.
	still atomic.Pointer[ShardID]
	// refused: a write found no room, whatever the disk says of itself.
	refused atomic.Bool
	// abandoned ends when the node closes while a write waits for room.
	abandoned context.Context
	abandon   context.CancelFunc
}

func (w *watch) begin(n *Node) {
	w.node = n
	w.pacer.Rules = n.config.pace.WithDefaults()
	w.rules = shard.RoomRules{Floor: n.config.DiskFloorBytes}
	w.roomy = make(chan struct{})
	w.abandoned, w.abandon = context.WithCancel(context.Background())
}

// run watches until the context ends.
func (w *watch) run(ctx context.Context) {
	n := w.node
	var before counters
	var teller loadTeller
	rates := membership.Load{}
	handing := map[ShardID]time.Time{}
	for {
		now := n.config.Clock.Now()
		if now.Sub(before.at) >= loadEvery {
			// What the node has done so far: the writes of shards that it leads, and the views that were opened here.
			counted := counters{at: n.config.Clock.Now(), reads: n.Counts.Views.Load(), processor: processorTime()}
			for _, s := range n.Shards() {
				if r := s.Held.Load(); r != nil {
					counted.writes += r.Led.Load()
				}
			}
			rates = counted.load(before, n.config.Cores)
			before = counted
			w.measureRoom()
		}
		if n.config.CoreWait != nil {
			n.NoteCoreWait(n.config.CoreWait())
		}
		why := w.look(now)
		load := w.say(rates)
		if n.Connections.Gossip != nil && teller.due(now, load) {
			n.Connections.Gossip.SetLoad(load)
		}
		n.Scheduler.SetPeersServing(w.peersServing())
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
func (w *watch) peersServing() bool {
	gossip := w.node.Connections.Gossip
	return gossip != nil && slices.ContainsFunc(gossip.Members(), func(m membership.Member) bool {
		return m.Load.Serving && m.Liveness == membership.Alive && m.ID != w.node.config.NodeID
	})
}

// say completes a load with what the node may do.
func (w *watch) say(rates membership.Load) membership.Load {
	w.mu.Lock()
	defer w.mu.Unlock()
	rates.DiskFreeBytes, rates.DiskUsedBytes = w.load.DiskFreeBytes, w.load.DiskUsedBytes
	rates.ClockAhead, rates.ClockBehind = w.node.Clock.IsAhead(), w.node.Clock.IsBehind()
	rates.Slow, rates.ReadOnly = w.slow.Load() || rates.ClockBehind, w.readOnly.Load()
	rates.Serving = w.node.Scheduler.Serving()
	w.load = rates
	return rates
}

// latest is the load that was said last.
func (w *watch) latest() membership.Load {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.load
}

// look marks the replicas that are stuck, and returns why the node must not lead.
func (w *watch) look(now time.Time) shard.Cause {
	appending, applying, silent := w.oldest(now)
	w.mu.Lock()
	delay := w.node.CPUDelay()
	w.pacer.Stall(appending-delay, applying-delay, silent-delay)
	why, began := w.pacer.Look(now)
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
	}
	return why
}

// oldest returns for how long the oldest append and apply are under way, and how long a main loop has been silent.
func (w *watch) oldest(now time.Time) (appending, applying, silent time.Duration) {
	w.mu.Lock()
	rules := w.pacer.Rules
	rules.Stalled += w.node.CPUDelay()
	patience := rules.Stalled
	if w.room.Full {
		patience = 1 // it is known what is waited for
	}
	w.mu.Unlock()
	var still *ShardID
	for _, s := range w.node.Shards() {
		r := s.Held.Load()
		if r == nil {
			continue
		}
		a, b := w.since(&r.Pace.Appending, now), w.since(&r.Pace.Applying, now)
		a = max(a, r.Pace.Noting.Since(now))
		c := w.silence(r, now)
		r.Pace.Mark(a >= patience || b >= rules.Stalled+rules.Apply || c >= rules.Silence())
		if c >= 2*rules.Silence() && a == 0 && b == 0 {
			still = &r.ID
		}
		appending, applying, silent = max(appending, a), max(applying, b), max(silent, c)
	}
	if w.still.Swap(still) == nil && still != nil {
		w.node.Log.Error("raft loop is stalled; restart this node", "shard", *still)
	}
	return appending, applying, silent
}

// Hangs reports whether the disk has stood still for longer than another leader is worth that is slow itself: an
// election takes several syncs. Where all disks were slow, and stood still for 1.4 s now and then, shards were
// handed over each time, and took no writes for up to 12 s.
func (w *watch) Hangs() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(w.pacer.AppendStalledBy, w.pacer.ApplyStalledBy, w.pacer.LoopStalledBy) >= 3*w.pacer.Rules.Stalled
}

func (w *watch) since(began *atomic.Int64, now time.Time) time.Duration {
	at := began.Load()
	if at == 0 {
		return 0
	}
	return max(now.Sub(w.node.Started)-time.Duration(at), 0)
}

func (w *watch) IsReadOnly() bool { return w.readOnly.Load() }

// Starts implements Disk.
func (w *watch) Starts(under *atomic.Int64) time.Duration {
	at := max(w.node.config.Clock.Now().Sub(w.node.Started), 1)
	under.Store(int64(at))
	return at
}

func (w *watch) Ends(under *atomic.Int64, began time.Duration, of func(*shard.Pacer) *shard.Latencies) {
	now := w.node.config.Clock.Now()
	under.Store(0)
	w.mu.Lock()
	defer w.mu.Unlock()
	of(&w.pacer).Note(now, now.Sub(w.node.Started)-began-w.node.CPUDelay())
}

// usage is asked of the file system, since a store that opens on a full disk waits too.
func (w *watch) usage() (storage.DiskUsage, error) {
	return storage.DiskUsageOf(w.node.config.FS, w.node.config.Dir)
}

// measureRoom asks how full the disk is.
func (w *watch) measureRoom() {
	usage, err := w.usage()
	if err != nil || usage.Total == 0 {
		return // a file system in memory has no size
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	was := w.room
	w.room = w.rules.Next(was, usage.Available, usage.Total)
	if w.refused.Load() { // until the write that found no room has found some
		w.room = shard.RoomState{ReadOnly: true, Full: true}
	}
	w.load.DiskFreeBytes, w.load.DiskUsedBytes = usage.Available, usage.Total-min(usage.Available, usage.Total)
	w.readOnly.Store(w.room.ReadOnly)
	if was.Full && !w.room.Full {
		close(w.roomy)
		w.roomy = make(chan struct{})
	}
	if was.ReadOnly != w.room.ReadOnly || was.Full != w.room.Full {
		w.node.Log.Warn("disk space state changed", "read_only", w.room.ReadOnly, "takes_no_log", w.room.Full, "available_bytes", usage.Available)
	}
}

// awaitRoom is called by the store when a write found no room; others wait meanwhile. It returns when there is some, and
// not before: pebble tries a write of its log once more, and then panics. So a node that closes leaves the write behind.
func (w *watch) awaitRoom() {
	w.refused.Store(true)
	w.measureRoom()
	for {
		<-w.node.config.Clock.After(loadEvery / 4)
		usage, err := w.usage()
		_, following, _ := w.rules.Levels(usage.Total)
		if (err != nil || usage.Available >= following) &&
			!errors.Is(storage.TryRoom(w.node.config.FS, w.node.config.Dir), storage.ErrNoSpace) {
			w.refused.Store(false)
			return
		}
		if w.node.Ctx.Err() != nil {
			w.abandon()
		}
	}
}

// RoomForLog returns when there is room to append, and errFull when the context ends
// first. Waiting is kinder than refusing: raft deletes a conflicting suffix before
// it appends, and takes the log for longer than it is when the append is then refused.
func (w *watch) RoomForLog(ctx context.Context) error {
	for {
		w.mu.Lock()
		full, roomy := w.room.Full, w.roomy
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

// shedLeaders hands over what the node leads to voters that are better off. Where nobody
// is, it stays: as slow as all others is no reason to go.
func (n *Node) shedLeaders(ctx context.Context, why shard.Cause, handing map[ShardID]time.Time) {
	now := n.config.Clock.Now()
	for _, s := range n.Shards() {
		r := s.Held.Load()
		if r == nil || r.Group() == nil || !r.Group().IsLeader() {
			continue
		}
		pause := handOverPause
		if r.Pace.IsStuck.Load() {
			pause /= 4 // raft's own way may have been tried before
		}
		if now.Sub(handing[s.ID]) < pause {
			continue
		}
		to := r.Successor()
		if to.ID == "" {
			continue
		}
		handing[s.ID] = now
		n.Run(func() { n.handOver(ctx, r, to, why) })
	}
}

// handOver hands one shard's leadership over: through raft, or past it when its loop is
// stuck. Neither may learn in time that it is done, since for that a term has to be
// written here: the other's term tells.
func (n *Node) handOver(ctx context.Context, r *shard.Replica, to raft.Server, why shard.Cause) {
	handing, cancel := context.WithTimeout(ctx, handOverPause)
	defer cancel()
	term := r.Group().Term()
	if n.elected(handing, r, to, term) {
		return // earlier, and this node will hear of it
	}
	began := n.config.Clock.Now()
	err := n.transfer(handing, r, to)
	log := n.Log.With("shard", r.ID, "to", string(to.ID), "cause", string(why), "took", n.config.Clock.Now().Sub(began))
	if err != nil && !n.elected(ctx, r, to, term) {
		log.Info("leadership was not handed over", "error", err)
		return
	}
	n.metrics.handOvers.WithLabelValues(string(why)).Inc()
	log.Warn("leadership was handed over")
}

// transfer has a voter lead the shard: through raft, unless its loop is stuck, or it has failed
// with that voter a moment ago and must not be asked again (replica.transfer). A full leader
// cannot wait for that to pass, since it takes no writes; for the same reason the voter soon has
// all of the log, and wins.
func (n *Node) transfer(ctx context.Context, r *shard.Replica, to raft.Server) error {
	if r.Pace.IsStuck.Load() || n.watch.readOnly.Load() && !r.Transfers.May(string(to.ID), r.Clock.Base.Now()) {
		return r.Group().Urge(ctx, string(to.ID))
	}
	moving, done := r.Pace.WhileMoving(ctx) // raft's loop may get stuck meanwhile
	defer done()
	return r.Transfer(moving, string(to.ID))
}

// elected reports whether another server is in a later term than this one was: somebody
// has stood for election, may lead already, and must not be told to stand again.
func (n *Node) elected(ctx context.Context, r *shard.Replica, to raft.Server, than uint64) bool {
	asking, cancel := context.WithTimeout(ctx, handOverPause)
	defer cancel()
	term, err := n.Peers.CurrentTerm(asking, uint32(r.ID), string(to.ID), string(to.Address))
	return err == nil && term > than
}
