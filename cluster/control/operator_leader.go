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

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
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

func (g Operator) pinLeader(ctx context.Context, shard placement.ShardID, at string) error {
	return g.control.setRecord(ctx, controlKey("kept-leader/"+strconv.Itoa(int(shard))), func([]byte) ([]byte, error) {
		return json.Marshal(pinnedLeader{at, g.control.Now().Add(leaderPinDuration)})
	})
}

func (g *Control) applyPinned(key record.Key, body []byte) error {
	id, err := strconv.ParseUint(strings.TrimPrefix(string(key.Subject), pinnedSubjects), 10, 16)
	if err != nil {
		return err
	}
	var kept pinnedLeader
	if err := json.Unmarshal(body, &kept); err != nil {
		return err
	}
	g.Directory.update(func(e *ClusterState) {
		e.kept = maps.Clone(e.kept)
		if e.kept == nil {
			e.kept = map[shard.ShardID]pinnedLeader{}
		}
		e.kept[shard.ShardID(id)] = kept
	})
	return nil
}

// PinnedAt returns the leaders that are pinned at the given time.
func (e *ClusterState) PinnedAt(now time.Time) map[placement.ShardID]string {
	kept := map[placement.ShardID]string{}
	for id, leader := range e.kept {
		if now.Before(leader.Until) {
			kept[placement.ShardID(id)] = leader.Node
		}
	}
	return kept
}

// voter returns a node's server, or an error if it is not a voter of the shard.
func (e *ClusterState) voter(of placement.ShardID, node string) (placement.Server, error) {
	server, err := e.serverOf(node)
	if err != nil {
		return server, err
	}
	if _, known := e.Placement.Shard(of); !known {
		return server, fmt.Errorf("%w: %d", ErrNoSuchShard, of)
	}
	if !slices.Contains(e.Placement.ReplicasOf(of), placement.Replica{Shard: of, Server: server, Role: placement.Voter}) {
		return server, refuse("%s is no voter of shard %d", node, of)
	}
	return server, nil
}

// TransferLeader transfers a shard's leadership to a voter and pins it there for leaderPinDuration.
func (g Operator) TransferLeader(ctx context.Context, of placement.ShardID, to string) error {
	server, err := g.control.Directory.Load().voter(of, to)
	if err != nil {
		return err
	}
	if err := g.pinLeader(ctx, of, to); err != nil { // pin first, or the next plan could undo the transfer
		return err
	}
	_, err = g.control.setPlacement(ctx, func(now placement.Placement) (placement.Placement, bool) {
		leaders := slices.DeleteFunc(slices.Clone(now.Leaders), func(l placement.Leader) bool { return l.Shard == of })
		now.Leaders = append(leaders, placement.Leader{Shard: of, Node: to})
		slices.SortFunc(now.Leaders, func(a, b placement.Leader) int { return int(a.Shard) - int(b.Shard) })
		return now, true
	})
	if err != nil {
		return err
	}
	s := g.control.Table.ShardByID(shard.ShardID(of))
	request := stepRequest{Shard: s.ID, Kind: placement.HandOver, Server: server.String()}
	return s.AtLeader(ctx,
		func(r *shard.Replica) error {
			if g.control.Host.Server == request.Server {
				return nil
			}
			return g.control.stepAt(ctx, g.control.Host.Server, request)
		},
		func(leader string) error {
			if leader == request.Server {
				return nil
			}
			return g.control.stepAt(ctx, leader, request)
		})
}
