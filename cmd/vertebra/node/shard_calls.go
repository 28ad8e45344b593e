package node

import (
	"context"
	"fmt"
	"net/http"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
)

func replicasCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	var body adminapi.ReplicasRequest
	if err := readCall(r, &body); err != nil {
		return nil, err
	}
	done := adminapi.CallDone{
		Done:     fmt.Sprintf("replicas of each shard: %d", body.Replicas),
		Warnings: warningsOf(o, placement.Intent{Verb: "replicas", Replicas: body.Replicas}),
	}
	return done, o.SetReplicas(ctx, body.Replicas, body.Force)
}

func splitCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	shard, err := shardOfCall(r, &struct{}{})
	if err != nil {
		return nil, err
	}
	return o.SplitShard(ctx, shard)
}

func mergeCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	var body adminapi.MergeRequest
	shard, err := shardOfCall(r, &body)
	if err != nil {
		return nil, err
	}
	if body.With == nil {
		return nil, badCall("the shard to merge with is missing")
	}
	return o.MergeShards(ctx, shard, *body.With)
}

func autoSplitCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	var body adminapi.AutoSplitRequest
	if err := readCall(r, &body); err != nil {
		return nil, err
	}
	done := adminapi.CallDone{Done: "shards are split when an operator says so"}
	if body.On {
		done.Done = "shards are split when that is due"
	}
	return done, o.SetAutoSplit(ctx, body.On)
}
