package control

import (
	"context"
	"errors"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// replicaChecksums implements checksumSource with the node's own replicas and with RPCs to its peers.
type replicaChecksums struct {
	host  *shard.Host
	table *shard.Table
}

func (c replicaChecksums) shards() (all []comparedShard) {
	for _, s := range c.table.Shards() {
		all = append(all, comparedShard{s.ID, s})
	}
	return all
}

func (c replicaChecksums) checksum(
	ctx context.Context, server placement.Server, req checksumRequest,
) (resp checksumResponse, err error) {
	if server.String() == c.host.Server {
		return c.local(ctx, req)
	}
	err = c.host.CallJSON(ctx, server.String(), rpc.CallChecksum, req, &resp)
	return resp, err
}

// local computes the local replica's checksum of a slot range at a log index.
func (c replicaChecksums) local(ctx context.Context, req checksumRequest) (checksumResponse, error) {
	s := c.table.ShardByID(req.Shard)
	if s == nil {
		return checksumResponse{}, base.ErrNoReplica
	}
	r := s.Local()
	if r == nil || r.Group() == nil {
		return checksumResponse{}, base.ErrNoReplica
	}
	if err := r.Visible.Wait(ctx, req.At); err != nil {
		return checksumResponse{}, base.Retry(base.ErrUnavailable, time.Second)
	}
	view, err := r.State.View(req.At)
	if errors.Is(err, record.ErrCollected) {
		return checksumResponse{Collected: true}, nil
	}
	if err != nil {
		return checksumResponse{}, shard.AsNoReplica(err)
	}
	defer view.Close()
	if b := view.Bounds(); req.Low < b.Low || req.High > b.High || b.Absorbed != 0 && req.At < b.Since {
		return checksumResponse{Collected: true}, nil // the shard's slots have changed, so the caller must restart
	}
	sum, err := view.Checksum(req.Low, req.High)
	return checksumResponse{Sum: sum}, err
}
