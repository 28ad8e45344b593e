package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

func refuse(format string, args ...any) error {
	return &base.RefusedError{Reason: fmt.Sprintf(format, args...)}
}

// Operator implements the commands that change the placement of nodes, replicas and leaders.
// Its state is in the control group, so it is immutable and safe for concurrent use.
type Operator struct {
	records   recordStore
	directory *Directory
	now       func() time.Time
	alive     func(placement.Server) bool
	// transfer makes a voter its shard's leader, as a version of the placement asks.
	transfer func(context.Context, base.ShardID, placement.Server, uint64) error
}

func newOperator(
	records recordStore,
	directory *Directory,
	now func() time.Time,
	alive func(placement.Server) bool,
	transfer func(context.Context, base.ShardID, placement.Server, uint64) error,
) *Operator {
	return &Operator{records: records, directory: directory, now: now, alive: alive, transfer: transfer}
}

// AddNode activates a joining or draining node, so that it receives shards.
func (o *Operator) AddNode(ctx context.Context, id string) error {
	return o.records.repeatable().setNode(ctx, id, o.added)
}

// added returns the node in the active state, or an error if that transition is not allowed.
func (o *Operator) added(now placement.Node) (placement.Node, error) {
	switch now.State {
	case placement.Active:
		return now, nil
	case placement.Joining, placement.Draining:
		now.State, now.Since = placement.Active, o.now()
		return now, nil
	}
	return now, refuseState(now)
}

// DrainNode starts moving all replicas off a node.
func (o *Operator) DrainNode(ctx context.Context, id string) error {
	return o.records.repeatable().setNode(ctx, id, o.draining)
}

// draining returns the node in the draining state, or an error if that transition is not allowed.
func (o *Operator) draining(now placement.Node) (placement.Node, error) {
	switch now.State {
	case placement.Draining:
		return now, nil
	case placement.Active, placement.Joining:
		now.State, now.Since = placement.Draining, o.now()
		return now, nil
	}
	return now, refuseState(now)
}

// refuseState returns the error for a command on a lost or removed node.
func refuseState(of placement.Node) error {
	switch of.State {
	case placement.Lost:
		return refuse("node %s is lost: start it, or remove it with --lost", of.ID)
	case placement.Removed:
		return refuse("node %s is removed: empty its data folder and start it, and it joins as a new one", of.ID)
	}
	return refuse("node %s is %s", of.ID, of.State)
}

// RemoveNode permanently removes a node. The node must be fully drained or, if lost is set, unreachable.
func (o *Operator) RemoveNode(ctx context.Context, id string, lost bool) error {
	records := o.records.repeatable()
	_, err := records.Update(ctx, nodeKey(id).Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		// Read the placement in the transaction, because the cached one may lack replicas that the node has just
		// received.
		stored, _, err := v.Get(placementKey())
		if err != nil {
			return m, err
		}
		held, err := placementIn(stored.Body)
		if err != nil {
			return m, err
		}
		err = changeRecord(&m, v, nodeKey(id), nodeChange(id, func(now placement.Node) (placement.Node, error) {
			switch {
			case now.State == placement.Removed:
				return now, nil
			case lost && now.State != placement.Lost && o.alive(now.Server()): // a hung node may still gossip
				return now, refuse("node %s was heard from a moment ago: drain it, or wait some seconds if it has just died", now.ID)
			case lost:
			case now.State == placement.Lost:
				return now, refuseState(now)
			case now.State != placement.Draining && now.State != placement.Joining:
				return now, refuse("node %s is %s: drain it first", now.ID, now.State)
			case holdsReplicas(held, now):
				return now, refuse("node %s still holds replicas: wait until the status says that it is drained", now.ID)
			}
			now.State, now.Since = placement.Removed, o.now()
			return now, nil
		}))
		if err == nil && len(m.Writes) > 0 {
			m.Reads = append(m.Reads, record.Read{Key: placementKey(), Version: stored.Version})
		}
		return m, err
	})
	return err
}

// holdsReplicas reports whether a node has a replica other than the learner of the control group that all nodes have.
func holdsReplicas(p placement.Placement, n placement.Node) bool {
	return slices.ContainsFunc(p.ReplicasOn(n.Server()), func(r placement.Replica) bool {
		return r.Shard != 0 || r.Role == placement.Voter
	})
}

// MoveReplica starts a move. If to is empty it only removes a replica, and if from is empty it only adds one. The
// planner may then restore the configured replica count.
func (o *Operator) MoveReplica(
	ctx context.Context, shard placement.ShardID, from, to string,
) (move placement.Move, err error) {
	if err := o.records.AwaitControl(ctx); err != nil { // the previous command may just have added the target
		return move, err
	}
	remove, add, err := o.directory.Load().moveEndpoints(from, to)
	if err != nil {
		return move, err
	}
	var refused error
	_, err = o.records.setPlacement(ctx, func(now placement.Placement) (placement.Placement, bool) {
		if move, refused = buildMove(now, shard, remove, add); refused != nil {
			return now, false
		}
		move.ID, move.Started = now.NextMove, o.now()
		now.NextMove++
		now.Moves = append(slices.Clone(now.Moves), move)
		return now, true
	})
	return move, errors.Join(err, refused)
}

// CancelMove gives up the move of a shard that an operator has requested, and returns it.
func (o *Operator) CancelMove(ctx context.Context, shard placement.ShardID) (move placement.Move, err error) {
	var refused error
	_, err = o.records.setPlacement(ctx, func(now placement.Placement) (next placement.Placement, changed bool) {
		next, move, refused = withoutMove(now, shard)
		return next, refused == nil
	})
	return move, errors.Join(err, refused)
}

// withoutMove returns the placement in which a shard's move is cancelled, and that move.
func withoutMove(now placement.Placement, shard placement.ShardID) (placement.Placement, placement.Move, error) {
	if _, known := now.Shard(shard); !known {
		return now, placement.Move{}, fmt.Errorf("%w: %d", base.ErrNoSuchShard, shard)
	}
	at := slices.IndexFunc(now.Moves, func(m placement.Move) bool { return m.Shard == shard && !m.Abandoned })
	if at < 0 {
		return now, placement.Move{}, refuse("shard %d has no move to cancel", shard)
	}
	m, replicas := now.Moves[at], now.ReplicasOf(shard)
	onlyRemoves := m.Add == placement.Server{}
	hasAdded := slices.Contains(replicas, placement.Replica{Shard: shard, Server: m.Add, Role: m.As})
	hasRemoved := !slices.ContainsFunc(replicas, func(r placement.Replica) bool { return r.Server == m.Remove })
	switch {
	case !m.IsRequested():
		return now, m, refuse("the cluster has planned move %d itself, and would plan it again: %s", m.ID, m.Reason)
	case hasAdded, onlyRemoves && hasRemoved:
		return now, m, refuse("move %d has already changed the replicas of shard %d, and can only finish", m.ID, shard)
	}
	now.Moves = slices.Clone(now.Moves)
	if onlyRemoves { // it has nothing to roll back, and an abandoned removal would go on once that is safe
		now.Moves = slices.Delete(now.Moves, at, at+1)
	} else {
		now.Moves[at].Abandoned = true
	}
	return now, m, nil
}

// moveEndpoints resolves the source and target of a move.
func (e *ClusterState) moveEndpoints(from, to string) (remove, add placement.Server, err error) {
	if add, err = e.serverOf(to); err != nil {
		return remove, add, err
	}
	if of, _ := e.Node(to); to != "" && of.State != placement.Active { // the planner would silently abandon the move
		return remove, add, refuse("node %s is %s, and only an active one is given replicas", to, of.State)
	}
	remove, err = e.serverOf(from)
	return remove, add, err
}

func (e *ClusterState) serverOf(id string) (placement.Server, error) {
	if id == "" {
		return placement.Server{}, nil
	}
	of, known := e.Node(id)
	if !known {
		return placement.Server{}, fmt.Errorf("%w: %s", base.ErrNoSuchNode, id)
	}
	return of.Server(), nil
}

func buildMove(now placement.Placement, shard placement.ShardID, remove, add placement.Server) (placement.Move, error) {
	if _, known := now.Shard(shard); !known {
		return placement.Move{}, fmt.Errorf("%w: %d", base.ErrNoSuchShard, shard)
	}
	if under, moving := now.MoveOf(shard); moving {
		return placement.Move{}, refuse("move %d of shard %d is under way", under.ID, shard)
	}
	if _, merging := now.MergeOf(shard); merging {
		return placement.Move{}, refuse("a merge of shard %d is under way", shard)
	}
	role, voters := map[placement.Server]placement.Role{}, 0
	for _, r := range now.ReplicasOf(shard) {
		role[r.Server] = r.Role
		if r.Role == placement.Voter {
			voters++
		}
	}
	none := placement.Server{}
	switch {
	case remove == none && add == none:
		return placement.Move{}, refuse("specify a source node, a target node or both")
	case remove != none && role[remove] == "":
		return placement.Move{}, refuse("%s has no replica of shard %d", remove.Node, shard)
	case add != none && role[add] == placement.Voter:
		return placement.Move{}, refuse("%s has a replica of shard %d", add.Node, shard)
	case add == none && role[remove] == placement.Voter && voters == 1:
		return placement.Move{}, refuse("%s has the only vote of shard %d: specify a target node", remove.Node, shard)
	}
	move := placement.Move{
		Shard: shard, Add: add, Remove: remove, Keep: role[add] == placement.Learner,
		Demote: shard == 0 && remove != none, Reason: placement.OperatorReason,
	}
	if add != none {
		move.As = cmp.Or(role[remove], placement.Voter)
	}
	return move, nil
}
