package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

const (
	// planEvery is the interval between planning rounds, and planSoon is the interval after a change.
	planEvery = time.Second
	planSoon  = 100 * time.Millisecond
	// planTimeout is the timeout for one round, including its move steps.
	planTimeout = 5 * time.Second
	// handOverEvery is the minimum interval between transfers of a shard's leadership to its preferred node.
	handOverEvery = 10 * time.Second
)

// planLoop registers this node and, while it leads the control group, reconciles the cluster: it marks lost nodes,
// plans moves and executes their steps. Each round starts from stored state, so any node can take over at any time.
func (g *Control) planLoop(ctx context.Context) {
	p := &planner{node: g, handed: map[shard.ShardID]time.Time{}, silent: map[placement.Server]int{}}
	registered := false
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
		if !registered || (registration{g}).leasesAreDue() || (Versions{g}).raiseIsDue() {
			if registered = (registration{g}).tryRegister(ctx); !registered {
				wait = planSoon // the cluster version cannot rise until this succeeds
			}
		} else if (registration{g}).wasRemoved(ctx) {
			g.Fail(ErrRemoved)
			return
		}
		if control := g.Table.ShardByID(0).Local(); control == nil || !control.Established() {
			continue
		}
		looking, cancel := context.WithTimeout(ctx, planTimeout)
		busy, err := p.reconcile(looking)
		cancel()
		if err != nil && ctx.Err() == nil {
			g.Host.Log.Warn("placement round failed; will retry", "error", err)
		}
		if busy {
			wait = planSoon
		}
	}
}

// planner holds the loop's soft state, which is safe to lose.
type planner struct {
	node   *Control
	handed map[shard.ShardID]time.Time
	// silent counts each node's consecutive missed polls.
	silent map[placement.Server]int
}

// maxMissedPolls is the number of consecutive missed polls after which a node counts as down. Gossip across data centres
// would take half a minute.
const maxMissedPolls = 3

// reconcile runs one planning round. busy reports whether the next should follow soon.
func (p *planner) reconcile(ctx context.Context) (busy bool, err error) {
	n := p.node
	if !n.Directory.Load().Stored {
		return true, n.storeFirst(ctx)
	}
	nodes := n.nodes()
	groups, gathered, _ := n.gatherGroups(ctx, nodes)
	p.recordPolls(nodes)
	if err := p.storeLiveness(ctx); err != nil {
		return false, err
	}
	// Take the states and the settings from one snapshot, or a new read-only data centre could be given votes.
	state := n.Directory.Load()
	settings := state.Settings
	settings.Origins, settings.PinnedLeaders = gathered.Origins, gathered.PinnedLeaders
	for i := range nodes {
		if stored, known := state.Node(nodes[i].ID); known {
			nodes[i].State, nodes[i].Since = stored.State, stored.Since
		}
	}
	changed, err := n.setPlacement(ctx, func(now placement.Placement) (placement.Placement, bool) {
		earlier := now.Moves
		now, changed := now.ObserveSlots(shardsOf(n.Table.Claims()))
		for _, g := range groups {
			next, differs := now.Observe(g, nodes)
			now, changed = next, changed || differs
		}
		if state.Version >= shard.VersionDataCentres {
			next, differs := now.WithVacancies(earlier, settings)
			now, changed = next, changed || differs
		}
		now, turned := now.SwapMergeDirections(groups)
		decision := placement.Plan(now, nodes, settings, n.Now())
		now, begun := decision.Placement.WithDueSplit(groups, nodes, settings, n.Now())
		return now, changed || turned || decision.Changed || begun
	})
	if err != nil {
		return false, err
	}
	now := n.Directory.Load().Placement
	led := len(groups)
	groups = slices.DeleteFunc(groups, p.hasSuspect) // skip them until the next regular round
	var errs []error
	for _, move := range now.Moves {
		at := slices.IndexFunc(groups, func(g placement.Group) bool { return g.Shard == move.Shard })
		if at < 0 {
			continue // the shard has no leader, or a member's health is uncertain
		}
		if shard, _ := now.Shard(move.Shard); groups[at].Index < shard.Configured {
			continue // a stale report from a deposed leader
		}
		errs = append(errs, p.runStep(ctx, now, move, groups[at], nodes))
	}
	for _, g := range groups {
		errs = append(errs, p.handOver(ctx, now, g, nodes))
	}
	return len(groups) == led && (changed || len(now.Moves)+len(now.Splits)+len(now.Merges) > 0), errors.Join(errs...)
}

// recordPolls counts the polls that gatherGroups marked as missed, and clears Down for nodes that may only be busy.
func (p *planner) recordPolls(nodes []placement.Node) {
	for i, of := range nodes {
		if !of.Down {
			delete(p.silent, of.Server())
			continue
		}
		p.silent[of.Server()]++
		nodes[i].Down = p.down(of.Server())
	}
}

func (p *planner) down(server placement.Server) bool {
	return !p.node.Connections.Alive(server) || p.silent[server] >= maxMissedPolls
}

// hasSuspect reports whether a server of the group has missed a poll but is not yet considered down. A move treats dead and
// live voters differently, and a wrong guess reduces fault tolerance.
func (p *planner) hasSuspect(g placement.Group) bool {
	return slices.ContainsFunc(g.Servers, func(r placement.Replica) bool {
		return p.silent[r.Server] > 0 && !p.down(r.Server)
	})
}

// withLiveness returns the node with its updated state. A suspect node keeps its state, so that a new planner does not
// reactivate a hung node before it has polled it often enough.
func (p *planner) withLiveness(of placement.Node) (_ placement.Node, changed bool) {
	down := p.down(of.Server())
	if !down && p.silent[of.Server()] > 0 {
		return of, false
	}
	return of.WithLiveness(down, p.node.Now())
}

// storeLiveness stores the transitions of nodes between active and lost.
func (p *planner) storeLiveness(ctx context.Context) error {
	n := p.node
	n.Connections.RefreshLiveness()
	for _, of := range n.Directory.Load().Nodes {
		if _, changed := p.withLiveness(of); !changed {
			continue
		}
		err := n.setNode(ctx, of.ID, func(now placement.Node) (placement.Node, error) {
			now, _ = p.withLiveness(now)
			return now, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// nodes returns the stored nodes with their current liveness and load.
func (g *Control) nodes() []placement.Node {
	nodes := slices.Clone(g.Directory.Load().Nodes)
	loads := g.Connections.Loads()
	if g.Connections.Gossip == nil { // a standalone node still shows its load in the status
		loads[g.Host.Server] = loadOf(g.config.Load())
	}
	for i := range nodes {
		server := nodes[i].Server()
		nodes[i].Down = !g.Connections.Alive(server)
		nodes[i].Load = loads[server.String()]
	}
	return nodes
}

// setPlacement changes the placement in the control group.
func (g *Control) setPlacement(ctx context.Context, change func(placement.Placement) (placement.Placement, bool)) (changed bool, err error) {
	err = g.setRecord(ctx, placementKey(), func(old []byte) ([]byte, error) {
		now, err := placementIn(old)
		if err != nil {
			return nil, err
		}
		next, differs := change(now)
		if changed = differs; !differs {
			return nil, nil
		}
		next.Version = now.Version + 1
		return placement.EncodePlacement(next)
	})
	return changed, err
}

// placementIn decodes the placement record. The record is briefly missing in a new cluster, which is reported as a
// retryable error.
func placementIn(body []byte) (placement.Placement, error) {
	if body == nil {
		return placement.Placement{}, fmt.Errorf("%w: the cluster has only just formed", shard.ErrUnavailable)
	}
	return placement.DecodePlacement(body)
}

// setNode changes a node's record in the control group.
func (g *Control) setNode(ctx context.Context, id string, change func(placement.Node) (placement.Node, error)) error {
	return g.setRecord(ctx, nodeKey(id), nodeChange(id, change))
}

// nodeChange adapts an update of a node to an update of its encoded record.
func nodeChange(id string, change func(placement.Node) (placement.Node, error)) func(old []byte) ([]byte, error) {
	return func(old []byte) ([]byte, error) {
		if old == nil {
			return nil, fmt.Errorf("%w: %s", shard.ErrNoSuchNode, id)
		}
		was, err := placement.DecodeNode(old)
		if err != nil {
			return nil, err
		}
		next, err := change(was)
		if err != nil || next == was {
			return nil, err
		}
		return placement.EncodeNode(next)
	}
}

// OpenRequest asks a node to open an empty replica of a shard for a move.
type OpenRequest struct {
	Shard shard.ShardID `json:"shard"`
	// Version is the placement version that contains the move, and Move is its ID.
	Version uint64 `json:"version"`
	Move    uint64 `json:"move"`
}

// The messages of shard.CallStep, which runs a step of a move on the shard's leader.
type (
	stepRequest struct {
		Shard   shard.ShardID      `json:"shard"`
		Kind    placement.StepKind `json:"kind"`
		Server  string             `json:"server"`
		Address string             `json:"address,omitempty"`
		// Index identifies the raft configuration on which the step is conditional.
		Index uint64 `json:"index"`
	}
	stepResponse struct {
		// Failed, if set, is the step's error.
		Failed string `json:"failed,omitempty"`
	}
)

// runStep executes a move's next step, unless that step is a wait.
func (p *planner) runStep(ctx context.Context, now placement.Placement, m placement.Move, g placement.Group, nodes []placement.Node) error {
	step := m.Next(g, nodes)
	request := stepRequest{Shard: shard.ShardID(m.Shard), Kind: step.Kind, Server: step.Server.String(), Index: g.Index}
	switch step.Kind {
	case placement.AddLearner:
		at := slices.IndexFunc(nodes, func(of placement.Node) bool { return of.Server() == step.Server })
		if at < 0 {
			return nil // Plan will abandon the move
		}
		// Raft rejects duplicate addresses, and a wiped node shares its address with its previous incarnation, which
		// may still be a voter. The transport ignores the suffix.
		request.Address = nodes[at].Addresses.Peer + "#" + nodes[at].Incarnation
		if err := p.node.openAt(ctx, request.Server, OpenRequest{request.Shard, now.Version, m.ID}); err != nil {
			return err
		}
	case placement.HandOver:
		request.Server = ""
		if to, ok := now.HandOver(g, nodes); ok && to != step.Server {
			request.Server = to.String()
		}
	case placement.Promote, placement.Demote, placement.Remove:
	default:
		return nil // waiting for a replica or a node
	}
	p.node.Host.Log.Info("executing a step of a move", "move", m.ID, "shard", m.Shard, "step", string(step.Kind), "server", step.Server.String())
	return p.node.stepAt(ctx, g.Leader.String(), request)
}

// handOver transfers a shard's leadership to its preferred node.
func (p *planner) handOver(ctx context.Context, now placement.Placement, g placement.Group, nodes []placement.Node) error {
	id := shard.ShardID(g.Shard)
	to, wanted := now.HandOver(g, nodes)
	if _, moving := now.MoveOf(g.Shard); !wanted || moving || p.node.Now().Sub(p.handed[id]) < handOverEvery {
		return nil
	}
	p.handed[id] = p.node.Now()
	return p.node.stepAt(ctx, g.Leader.String(), stepRequest{Shard: id, Kind: placement.HandOver, Server: to.String()})
}

func (g *Control) openAt(ctx context.Context, server string, q OpenRequest) error {
	if server == g.Host.Server {
		return g.config.Open(ctx, q)
	}
	var opened struct{}
	return g.Host.CallJSON(ctx, server, shard.CallOpen, q, &opened)
}

func (g *Control) stepAt(ctx context.Context, server string, q stepRequest) (err error) {
	var answer stepResponse
	if server == g.Host.Server {
		answer, err = g.step(ctx, q)
	} else {
		err = g.Host.CallJSON(ctx, server, shard.CallStep, q, &answer)
	}
	if err == nil && answer.Failed != "" {
		err = errors.Join(shard.ErrStep, errors.New(answer.Failed))
	}
	return err
}

// step executes a step of a move on the local leader.
func (g *Control) step(ctx context.Context, q stepRequest) (stepResponse, error) {
	s := g.Table.ShardByID(q.Shard)
	if s == nil {
		return stepResponse{}, shard.ErrPeerCodec
	}
	r := s.LocalLeader()
	if r == nil {
		return stepResponse{}, shard.ErrNotLeader
	}
	var err error
	switch q.Kind {
	case placement.AddLearner:
		err = r.AddLearner(ctx, q.Server, q.Address, q.Index)
	case placement.Promote:
		err = r.Promote(ctx, q.Server, q.Index)
	case placement.Demote:
		err = r.Group().Membership.Demote(ctx, q.Server, q.Index)
	case placement.Remove:
		r.EndLease(ctx, raft.ServerID(q.Server)) // otherwise writes would wait for a server that receives no log
		err = r.Group().Membership.RemoveServer(ctx, q.Server, q.Index)
	case placement.HandOver:
		err = r.Transfer(ctx, q.Server)
	default:
		return stepResponse{}, shard.ErrPeerCodec
	}
	if err != nil {
		return stepResponse{Failed: err.Error()}, nil
	}
	return stepResponse{}, nil
}
