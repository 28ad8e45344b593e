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

// Control is a node's part in the control group, which says who belongs to the cluster, where shards are and what time it
// is: how the node came to its cluster, what is known here of the others, and what operators ask for.
type Control struct {
	*shard.Host
	*shard.Table
	*jobs.All
	sizing
	Connections Connections
	Directory   Directory
	First       placement.Placement // that of the founders
	config      Config
	changed     <-chan struct{}  // told of each change of the directory, for planLoop
	identity    placement.Server // this node
	formed      formation
	// registered: what this node is and does stands in the control group, and what stood there
	// before is known here.
	registered atomic.Bool
	failed     chan error
}

// New gives the host its way to the others, and what the control group says. Connect comes next.
func New(h *shard.Host, t *shard.Table, all *jobs.All, c Config) *Control {
	g := &Control{Host: h, Table: t, All: all, config: c, failed: make(chan error, 1)}
	g.Connections.host, g.Connections.gossiping = h, make(chan struct{})
	g.sizing = sizing{g}
	g.changed = g.Directory.Watch()
	h.Peers, h.Places, h.EarlierLeases = &g.Connections, &g.Directory, g.heedsLeases
	return g
}

// Reach has the others known while the replicas are opened: one that leads waits for their clocks, and one whose state was
// put aside needs them to open. The search for them goes on until the function that it returns is called.
func (g *Control) Reach() (end func()) {
	if g.config.Network == nil {
		return func() {}
	}
	g.Run(func() { clockWatch{g}.clockLoop(g.Ctx) })
	opening, end := context.WithCancel(g.Ctx)
	arrival{g}.rejoinGossip(opening)
	return end
}

// Tend begins what goes on until the node closes.
func (g *Control) Tend() {
	g.Run(func() { g.planLoop(g.Ctx) })
	if g.config.Network == nil {
		return
	}
	arrival{g}.rejoinGossip(g.Ctx) // at the addresses that the control group knows, too
	if g.config.Telling != nil {
		g.Run(func() { g.tellLoop(g.Ctx, g.config.Telling) })
	}
}

// Failed yields the first error after which the node cannot go on.
func (g *Control) Failed() <-chan error { return g.failed }

// Fail is told that the node cannot go on.
func (g *Control) Fail(err error) {
	g.Log.Error("the node cannot go on", "error", err)
	select {
	case g.failed <- err:
	default:
	}
}

// Now is the cluster's time: what every time in a record is taken from. Never
// compare it with the machine's own clock.
func (g *Control) Now() time.Time { return g.Clock.Now() }

// AdvanceClock moves the cluster's clock forward, on every node, and returns when
// every timer has run that is due by then, and the events are delivered that they made;
// see jobs.All.RunDue. Only the sandbox calls it.
func (g *Control) AdvanceClock(ctx context.Context, by time.Duration) error {
	if err := g.setClock(ctx, func(offset time.Duration) time.Duration { return offset + by }); err != nil {
		return err
	}
	return g.RunDue(ctx)
}

// ResetClock puts the cluster's clock back to the machine's. The shards' own times
// go back only with Wipe, which must follow.
func (g *Control) ResetClock(ctx context.Context) error {
	return g.setClock(ctx, func(time.Duration) time.Duration { return 0 })
}

func (g *Control) setClock(ctx context.Context, next func(time.Duration) time.Duration) error {
	return g.setRecord(ctx, clockKey(), func(old []byte) ([]byte, error) {
		return binary.AppendVarint(nil, int64(next(time.Duration(clockOffset(old))))), nil
	})
}

// setRecord makes a record of the control group another one. The change may be asked for
// again, with a later record; nil leaves the record as it is.
func (g *Control) setRecord(ctx context.Context, key record.Key, change func(old []byte) ([]byte, error)) error {
	_, err := g.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		err = changeRecord(&m, v, key, change)
		return m, err
	})
	return err
}

// changeRecord adds to a mutation what makes a record another one, as setRecord does.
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

// Wipe empties every shard, postings, outcomes, events and the search index
// included, but for the records of the tables in keep. Shard times start again. Only
// the sandbox calls it.
func (g *Control) Wipe(ctx context.Context, keep ...record.Table) error {
	keep = append(keep, record.Settings, record.ShardComposites)
	for _, s := range g.Shards() {
		result, err := s.Propose(ctx, record.Command{Kind: record.KindWipe, Keep: keep}, shard.Turn{})
		if err != nil {
			return err
		} else if result.Conflict != nil { // it was frozen
			return shard.ErrMoved
		}
	}
	return nil
}
