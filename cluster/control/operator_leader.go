package control

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// leaderPinDuration is how long an operator's choice of leader overrides write locality and balance.
const leaderPinDuration = time.Hour

// pinnedLeader pins a shard's leader. It is a separate record because older releases reject unknown fields in the
// placement.
type pinnedLeader struct {
	Node  string    `json:"node"`
	Until time.Time `json:"until"`
}

const pinnedSubjects = record.ControlPrefix + "kept-leader/"

func isPinnedKey(k record.Key) bool { return strings.HasPrefix(string(k.Subject), pinnedSubjects) }

func (o *Operator) pinLeader(ctx context.Context, shard placement.ShardID, at string) error {
	key := controlKey("kept-leader/" + strconv.Itoa(int(shard)))
	return o.records.repeatable().set(ctx, key, func([]byte) ([]byte, error) {
		return json.Marshal(pinnedLeader{at, o.now().Add(leaderPinDuration)})
	})
}

func (g *Control) applyPinned(key record.Key, body []byte) error {
	id, err := strconv.ParseUint(strings.TrimPrefix(string(key.Subject), pinnedSubjects), 10, 16)
	if err != nil {
		return err
	}
	var pinned pinnedLeader
	if err := json.Unmarshal(body, &pinned); err != nil {
		return err
	}
	g.Directory.update(func(e *ClusterState) {
		e.pinned = maps.Clone(e.pinned)
		if e.pinned == nil {
			e.pinned = map[base.ShardID]pinnedLeader{}
		}
		e.pinned[base.ShardID(id)] = pinned
	})
	return nil
}

// PinnedAt returns the leaders that are pinned at the given time.
func (e *ClusterState) PinnedAt(now time.Time) map[placement.ShardID]string {
	pinned := map[placement.ShardID]string{}
	for id, leader := range e.pinned {
		if now.Before(leader.Until) {
			pinned[placement.ShardID(id)] = leader.Node
		}
	}
	return pinned
}

// voter returns a node's server, or an error if it is not a voter of the shard.
func (e *ClusterState) voter(of placement.ShardID, node string) (placement.Server, error) {
	server, err := e.serverOf(node)
	if err != nil {
		return server, err
	}
	if _, known := e.Placement.Shard(of); !known {
		return server, fmt.Errorf("%w: %d", base.ErrNoSuchShard, of)
	}
	if !slices.Contains(e.Placement.ReplicasOf(of), placement.Replica{Shard: of, Server: server, Role: placement.Voter}) {
		return server, refuse("%s is no voter of shard %d", node, of)
	}
	return server, nil
}

// transferTarget returns the server that a transfer would make a shard's leader, or the reason why it cannot lead.
func (o *Operator) transferTarget(e *ClusterState, of placement.ShardID, to string) (placement.Server, error) {
	server, err := e.voter(of, to)
	if err != nil {
		return server, err
	}
	switch known, _ := e.Node(to); {
	case known.State == placement.Lost || !o.alive(server):
		return server, fmt.Errorf("%w, and nothing was changed: %s does not respond", base.ErrStep, to)
	case known.State == placement.Draining: // the planner would take the leadership away again
		return server, refuse("node %s is draining, and is given no leaders: add it first", to)
	}
	return server, nil
}

// TransferLeader transfers a shard's leadership to a voter and pins it there for leaderPinDuration. It cancels
// any hand-over that the planner has begun.
func (o *Operator) TransferLeader(ctx context.Context, of placement.ShardID, to string) error {
	if err := o.records.AwaitControl(ctx); err != nil { // the previous command may just have changed the target
		return err
	}
	server, err := o.transferTarget(o.directory.Load(), of, to)
	if err != nil {
		return err
	}
	if err := o.pinLeader(ctx, of, to); err != nil { // pin first, or the next plan could undo the transfer
		return err
	}
	var version uint64
	_, err = o.records.repeatable().setPlacement(ctx, func(now placement.Placement) (placement.Placement, bool) {
		version = now.Version + 1
		leaders := slices.DeleteFunc(slices.Clone(now.Leaders), func(l placement.Leader) bool { return l.Shard == of })
		now.Leaders = append(leaders, placement.Leader{Shard: of, Node: to})
		slices.SortFunc(now.Leaders, func(a, b placement.Leader) int { return int(a.Shard) - int(b.Shard) })
		return now, true
	})
	if err != nil {
		return err
	}
	if err := o.transfer(ctx, base.ShardID(of), server, version); err != nil {
		return fmt.Errorf("%s stays pinned for an hour, and will lead shard %d once it can: %w", to, of, err)
	}
	return nil
}
