package control

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// Control is a node's control plane. It assembles the parts, runs their loops and dispatches RPCs to them. It also does
// the work that needs most of them: following the control group, admitting nodes and describing the cluster. No part
// holds the Control, and each guards its own state.
type Control struct {
	Host   *shard.Host
	Table  *shard.Table
	Router *requests.Router
	Jobs   *jobs.Supervisor

	// These parts execute operator commands.
	Operator *Operator
	Sizing   *Sizing
	Centres  *Centres
	Versions *Versions
	Comparer *Comparer

	Connections Connections
	Directory   Directory
	Monitor     *Monitor

	config       Config
	records      recordStore
	checksums    replicaChecksums
	fatal        *fatalError
	startup      *startup
	registration *registration
	poller       *poller
	steps        *stepRunner
	planner      *planner
	changed      <-chan struct{} // wakes planLoop when the directory changes

	// sizes is written by measureLoop, history by planLoop, and space by each status. All are nil until then.
	sizes   atomic.Pointer[shardSizes]
	history atomic.Pointer[placement.MoveHistory]
	space   atomic.Pointer[placement.Space]
}

// New creates a Control. The caller passes Connections and Directory to [shard.Host.SetCluster], and
// then calls Connect.
func New(h *shard.Host, router *requests.Router, all *jobs.Supervisor, c Config) *Control {
	t := router.Table
	g := &Control{
		Host: h, Table: t, Router: router, Jobs: all,
		config: c, records: recordStore{router}, checksums: replicaChecksums{h, t}, fatal: newFatalError(h.Log),
	}
	directory, peers, now := &g.Directory, &g.Connections, h.Clock.Now
	visible := func(ctx context.Context, id base.ShardID) (uint64, error) { return t.ShardByID(id).VisibleNow(ctx) }
	g.changed = directory.Watch()
	g.Monitor = newMonitor(h, t, directory, peers, c.Stalled)
	*peers = Connections{host: h, directory: directory, gossiping: make(chan struct{})}

	g.startup = newStartup(h, t, directory, peers, c, g.fatal)
	g.Versions = newVersions(g.records, directory, peers, h.Clock.Base, c.Knows, c.HoldVersion)
	g.registration = newRegistration(router, directory, peers, g.startup, g.Versions, h.ReadLeases, g.fatal)

	g.poller = newPoller(h, t, directory, peers, g.groups, c.Load)
	g.steps = newStepRunner(h, t, c.Open)
	g.planner = newPlanner(g.records, directory, now, peers, g.poller, g.steps, t.Claims, h.Log)

	g.Operator = newOperator(g.records, directory, now, peers.Alive, g.steps.transfer)
	g.Sizing = newSizing(g.records, directory, now, visible, g.BootstrapInfo)
	g.Centres = newCentres(g.records, directory, now)
	g.Comparer = newComparer(g.checksums, directory, peers.Alive, h.Clock.Base)
	return g
}

// ContactPeers starts contacting peers, and keeps trying until end is called. Call it before opening replicas: a leader
// needs the peers' clocks, and a replica whose corrupt state was discarded needs peers in order to open.
func (g *Control) ContactPeers() (end func()) {
	if g.config.Network == nil {
		return func() {}
	}
	clocks := newClockWatch(g.startup.identity.Node, &g.Host.Clock, &g.Connections, &g.Directory, g.Host.Log)
	g.Host.Background.Run(func() { clocks.run(g.Host.Background.Ctx) })
	opening, end := context.WithCancel(g.Host.Background.Ctx)
	g.startup.rejoinGossip(opening)
	return end
}

// StartLoops starts the background loops, which run until the node closes.
func (g *Control) StartLoops() {
	g.Host.Background.Run(func() { g.planLoop(g.Host.Background.Ctx) })
	if g.config.Network == nil {
		return
	}
	g.startup.rejoinGossip(g.Host.Background.Ctx) // now including the addresses in the control group
	g.Monitor.start()
	g.Host.Background.Run(func() { g.startup.witness.run(g.Host.Background.Ctx) })
	g.Host.Background.Run(func() { g.measureLoop(g.Host.Background.Ctx) })
	if g.config.Exchange != nil {
		g.Host.Background.Run(func() { g.exchangeLoop(g.Host.Background.Ctx, g.config.Exchange) })
	}
}

// Failed returns a channel that receives the node's first fatal error.
func (g *Control) Failed() <-chan error { return g.fatal.first }

// Fail reports a fatal error.
func (g *Control) Fail(err error) { g.fatal.report(err) }

// Now returns the cluster time, the source of all record timestamps. Never compare it with the system clock.
func (g *Control) Now() time.Time { return g.Host.Clock.Now() }

// AdvanceClock moves the cluster clock forward on every node, then waits for the timers that become due and for their
// events; see jobs.Supervisor.RunDue. Only the sandbox calls it.
func (g *Control) AdvanceClock(ctx context.Context, by time.Duration) error {
	if err := g.setClock(ctx, func(offset time.Duration) time.Duration { return offset + by }); err != nil {
		return err
	}
	return g.Jobs.RunDue(ctx)
}

// ResetClock clears the cluster clock's offset. Wipe must follow, because only it resets the shards' timestamps.
func (g *Control) ResetClock(ctx context.Context) error {
	return g.setClock(ctx, func(time.Duration) time.Duration { return 0 })
}

// setClock changes the clock's offset, and waits until this node uses it. The write alone waits only for the leader, and
// the caller goes on to wait for the timers that are due by this node's clock.
func (g *Control) setClock(ctx context.Context, next func(time.Duration) time.Duration) error {
	err := g.records.set(ctx, clockKey(), func(old []byte) ([]byte, error) {
		return binary.AppendVarint(nil, int64(next(time.Duration(clockOffset(old))))), nil
	})
	if err != nil {
		return err
	}
	return g.records.AwaitControl(ctx)
}

// Wipe deletes all data except the tables in keep, including postings, outcomes, events and the search index, and
// resets the shards' timestamps. Only the sandbox calls it.
func (g *Control) Wipe(ctx context.Context, keep ...record.Table) error {
	keep = append(keep, record.Settings, record.ShardComposites)
	for _, s := range g.Table.Shards() {
		result, err := s.Propose(ctx, record.Command{Kind: record.KindWipe, Keep: keep})
		if err != nil {
			return err
		} else if result.Conflict != nil { // it was frozen
			return base.ErrMoved
		}
	}
	return nil
}
