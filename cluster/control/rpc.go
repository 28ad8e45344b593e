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
		return shard.HandleJSON(body, func(q joinRequest) (joinResponse, error) { return g.admitNode(ctx, q) })
	case shard.CallGroups:
		says := g.groups()
		if g.Directory.Load().Version < shard.VersionNotices {
			says.Notices = nil
		}
		return json.Marshal(says)
	case shard.CallHealth:
		return json.Marshal(g.Monitor.report())
	case shard.CallRelay:
		return g.Connections.handleRelay(ctx, body)
	case shard.CallOpen:
		return shard.HandleJSON(body, func(q OpenRequest) (struct{}, error) { return struct{}{}, g.config.Open(ctx, q) })
	case shard.CallStep:
		return shard.HandleJSON(body, func(q stepRequest) (stepResponse, error) { return g.step(ctx, q) })
	case shard.CallSplit:
		return shard.HandleJSON(body, g.Table.HandleSplit)
	case shard.CallMerge:
		return shard.HandleJSON(body, func(q shard.MergeRequest) (bool, error) { return g.Table.HandleMerge(ctx, q) })
	case shard.CallChecksum:
		return shard.HandleJSON(body, func(q checksumRequest) (checksumResponse, error) { return g.Comparer.checksums(ctx, q) })
	}
	return nil, fmt.Errorf("%w: call %d", shard.ErrPeerCodec, kind)
}
