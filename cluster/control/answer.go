package control

import (
	"context"
	"encoding/json"
	"fmt"

	"vertebra/cluster/shard"
)

// Answer handles the control RPCs from other nodes.
func (g *Control) Answer(ctx context.Context, kind byte, body []byte) ([]byte, error) {
	switch kind {
	case shard.CallTold:
		if g.config.Telling == nil {
			return nil, nil
		}
		return g.config.Telling.Told(), nil
	case shard.CallJoin:
		return shard.AnswerJSON(body, func(q joinRequest) (joinAnswer, error) { return g.admitNode(ctx, q) })
	case shard.CallGroups:
		says := g.groups()
		if g.Directory.Load().Version < shard.VersionNotices {
			says.Notices = nil
		}
		return json.Marshal(says)
	case shard.CallOpen:
		return shard.AnswerJSON(body, func(q OpenRequest) (struct{}, error) { return struct{}{}, g.config.Open(ctx, q) })
	case shard.CallStep:
		return shard.AnswerJSON(body, func(q stepRequest) (stepAnswer, error) { return g.step(ctx, q) })
	case shard.CallSplit:
		return shard.AnswerJSON(body, g.AnswerSplit)
	case shard.CallMerge:
		return shard.AnswerJSON(body, func(q shard.MergeRequest) (bool, error) { return g.AnswerMerge(ctx, q) })
	case shard.CallChecksum:
		return shard.AnswerJSON(body, func(q checksumRequest) (checksumAnswer, error) { return g.checksums(ctx, q) })
	}
	return nil, fmt.Errorf("%w: call %d", shard.ErrPeerCodec, kind)
}
