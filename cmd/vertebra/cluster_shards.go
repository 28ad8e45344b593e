package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"vertebra/cluster/placement"
)

// This file has the commands and handlers that change the number of shards and replicas.

// replicasRequest is the body of POST /cluster/v1/replicas.
type replicasRequest struct {
	Replicas int  `json:"replicas"`
	Force    bool `json:"force"`
}

// autoSplitRequest is the body of POST /cluster/v1/auto-split.
type autoSplitRequest struct {
	On bool `json:"on"`
}

// mergeRequest is the body of POST /cluster/v1/shards/{id}/merge.
type mergeRequest struct {
	With *placement.ShardID `json:"with"`
}

func (c *clusterCommand) replicasCommand() *cobra.Command {
	var body replicasRequest
	cmd := c.withWait(&cobra.Command{
		Use:   "replicas N",
		Short: "Set the number of replicas per shard",
		Long: `Set the number of replicas per shard, without downtime.

Replicas are added or removed one at a time, and a new one votes once it has caught up. Three
replicas tolerate one node failure, and five tolerate two. An even number tolerates no more
failures than the odd number below it.`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, args []string) (goal, error) {
		count, err := strconv.ParseUint(args[0], 10, 8)
		if err != nil {
			return nil, usageError(errors.New("not a number of replicas"))
		}
		body.Replicas = int(count)
		return func(s placement.Status) waitProgress {
			left := 0
			for _, shard := range s.Shards {
				if shard.Voters() != body.Replicas {
					left++
				}
			}
			now := waitProgress{text: fmt.Sprintf("%d of %d shards have %d replicas%s", len(s.Shards)-left, len(s.Shards), body.Replicas, formatMoves(s.Moves))}
			if now.done = left == 0 && len(s.Moves) == 0; !now.done && s.Replicas == body.Replicas && s.Settled && !s.MayChange("") {
				now.stuck = "no node can take a replica; the status says why"
			}
			return now
		}, c.post(ctx, "replicas", body)
	})
	cmd.Flags().BoolVar(&body.Force, "yes", false, "allow a single replica, which tolerates no failures")
	return cmd
}

func (c *clusterCommand) splitCommand() *cobra.Command {
	var auto autoSplitRequest
	cmd := &cobra.Command{
		Use:   "split [SHARD...]",
		Short: "Split a shard in two",
		Long: `Move the upper half of a shard's slots to a new shard, without downtime.

The new shard starts on the same nodes and is then rebalanced like any other. A split continues
across restarts and leader changes. It cannot be cancelled, but a merge reverses it.

With --auto-split instead of a shard, the cluster splits shards automatically, one at a time,
whenever the status shows that a split is due. --auto-split=false turns this off.`,
	}
	cmd.Flags().BoolVar(&auto.On, "auto-split", false, "enable or disable automatic splits")
	return c.withWait(cmd, func(ctx context.Context, args []string) (goal, error) {
		switch setsAuto := cmd.Flags().Changed("auto-split"); {
		case setsAuto == (len(args) > 0):
			return nil, usageError(errors.New("either shards or --auto-split are needed"))
		case setsAuto:
			return func(placement.Status) waitProgress { return waitProgress{done: true} }, c.post(ctx, "auto-split", auto)
		}
		shards, err := shardArgs(args)
		if err != nil {
			return nil, err
		}
		splits := make([]placement.Split, len(shards))
		for i, shard := range shards {
			if err := c.client.call(ctx, http.MethodPost, fmt.Sprintf("shards/%d/split", shard), struct{}{}, &splits[i]); err != nil {
				return nil, err
			}
			if err := c.print(splits[i], fmt.Sprintf("shard %d gives the upper half of its slots to shard %d", shard, splits[i].New)); err != nil {
				return nil, err
			}
		}
		return func(s placement.Status) waitProgress {
			for _, split := range splits {
				if made, _ := s.Shard(split.New); made.Leader != "" {
					continue
				}
				now := waitProgress{text: fmt.Sprintf("shard %d is being split", split.Shard)}
				for _, under := range s.Splits {
					if under.New == split.New && under.Waits != "" {
						now.text += ": " + under.Waits
					}
				}
				return now
			}
			return waitProgress{text: shardsNow(s), done: true}
		}, nil
	})
}

func (c *clusterCommand) mergeCommand() *cobra.Command {
	return c.withWait(&cobra.Command{
		Use:   "merge SHARD SHARD [SHARD SHARD]...",
		Short: "Merge two adjacent shards",
		Long: `Merge two shards with adjacent slots, without downtime. Several pairs are merged in parallel.

Both shards first move to the same nodes. The one with the longer log survives, and the other's
ID is never reused. A merge continues across restarts and leader changes. It cannot be
cancelled, but a split reverses it.`,
	}, func(ctx context.Context, args []string) (goal, error) {
		if len(args) == 0 || len(args)%2 != 0 {
			return nil, usageError(errors.New("shards are needed in pairs"))
		}
		shards, err := shardArgs(args)
		if err != nil {
			return nil, err
		}
		merges := make([]placement.Merge, len(shards)/2)
		for i := range merges {
			if err := c.client.call(ctx, http.MethodPost, fmt.Sprintf("shards/%d/merge", shards[2*i]), mergeRequest{&shards[2*i+1]}, &merges[i]); err != nil {
				return nil, err
			}
			if err := c.print(merges[i], fmt.Sprintf("shard %d gives its slots to shard %d", merges[i].Shard, merges[i].Into)); err != nil {
				return nil, err
			}
		}
		return func(s placement.Status) waitProgress {
			for _, merge := range merges {
				_, ends := s.Shard(merge.Shard)
				if _, into := s.Shard(merge.Into); !ends || !into { // a recovery may have reversed the direction
					continue
				}
				now := waitProgress{text: fmt.Sprintf("shard %d is being merged", merge.Shard)}
				for _, under := range s.Merges {
					if under.Shard == merge.Shard && under.Waits != "" {
						now.text += ": " + under.Waits
					}
				}
				return now
			}
			return waitProgress{text: shardsNow(s), done: true}
		}, nil
	})
}

// shardArgs parses all shard IDs up front, so that an invalid one is reported before any change starts.
func shardArgs(args []string) (shards []placement.ShardID, err error) {
	shards = make([]placement.ShardID, len(args))
	for i, arg := range args {
		if shards[i], err = shardArg(arg); err != nil {
			return nil, err
		}
	}
	return shards, nil
}

// shardsNow describes the number of data shards.
func shardsNow(s placement.Status) string {
	if len(s.Shards) == 2 {
		return "the cluster has 1 shard beside the control group"
	}
	return fmt.Sprintf("the cluster has %d shards beside the control group", len(s.Shards)-1)
}

func replicasCall(ctx context.Context, o clusterOperator, r *http.Request) (any, error) {
	var body replicasRequest
	if err := readCall(r, &body); err != nil {
		return nil, err
	}
	return callDone{fmt.Sprintf("replicas of each shard: %d", body.Replicas)}, o.SetReplicas(ctx, body.Replicas, body.Force)
}

func splitCall(ctx context.Context, o clusterOperator, r *http.Request) (any, error) {
	shard, err := shardOfCall(r, &struct{}{})
	if err != nil {
		return nil, err
	}
	return o.SplitShard(ctx, shard)
}

func mergeCall(ctx context.Context, o clusterOperator, r *http.Request) (any, error) {
	var body mergeRequest
	shard, err := shardOfCall(r, &body)
	if err != nil {
		return nil, err
	}
	if body.With == nil {
		return nil, badCall("with which shard is not said")
	}
	return o.MergeShards(ctx, shard, *body.With)
}

func autoSplitCall(ctx context.Context, o clusterOperator, r *http.Request) (any, error) {
	var body autoSplitRequest
	if err := readCall(r, &body); err != nil {
		return nil, err
	}
	done := callDone{"shards are split when an operator says so"}
	if body.On {
		done.Done = "shards are split when that is due"
	}
	return done, o.SetAutoSplit(ctx, body.On)
}
