package control

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"time"

	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// Control is a node's control plane. It bootstraps or joins the cluster, tracks the control group's state, and executes
// operator commands.
type Control struct {
	Host  *shard.Host
	Table *shard.Table
	Jobs  *jobs.Supervisor

	// These parts execute operator commands. They have no state of their own.
	Operator Operator
	Sizing   Sizing
	Comparer Comparer

	Connections Connections
	Directory   Directory
	Monitor     *Monitor
	First       placement.Placement // the initial placement, on bootstrap nodes
	config      Config
	changed     <-chan struct{}  // wakes planLoop when the directory changes
	identity    placement.Server // this node
	formed      formation
	// registered is set once this node's lease setting is stored in the control group and all earlier writes are
	// visible locally.
	registered atomic.Bool
	failed     chan error
}

// New creates a Control and installs its peer transport and directory in h. Call Connect next.
func New(h *shard.Host, t *shard.Table, all *jobs.Supervisor, c Config) *Control {
	g := &Control{Host: h, Table: t, Jobs: all, config: c, failed: make(chan error, 1)}
	g.Connections.host, g.Connections.gossiping = h, make(chan struct{})
	g.Monitor = newMonitor(h, t, &g.Directory, &g.Connections, c.Stalled)
	g.Connections.directory, g.Connections.relayFor = &g.Directory, g.Monitor.links.Relay
	g.Operator, g.Sizing, g.Comparer = Operator{g}, Sizing{g}, Comparer{g}
	g.changed = g.Directory.Watch()
	h.Peers, h.Places, h.EarlierLeases = &g.Connections, &g.Directory, g.honoursLeases
	return g
}

// ContactPeers starts contacting peers, and keeps trying until end is called. Call it before opening replicas: a leader needs
// the peers' clocks, and a replica whose corrupt state was discarded needs peers in order to open.
func (g *Control) ContactPeers() (end func()) {
	if g.config.Network == nil {
		return func() {}
	}
	g.Host.Background.Run(func() { clockWatch{g}.clockLoop(g.Host.Background.Ctx) })
	opening, end := context.WithCancel(g.Host.Background.Ctx)
	startup{g}.rejoinGossip(opening)
	return end
}

// StartLoops starts the background loops, which run until the node closes.
func (g *Control) StartLoops() {
	g.Host.Background.Run(func() { g.planLoop(g.Host.Background.Ctx) })
	if g.config.Network == nil {
		return
	}
	startup{g}.rejoinGossip(g.Host.Background.Ctx) // now including the addresses in the control group
	g.Monitor.start()
	if g.config.Exchange != nil {
		g.Host.Background.Run(func() { g.exchangeLoop(g.Host.Background.Ctx, g.config.Exchange) })
	}
}

// Failed returns a channel that receives the node's first fatal error.
func (g *Control) Failed() <-chan error { return g.failed }

// Fail reports a fatal error.
func (g *Control) Fail(err error) {
	g.Host.Log.Error("fatal error; stopping the node", "error", err)
	select {
	case g.failed <- err:
	default:
	}
}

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

func (g *Control) setClock(ctx context.Context, next func(time.Duration) time.Duration) error {
	return g.setRecord(ctx, clockKey(), func(old []byte) ([]byte, error) {
		return binary.AppendVarint(nil, int64(next(time.Duration(clockOffset(old))))), nil
	})
}

// setRecord updates a control group record in a transaction. change may be called more than once, and returns nil to
// leave the record unchanged.
func (g *Control) setRecord(ctx context.Context, key record.Key, change func(old []byte) ([]byte, error)) error {
	_, err := g.Table.Update(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		err = changeRecord(&m, v, key, change)
		return m, err
	})
	return err
}

// changeRecord adds a conditional update of one record to m. change is as for setRecord.
func changeRecord(m *record.Mutation, v record.Reader, key record.Key, change func(old []byte) ([]byte, error)) error {
	old, _, err := v.Get(key)
	if err != nil {
		return err
	}
	body, err := change(old.Body)
	if err != nil || body == nil {
		return err
	}
	m.Reads = append(m.Reads, record.Read{Key: key, Version: old.Version})
	m.Writes = append(m.Writes, record.Write{Key: key, Version: old.Version + 1, Body: body})
	return nil
}

// Wipe deletes all data except the tables in keep, including postings, outcomes, events and the search index, and
// resets the shards' timestamps. Only the sandbox calls it.
func (g *Control) Wipe(ctx context.Context, keep ...record.Table) error {
	keep = append(keep, record.Settings, record.ShardComposites)
	for _, s := range g.Table.Shards() {
		result, err := s.Propose(ctx, record.Command{Kind: record.KindWipe, Keep: keep}, shard.Turn{})
		if err != nil {
			return err
		} else if result.Conflict != nil { // it was frozen
			return shard.ErrMoved
		}
	}
	return nil
}
