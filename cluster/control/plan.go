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
	// planEvery is how often the control group's leader looks whether the cluster is as it
	// should be; planSoon how soon after something was done or has changed.
	planEvery = time.Second
	planSoon  = 100 * time.Millisecond
	// planPatience bounds one look, and one step of a move.
	planPatience = 5 * time.Second
	// handOverEvery is how often a shard's leadership is handed over at most to get it where
	// it is preferred.
	handOverEvery = 10 * time.Second
)

// planLoop makes the cluster what it should be, on the node that leads the control
// group: it notes which nodes are lost, plans moves, and has them carried out step by
// step. All that it knows is read anew each time, so it can end and begin anywhere.
func (g *Control) planLoop(ctx context.Context) {
	p := &planner{node: g, handed: map[shard.ShardID]time.Time{}, silent: map[placement.Server]int{}}
	registered := false
	for wait := planSoon; ; {
		select {
		case <-g.Clock.Base.After(wait):
		case <-g.changed:
			if wait > planSoon {
				wait = planSoon // more may change at once
				continue
			}
		case <-ctx.Done():
			return
		}
		wait = planEvery
		if !registered || (registration{g}).leasesAreDue() {
			if registered = (registration{g}).registerSoon(ctx); !registered {
				wait = planSoon // until then the cluster writes what the oldest build can read
			}
		} else if (registration{g}).isForgotten(ctx) {
			g.Fail(ErrRemoved)
			return
		}
		if control := g.Numbered(0).Held.Load(); control == nil || !control.Established() {
			continue
		}
		looking, cancel := context.WithTimeout(ctx, planPatience)
		busy, err := p.look(looking)
		cancel()
		if err != nil && ctx.Err() == nil {
			g.Log.Warn("placement is not tended now", "error", err)
		}
		if busy {
			wait = planSoon
		}
	}
}

// planner is what the loop remembers: nothing that matters.
type planner struct {
	node   *Control
	handed map[shard.ShardID]time.Time
	// silent is how often in a row a node did not answer.
	silent map[placement.Server]int
}

// silentLooks is how often in a row a node does not answer before it counts as down: gossip
// between data centres takes half a minute to say so.
const silentLooks = 3

// look does what is to be done now. busy says that there will be more soon.
func (p *planner) look(ctx context.Context) (busy bool, err error) {
	n := p.node
	if !n.Directory.Load().Stored {
		return true, n.storeFirst(ctx)
	}
	nodes := n.nodes()
	groups, settings, _ := n.gatherGroups(ctx, nodes)
	p.heed(nodes)
	if err := p.witness(ctx); err != nil {
		return false, err
	}
	for i := range nodes {
		if stored, known := n.Directory.Load().Node(nodes[i].ID); known {
			nodes[i].State = stored.State
		}
	}
	changed, err := n.setPlacement(ctx, func(now placement.Placement) (placement.Placement, bool) {
		now, changed := now.ObserveSlots(shardsOf(n.Claims()))
		for _, g := range groups {
			next, differs := now.Observe(g, nodes)
			now, changed = next, changed || differs
		}
		now, turned := now.TurnMerges(groups)
		decision := placement.Plan(now, nodes, settings, n.Now())
		now, begun := decision.Placement.WithDueSplit(groups, nodes, settings, n.Now())
		return now, changed || turned || decision.Changed || begun
	})
	if err != nil {
		return false, err
	}
	now := n.Directory.Load().Placement
	led := len(groups)
	groups = slices.DeleteFunc(groups, p.doubts) // until the next look, and not too soon
	var errs []error
	for _, move := range now.Moves {
		at := slices.IndexFunc(groups, func(g placement.Group) bool { return g.Shard == move.Shard })
		if at < 0 {
			continue // nobody leads it now, or not all is known of it
		}
		if shard, _ := now.Shard(move.Shard); groups[at].Index < shard.Configured {
			continue // who was deposed and does not know it yet
		}
		errs = append(errs, p.carryOn(ctx, now, move, groups[at], nodes))
	}
	for _, g := range groups {
		errs = append(errs, p.handOver(ctx, now, g, nodes))
	}
	return len(groups) == led && (changed || len(now.Moves)+len(now.Splits)+len(now.Merges) > 0), errors.Join(errs...)
}

// heed takes over who did not answer, whom gathering has set down. One that may only be busy is up
// until it is down.
func (p *planner) heed(nodes []placement.Node) {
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
	return !p.node.Connections.Alive(server) || p.silent[server] >= silentLooks
}

// doubts reports whether a server of the group may be up or down. A move takes other steps for a
// dead voter than for a live one, and the wrong ones cost a vote.
func (p *planner) doubts(g placement.Group) bool {
	return slices.ContainsFunc(g.Servers, func(r placement.Replica) bool {
		return p.silent[r.Server] > 0 && !p.down(r.Server)
	})
}

// witnessed returns the node with what is known of it now. One in doubt stays what it was: a new planner
// has not yet asked often enough to know that a lost one hangs, and took it for an active one.
func (p *planner) witnessed(of placement.Node) (_ placement.Node, changed bool) {
	down := p.down(of.Server())
	if !down && p.silent[of.Server()] > 0 {
		return of, false
	}
	return of.Witness(down, p.node.Now())
}

// witness stores which nodes were lost, by gossip's word or because they do not answer,
// and which came back.
func (p *planner) witness(ctx context.Context) error {
	n := p.node
	n.Connections.Look()
	for _, of := range n.Directory.Load().Nodes {
		if _, changed := p.witnessed(of); !changed {
			continue
		}
		err := n.setNode(ctx, of.ID, func(now placement.Node) (placement.Node, error) {
			now, _ = p.witnessed(now)
			return now, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// nodes are those of the control group with what gossip says about them now.
func (g *Control) nodes() []placement.Node {
	nodes := slices.Clone(g.Directory.Load().Nodes)
	loads := g.Connections.Loads()
	if g.Connections.Gossip == nil { // it tells nobody else, and operators all the same
		loads[g.Server] = loadOf(g.config.Load())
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

// placementIn reads the placement's record. A new cluster has none for a moment, until its founders have stored theirs:
// who operates it then is to try again.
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

// nodeChange is a change to a node as one to its record.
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
	// Version of the placement with the move, and the move's id.
	Version uint64 `json:"version"`
	Move    uint64 `json:"move"`
}

// A step of a move is asked of the shard's leader.
type (
	stepRequest struct {
		Shard   shard.ShardID      `json:"shard"`
		Kind    placement.StepKind `json:"kind"`
		Server  string             `json:"server"`
		Address string             `json:"address,omitempty"`
		// Index is the one of the configuration that the step was decided on.
		Index uint64 `json:"index"`
	}
	stepAnswer struct {
		// Failed is raft's reason why the step was not done.
		Failed string `json:"failed,omitempty"`
	}
)

// carryOn does the step that a move needs now, if it is one that can be done.
func (p *planner) carryOn(ctx context.Context, now placement.Placement, m placement.Move, g placement.Group, nodes []placement.Node) error {
	step := m.Next(g, nodes)
	request := stepRequest{Shard: shard.ShardID(m.Shard), Kind: step.Kind, Server: step.Server.String(), Index: g.Index}
	switch step.Kind {
	case placement.AddLearner:
		at := slices.IndexFunc(nodes, func(of placement.Node) bool { return of.Server() == step.Server })
		if at < 0 {
			return nil // Plan gives the move up
		}
		// Raft refuses two servers at one address, and a node with an emptied disk stands where its former self did,
		// which still has its vote. The transport leaves out what is behind the mark.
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
		return nil // waiting, for a copy or for a node
	}
	p.node.Log.Info("a step of a move", "move", m.ID, "shard", m.Shard, "step", string(step.Kind), "server", step.Server.String())
	return p.node.stepAt(ctx, g.Leader.String(), request)
}

// handOver gets a shard's leadership to where it is preferred.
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
	if server == g.Server {
		return g.config.Open(ctx, q)
	}
	var opened struct{}
	return g.Ask(ctx, server, shard.CallOpen, q, &opened)
}

func (g *Control) stepAt(ctx context.Context, server string, q stepRequest) (err error) {
	var answer stepAnswer
	if server == g.Server {
		answer, err = g.step(ctx, q)
	} else {
		err = g.Ask(ctx, server, shard.CallStep, q, &answer)
	}
	if err == nil && answer.Failed != "" {
		err = errors.Join(shard.ErrStep, errors.New(answer.Failed))
	}
	return err
}

// step does what a move needs in the group that this node leads.
func (g *Control) step(ctx context.Context, q stepRequest) (stepAnswer, error) {
	s := g.Numbered(q.Shard)
	if s == nil {
		return stepAnswer{}, shard.ErrPeerCodec
	}
	r := s.Leads()
	if r == nil {
		return stepAnswer{}, shard.ErrNotLeader
	}
	var err error
	switch q.Kind {
	case placement.AddLearner:
		err = r.AddLearner(ctx, q.Server, q.Address, q.Index)
	case placement.Promote:
		err = r.Promote(ctx, q.Server, q.Index)
	case placement.Demote:
		err = r.Group().Demote(ctx, q.Server, q.Index)
	case placement.Remove:
		r.EndLease(ctx, raft.ServerID(q.Server)) // without it, writes would wait for a server that gets no log
		err = r.Group().RemoveServer(ctx, q.Server, q.Index)
	case placement.HandOver:
		err = r.Transfer(ctx, q.Server)
	default:
		return stepAnswer{}, shard.ErrPeerCodec
	}
	if err != nil {
		return stepAnswer{Failed: err.Error()}, nil
	}
	return stepAnswer{}, nil
}
