package control

import (
	"context"
	"encoding/json"
	"fmt"

	"vertebra/cluster/shard"
)

// HandleRPC handles the control RPCs from other nodes.
func (g *Control) HandleRPC(ctx context.Context, kind byte, body []byte) ([]byte, error) {
	switch kind {
	case shard.CallExchange:
		if g.config.Exchange == nil {
			return nil, nil
		}
		return g.config.Exchange.Payload(), nil
	case shard.CallJoin:
		return shard.HandleJSON(body, func(req joinRequest) (joinResponse, error) { return g.admitNode(ctx, req) })
	case shard.CallGroups:
		return json.Marshal(g.groups())
	case shard.CallMeasure:
		return shard.HandleJSON(body, func(req measureRequest) (measureResponse, error) {
			return g.measureAt(ctx, g.Host.Server, req)
		})
	case shard.CallRelay:
		return g.Connections.handleRelay(ctx, body)
	case shard.CallOpen:
		return shard.HandleJSON(body, func(req OpenRequest) (struct{}, error) { return struct{}{}, g.config.Open(ctx, req) })
	case shard.CallStep:
		return shard.HandleJSON(body, func(req stepRequest) (stepResponse, error) { return g.steps.step(ctx, req) })
	case shard.CallSplit:
		return shard.HandleJSON(body, g.Table.HandleSplit)
	case shard.CallMerge:
		return shard.HandleJSON(body, func(req shard.MergeRequest) (bool, error) { return g.Table.HandleMerge(ctx, req) })
	case shard.CallChecksum:
		return shard.HandleJSON(body, func(req checksumRequest) (checksumResponse, error) { return g.checksums.local(ctx, req) })
	}
	return nil, fmt.Errorf("%w: call %d", shard.ErrPeerCodec, kind)
}
