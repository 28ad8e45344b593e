package control

import (
	"context"
	"encoding/json"
	"fmt"

	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
)

// HandleRPC handles the control RPCs from other nodes.
func (g *Control) HandleRPC(ctx context.Context, kind byte, body []byte) ([]byte, error) {
	switch kind {
	case rpc.CallExchange:
		if g.config.Exchange == nil {
			return nil, nil
		}
		return g.config.Exchange.Payload(), nil
	case rpc.CallJoin:
		return rpc.HandleJSON(body, func(req joinRequest) (joinResponse, error) { return g.admitNode(ctx, req) })
	case rpc.CallGroups:
		return json.Marshal(g.groups())
	case rpc.CallMeasure:
		return rpc.HandleJSON(body, func(req measureRequest) (measureResponse, error) {
			return g.measureAt(ctx, g.Host.Server, req)
		})
	case rpc.CallRelay:
		return g.Connections.handleRelay(ctx, body)
	case rpc.CallOpen:
		return rpc.HandleJSON(body, func(req OpenRequest) (struct{}, error) { return struct{}{}, g.config.Open(ctx, req) })
	case rpc.CallStep:
		return rpc.HandleJSON(body, func(req stepRequest) (stepResponse, error) { return g.steps.step(ctx, req) })
	case rpc.CallSplit:
		return rpc.HandleJSON(body, g.Table.HandleSplit)
	case rpc.CallMerge:
		return rpc.HandleJSON(body, func(req shard.MergeRequest) (bool, error) { return g.Table.HandleMerge(ctx, req) })
	case rpc.CallChecksum:
		return rpc.HandleJSON(body, func(req checksumRequest) (checksumResponse, error) { return g.checksums.local(ctx, req) })
	}
	return nil, fmt.Errorf("%w: call %d", rpc.ErrPeerCodec, kind)
}
