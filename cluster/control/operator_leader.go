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

// leaderKept is for how long a shard is led where an operator wants it, wherever its writers are and
// however many others are led there. Then leaders are spread evenly again.
const leaderKept = time.Hour

// keptLeader is where a shard's leader is to stay. It is a record of its own, which older builds leave alone: they
// would refuse a placement with a member that they do not know.
type keptLeader struct {
	Node  string    `json:"node"`
	Until time.Time `json:"until"`
}

const keptSubjects = record.ControlPrefix + "kept-leader/"

func isKeptKey(k record.Key) bool { return strings.HasPrefix(string(k.Subject), keptSubjects) }

func (g *Control) keepLeader(ctx context.Context, shard placement.ShardID, at string) error {
	return g.setRecord(ctx, controlKey("kept-leader/"+strconv.Itoa(int(shard))), func([]byte) ([]byte, error) {
		return json.Marshal(keptLeader{at, g.Now().Add(leaderKept)})
	})
}

func (g *Control) followKept(key record.Key, body []byte) error {
	id, err := strconv.ParseUint(strings.TrimPrefix(string(key.Subject), keptSubjects), 10, 16)
	if err != nil {
		return err
	}
	var kept keptLeader
	if err := json.Unmarshal(body, &kept); err != nil {
		return err
	}
	g.Directory.update(func(e *Entries) {
		e.kept = maps.Clone(e.kept)
		if e.kept == nil {
			e.kept = map[shard.ShardID]keptLeader{}
		}
		e.kept[shard.ShardID(id)] = kept
	})
	return nil
}

// KeptAt are the leaders that stay where they are at a time.
func (e *Entries) KeptAt(now time.Time) map[placement.ShardID]string {
	kept := map[placement.ShardID]string{}
	for id, leader := range e.kept {
		if now.Before(leader.Until) {
			kept[placement.ShardID(id)] = leader.Node
		}
	}
	return kept
}

// voter returns the server of a node, which has to vote in the shard.
func (e *Entries) voter(of placement.ShardID, node string) (placement.Server, error) {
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

// TransferLeader has a voter lead the shard, and prefers it for leaderKept.
func (g *Control) TransferLeader(ctx context.Context, of placement.ShardID, to string) error {
	server, err := g.Directory.Load().voter(of, to)
	if err != nil {
		return err
	}
	if err := g.keepLeader(ctx, of, to); err != nil { // first, or the next plan would have another
		return err
	}
	_, err = g.setPlacement(ctx, func(now placement.Placement) (placement.Placement, bool) {
		leaders := slices.DeleteFunc(slices.Clone(now.Leaders), func(l placement.Leader) bool { return l.Shard == of })
		now.Leaders = append(leaders, placement.Leader{Shard: of, Node: to})
		slices.SortFunc(now.Leaders, func(a, b placement.Leader) int { return int(a.Shard) - int(b.Shard) })
		return now, true
	})
	if err != nil {
		return err
	}
	s := g.Numbered(shard.ShardID(of))
	request := stepRequest{Shard: s.ID, Kind: placement.HandOver, Server: server.String()}
	return s.AtLeader(ctx,
		func(r *shard.Replica) error {
			if g.Server == request.Server {
				return nil
			}
			return g.stepAt(ctx, g.Server, request)
		},
		func(leader string) error {
			if leader == request.Server {
				return nil
			}
			return g.stepAt(ctx, leader, request)
		})
}
