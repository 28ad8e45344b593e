package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
)

// OpenRequest asks a node to open an empty replica of a shard for a move.
type OpenRequest struct {
	Shard base.ShardID `json:"shard"`
	// Version is the placement version that contains the move, and Move is its ID.
	Version uint64 `json:"version"`
	Move    uint64 `json:"move"`
}

// The messages of shard.CallStep, which runs a step of a move on the shard's leader.
type (
	stepRequest struct {
		Shard   base.ShardID       `json:"shard"`
		Kind    placement.StepKind `json:"kind"`
		Server  string             `json:"server"`
		Address string             `json:"address,omitempty"`
		// Index identifies the raft configuration on which the step is conditional.
		Index uint64 `json:"index"`
		// If set, Version is the version of the placement that asks for a hand-over.
		Version uint64 `json:"version,omitempty"`
	}
	stepResponse struct {
		// Failed, if set, is the step's error.
		Failed string `json:"failed,omitempty"`
	}
)

// stepRunner executes the steps of moves, on this node or by RPC. It is immutable and safe for concurrent use.
type stepRunner struct {
	host  *shard.Host
	table *shard.Table
	open  func(context.Context, OpenRequest) error // Config.Open
}

func newStepRunner(host *shard.Host, table *shard.Table, open func(context.Context, OpenRequest) error) *stepRunner {
	return &stepRunner{host: host, table: table, open: open}
}

func (x *stepRunner) openAt(ctx context.Context, server string, req OpenRequest) error {
	if server == x.host.Server {
		return x.open(ctx, req)
	}
	var opened struct{}
	return x.host.CallJSON(ctx, server, rpc.CallOpen, req, &opened)
}

func (x *stepRunner) stepAt(ctx context.Context, server string, req stepRequest) (err error) {
	var resp stepResponse
	if server == x.host.Server {
		resp, err = x.step(ctx, req)
	} else {
		err = x.host.CallJSON(ctx, server, rpc.CallStep, req, &resp)
	}
	if err == nil && resp.Failed != "" {
		err = fmt.Errorf("%w: %s", base.ErrStep, strings.TrimPrefix(resp.Failed, base.ErrStep.Error()+": "))
	}
	return err
}

// step executes a step of a move on the local leader.
func (x *stepRunner) step(ctx context.Context, req stepRequest) (stepResponse, error) {
	s := x.table.ShardByID(req.Shard)
	if s == nil {
		return stepResponse{}, rpc.ErrPeerCodec
	}
	r := s.LocalLeader()
	if r == nil {
		return stepResponse{}, base.ErrNotLeader
	}
	var err error
	switch {
	case req.Kind == placement.HandOver && req.Server == r.Server:
		err = r.KeepLeadership(ctx, req.Version)
	case req.Kind == placement.HandOver:
		err = r.HandOver(ctx, req.Server, req.Version)
	default:
		err = shard.ChangeMembers(ctx, r, req.Index, func(at uint64) error { return changeMember(ctx, r, req, at) })
	}
	if errors.Is(err, base.ErrNotLeader) {
		return stepResponse{}, err
	}
	if err != nil {
		return stepResponse{Failed: err.Error()}, nil
	}
	return stepResponse{}, nil
}

// changeMember applies a step to the configuration with the index at.
func changeMember(ctx context.Context, r *shard.Replica, req stepRequest, at uint64) error {
	switch req.Kind {
	case placement.AddLearner:
		return r.AddLearner(ctx, req.Server, req.Address, at)
	case placement.Promote:
		return r.Promote(ctx, req.Server, at)
	case placement.Demote:
		return r.Group().Membership.Demote(ctx, req.Server, at)
	case placement.Remove:
		r.AsLeader.Gate.Withdraw(ctx, raft.ServerID(req.Server)) // or writes would wait for a server that receives no log
		return r.Group().Membership.RemoveServer(ctx, req.Server, at)
	}
	return rpc.ErrPeerCodec
}

// transfer asks a shard's leader to hand over to a server, and returns once that server has confirmed its leadership and
// cancelled the hand-overs that were planned before a version of the placement. It repeats a rejected request for
// shard.LeaderTimeout, because the server may be about to catch up.
func (x *stepRunner) transfer(ctx context.Context, id base.ShardID, server placement.Server, version uint64) error {
	s, to := x.table.ShardByID(id), server.String()
	var rejection error
	// ask returns nil if the leader is the server, and will remain so.
	ask := func(leader string) error {
		req := stepRequest{Shard: id, Kind: placement.HandOver, Server: to}
		if leader == to {
			req.Version = version
		}
		err := x.stepAt(ctx, leader, req)
		if err != nil && !errors.Is(err, base.ErrStep) {
			return base.ErrNotLeader
		}
		if err == nil && leader == to {
			return nil
		}
		rejection = err
		return base.ErrNotLeader // whatever happened, find out which server leads now
	}
	err := s.AtLeader(ctx,
		func(r *shard.Replica) error {
			if err := ask(r.Server); err != nil {
				return err
			}
			_, err := r.ConfirmLeadership(ctx)
			return err
		},
		func(leader string) error {
			if err := ask(leader); err != nil {
				return err
			}
			_, err := s.FetchReadIndex(ctx, leader)
			return err
		})
	if err != nil {
		return cmp.Or(rejection, err)
	}
	return nil
}
