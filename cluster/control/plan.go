package control

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

const (
	// planEvery is the interval between planning rounds, and planSoon is the interval after a change.
	planEvery = time.Second
	planSoon  = 100 * time.Millisecond
	// planTimeout is the timeout for one round, including its move steps.
	planTimeout = 5 * time.Second
	// handOverEvery is the minimum interval between transfers of a shard's leadership to its preferred node.
	handOverEvery = 10 * time.Second
	// maxHandOvers limits the concurrent transfers. Over a slow link, each takes about a second.
	maxHandOvers = 32
	// vacateFor is how long after an operator's move balancing gives its source no replica. That is the time for the
	// operator's next command, such as the second move of a swap.
	vacateFor = time.Minute
)

// planLoop registers this node and, while it leads the control group, reconciles the cluster: it marks lost nodes,
// plans moves and executes their steps. Each round starts from stored state, so any node can take over at any time.
func (g *Control) planLoop(ctx context.Context) {
	registered := false
	rises := versionLog{log: g.Host.Log}
	for wait := planSoon; ; {
		select {
		case <-g.Host.Clock.Base.After(wait):
		case <-g.changed:
			if wait > planSoon {
				wait = planSoon // coalesce a burst of changes
				continue
			}
		case <-ctx.Done():
			return
		}
		wait = planEvery
		rises.observe(g.Directory.Load())
		history := g.moveHistory()
		g.history.Store(&history)
		if !registered || g.Versions.raiseIsDue(g.startup.identity.Node) {
			if registered = g.registration.tryRegister(ctx); !registered {
				wait = planSoon // the cluster version cannot rise until this succeeds
			}
		} else if g.registration.wasRemoved(ctx) {
			g.Fail(base.ErrRemoved)
			return
		}
		control := g.Table.ShardByID(0).Local()
		if control == nil {
			continue
		}
		if !control.Established() {
			wait = min(wait, followerWait(g.Directory.Load().Placement))
			continue
		}
		round, cancel := context.WithTimeout(ctx, planTimeout)
		busy, err := g.planner.reconcile(round)
		cancel()
		if err != nil && ctx.Err() == nil {
			g.Host.Log.Warn("placement round failed; will retry", "error", err)
		}
		if busy {
			wait = planSoon
		}
	}
}

// followerWait returns how long a follower of the control group waits before it checks again whether it leads. A move of
// that group may hand the planning over to it, and other moves wait behind that one.
func followerWait(now placement.Placement) time.Duration {
	if _, moving := now.MoveOf(0); moving {
		return planSoon
	}
	return planEvery
}

// moveHistory returns the history of the current job's moves, up to now.
func (g *Control) moveHistory() (history placement.MoveHistory) {
	if last := g.history.Load(); last != nil {
		history = *last
	}
	return history.Observe(g.Directory.Load().Placement, g.Now())
}

// planner reconciles the cluster while this node leads the control group. planLoop's goroutine owns its state, which is
// safe to lose.
type planner struct {
	records   recordStore
	directory *Directory
	now       func() time.Time
	peers     *Connections
	poller    *poller
	steps     *stepRunner
	claims    func() []shard.Claim
	log       *slog.Logger

	// handedOver holds the time of each shard's last leadership transfer.
	handedOver map[base.ShardID]time.Time
	// missed counts each node's consecutive missed polls.
	missed map[placement.Server]int
	// vacated holds, by node ID, when an operator's move from that node was last pending.
	vacated map[string]time.Time
}

func newPlanner(
	records recordStore,
	directory *Directory,
	now func() time.Time,
	peers *Connections,
	poller *poller,
	steps *stepRunner,
	claims func() []shard.Claim,
	log *slog.Logger,
) *planner {
	return &planner{
		records:    records,
		directory:  directory,
		now:        now,
		peers:      peers,
		poller:     poller,
		steps:      steps,
		claims:     claims,
		log:        log,
		handedOver: map[base.ShardID]time.Time{},
		missed:     map[placement.Server]int{},
		vacated:    map[string]time.Time{},
	}
}

// maxMissedPolls is the number of consecutive missed polls after which a node counts as down. Gossip across data
// centres would take half a minute.
const maxMissedPolls = 3

// reconcile runs one planning round. busy reports whether the next should follow soon.
func (p *planner) reconcile(ctx context.Context) (busy bool, err error) {
	if !p.directory.Load().Stored {
		return true, p.storeFirst(ctx)
	}
	nodes := p.poller.nodes()
	groups, gathered, _ := p.poller.gatherGroups(ctx, nodes)
	p.recordPolls(nodes)
	if err := p.storeLiveness(ctx); err != nil {
		return false, err
	}
	// Take the states and the settings from one snapshot, or a new read-only data centre could be given votes.
	state := p.directory.Load()
	settings := state.Settings
	settings.Space = gathered.Space
	settings.Origins = gathered.Origins
	settings.Geography = gathered.Geography
	settings.Blame = gathered.Blame
	for i := range nodes {
		if stored, known := state.Node(nodes[i].ID); known {
			nodes[i].State, nodes[i].Since = stored.State, stored.Since
		}
	}
	changed, err := p.records.setPlacement(ctx, func(now placement.Placement) (placement.Placement, bool) {
		// An operator pins a leader and then stores it in the placement. Older pins would undo that transfer.
		settings.PinnedLeaders = p.directory.Load().PinnedAt(p.now())
		settings.Vacated = p.recordVacated(now.Moves)
		earlier := now.Moves
		now, changed := now.ObserveSlots(shardsOf(p.claims()))
		for _, g := range groups {
			next, differs := now.Observe(g, nodes)
			now, changed = next, changed || differs
		}
		now, vacated := now.WithVacancies(earlier, settings)
		now, turned := now.SwapMergeDirections(groups)
		decision := placement.Plan(now, nodes, settings, p.now())
		now, begun := decision.Placement.WithDueSplit(groups, nodes, settings, p.now())
		return now, changed || vacated || turned || decision.Changed || begun
	})
	if err != nil {
		return false, err
	}
	now := p.directory.Load().Placement
	led := len(groups)
	groups = slices.DeleteFunc(groups, p.hasSuspect) // skip them until the next regular round
	awaitSteps := p.startSteps(ctx, now, groups, nodes)
	handOverErr := p.handOver(ctx, now, groups, nodes)
	err = errors.Join(awaitSteps(), handOverErr)
	return len(groups) == led && (changed || len(now.Moves)+len(now.Splits)+len(now.Merges) > 0), err
}

// recordVacated notes the sources of the operators' pending moves, and returns all that it has noted within vacateFor.
func (p *planner) recordVacated(pending []placement.Move) []string {
	now := p.now()
	for _, m := range pending {
		if m.Reason == placement.OperatorReason && m.Add.Node != "" && m.Remove.Node != "" {
			p.vacated[m.Remove.Node] = now
		}
	}
	maps.DeleteFunc(p.vacated, func(_ string, at time.Time) bool { return now.Sub(at) >= vacateFor })
	return slices.Collect(maps.Keys(p.vacated))
}

// recordPolls counts the polls that gatherGroups marked as missed, and clears Down for nodes that may only be busy.
func (p *planner) recordPolls(nodes []placement.Node) {
	for i, of := range nodes {
		if !of.Down {
			delete(p.missed, of.Server())
			continue
		}
		p.missed[of.Server()]++
		nodes[i].Down = p.down(of.Server())
	}
}

func (p *planner) down(server placement.Server) bool {
	return !p.peers.Alive(server) || p.missed[server] >= maxMissedPolls
}

// hasSuspect reports whether a server of the group has missed a poll but is not yet considered down. A move treats dead
// and live voters differently, and a wrong guess reduces fault tolerance.
func (p *planner) hasSuspect(g placement.Group) bool {
	return slices.ContainsFunc(g.Servers, func(r placement.Replica) bool {
		return p.missed[r.Server] > 0 && !p.down(r.Server)
	})
}

// withLiveness returns the node with its updated state. A suspect node keeps its state, so that a new planner does not
// reactivate a hung node before it has polled it often enough.
func (p *planner) withLiveness(of placement.Node) (_ placement.Node, changed bool) {
	down := p.down(of.Server())
	if !down && p.missed[of.Server()] > 0 {
		return of, false
	}
	return of.WithLiveness(down, p.now())
}

// storeLiveness stores the transitions of nodes between active and lost.
func (p *planner) storeLiveness(ctx context.Context) error {
	p.peers.RefreshLiveness()
	for _, of := range p.directory.Load().Nodes {
		if _, changed := p.withLiveness(of); !changed {
			continue
		}
		err := p.records.setNode(ctx, of.ID, func(now placement.Node) (placement.Node, error) {
			now, _ = p.withLiveness(now)
			return now, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// handOver transfers the leadership of each group to its preferred node, and returns the first error.
func (p *planner) handOver(
	ctx context.Context, now placement.Placement, groups []placement.Group, nodes []placement.Node,
) error {
	var transfers errgroup.Group
	transfers.SetLimit(maxHandOvers)
	for _, g := range groups {
		id := base.ShardID(g.Shard)
		to, wanted := now.HandOver(g, nodes)
		wanted = wanted && slices.Contains(g.CaughtUp, to)
		_, moving := now.MoveOf(g.Shard)
		if !wanted || moving || p.now().Sub(p.handedOver[id]) < handOverEvery || ctx.Err() != nil {
			continue
		}
		p.handedOver[id] = p.now()
		req := stepRequest{Shard: id, Kind: placement.HandOver, Server: to.String(), Version: now.Version}
		transfers.Go(func() error {
			err := p.steps.stepAt(ctx, g.Leader.String(), req)
			if errors.Is(err, base.ErrNotLeader) {
				return nil // an operator's request or an election came first
			}
			return err
		})
	}
	err := transfers.Wait()
	if errors.Is(err, base.ErrStep) { // a leader rightly refuses while the preferred node has a poor link
		p.log.Info("leadership stays away from its preferred node; will retry", "reason", err)
		return nil
	}
	return err
}

// storeFirst writes the first placement into the control group, once.
func (p *planner) storeFirst(ctx context.Context) error {
	e := p.directory.Load()
	_, err := p.records.Update(ctx, placementKey().Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		if _, found, err := v.Get(placementKey()); found || err != nil {
			return m, err
		}
		write := func(key record.Key, body []byte, failed error) {
			err = errors.Join(err, failed)
			m.Reads = append(m.Reads, record.Read{Key: key})
			m.Writes = append(m.Writes, record.Write{Key: key, Version: 1, Body: body})
		}
		body, failed := placement.EncodePlacement(e.Placement)
		write(placementKey(), body, failed)
		body, failed = placement.EncodeSettings(e.Settings)
		write(settingsKey(), body, failed)
		for _, of := range e.Nodes {
			of.Since = p.now()
			body, failed = placement.EncodeNode(of)
			write(nodeKey(of.ID), body, failed)
		}
		return m, err
	})
	return err
}
