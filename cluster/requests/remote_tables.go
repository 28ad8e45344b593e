package requests

import (
	"context"
	"encoding/binary"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// viewConfirmedBy opens a local view of the control group, if a server confirms that it is current for the tables.
func viewConfirmedBy(ctx context.Context, s *shard.Shard, server string, tables []record.Table) (*View, error) {
	req := binary.AppendUvarint(nil, uint64(s.ID))
	for _, table := range tables {
		req = append(req, byte(table))
	}
	resp, err := s.Host.CallAt(ctx, server, rpc.CallTables, req)
	if err != nil {
		return nil, err
	}
	since, size := binary.Uvarint(resp)
	if size <= 0 {
		return nil, rpc.ErrPeerCodec
	}
	r := s.ReplicaSince(since)
	if r == nil {
		return nil, base.ErrNoReplica
	}
	return LocalView(ctx, r)
}

// HandleTables handles CallTables, whose request has a byte for each table.
func HandleTables(ctx context.Context, s *shard.Shard, body []byte) ([]byte, error) {
	r := s.Serving()
	if r == nil {
		return nil, base.ErrNoReplica
	}
	view, err := viewAs(ctx, r, freshness{patience: shard.WaitUnlessStranded}, record.ControlPrefix)
	if err != nil {
		return nil, r.NoReplicaIfClosed(shard.AsNoReplica(err))
	}
	defer view.Close()
	tables := make([]record.Table, len(body))
	for i, table := range body {
		tables[i] = record.Table(table)
	}
	return binary.AppendUvarint(nil, r.TablesSameSince(view.Place.Index, tables)), nil
}
