package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

func (c *Session) replicasCommand() *cobra.Command {
	var body adminapi.ReplicasRequest
	cmd := c.withWait(&cobra.Command{
		Use:   "replicas N",
		Short: "Set the number of replicas per shard",
		Long: `Set the number of replicas per shard, without downtime.

Replicas are added or removed one at a time, and a new one votes once it has caught up. Three
replicas tolerate one node failure, and five tolerate two. An even number tolerates no more
failures than the odd number below it.`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, args []string) (Goal, error) {
		count, err := strconv.ParseUint(args[0], 10, 8)
		if err != nil {
			return nil, cli.UsageError(errors.New("not a number of replicas"))
		}
		body.Replicas = int(count)
		return func(s placement.Status) WaitProgress {
			left := 0
			for _, shard := range s.Shards {
				if shard.Voters() != body.Replicas {
					left++
				}
			}
			now := WaitProgress{Text: fmt.Sprintf("%d of %d shards have %d replicas%s", len(s.Shards)-left, len(s.Shards), body.Replicas, formatMoves(s.Moves))}
			if now.Done = left == 0 && len(s.Moves) == 0; !now.Done && s.Replicas == body.Replicas && s.Settled && !s.MayChange("") {
				now.Stuck = "no node can take a replica; the status says why"
			}
			return now
		}, c.post(ctx, "replicas", body)
	})
	cmd.Flags().BoolVar(&body.Force, "yes", false, "allow a single replica, which tolerates no failures")
	return cmd
}

func (c *Session) splitCommand() *cobra.Command {
	var auto adminapi.AutoSplitRequest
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
	return c.withWait(cmd, func(ctx context.Context, args []string) (Goal, error) {
		switch setsAuto := cmd.Flags().Changed("auto-split"); {
		case setsAuto == (len(args) > 0):
			return nil, cli.UsageError(errors.New("either shards or --auto-split are needed"))
		case setsAuto:
			return func(placement.Status) WaitProgress { return WaitProgress{Done: true} }, c.post(ctx, "auto-split", auto)
		}
		shards, err := shardArgs(args)
		if err != nil {
			return nil, err
		}
		splits := make([]placement.Split, len(shards))
		for i, shard := range shards {
			if err := c.Client.Call(ctx, http.MethodPost, fmt.Sprintf("shards/%d/split", shard), struct{}{}, &splits[i]); err != nil {
				return nil, err
			}
			if err := c.print(splits[i], fmt.Sprintf("shard %d gives the upper half of its slots to shard %d", shard, splits[i].New)); err != nil {
				return nil, err
			}
		}
		return func(s placement.Status) WaitProgress {
			for _, split := range splits {
				if made, _ := s.Shard(split.New); made.Leader != "" {
					continue
				}
				now := WaitProgress{Text: fmt.Sprintf("shard %d is being split", split.Shard)}
				for _, under := range s.Splits {
					if under.New == split.New && under.Waits != "" {
						now.Text += ": " + under.Waits
					}
				}
				return now
			}
			return WaitProgress{Text: shardsNow(s), Done: true}
		}, nil
	})
}

func (c *Session) mergeCommand() *cobra.Command {
	return c.withWait(&cobra.Command{
		Use:   "merge SHARD SHARD [SHARD SHARD]...",
		Short: "Merge two adjacent shards",
		Long: `Merge two shards with adjacent slots, without downtime. Several pairs are merged in parallel.

Both shards first move to the same nodes. The one with the longer log survives, and the other's
ID is never reused. A merge continues across restarts and leader changes. It cannot be
cancelled, but a split reverses it.`,
	}, func(ctx context.Context, args []string) (Goal, error) {
		if len(args) == 0 || len(args)%2 != 0 {
			return nil, cli.UsageError(errors.New("shards are needed in pairs"))
		}
		shards, err := shardArgs(args)
		if err != nil {
			return nil, err
		}
		merges := make([]placement.Merge, len(shards)/2)
		for i := range merges {
			if err := c.Client.Call(ctx, http.MethodPost, fmt.Sprintf("shards/%d/merge", shards[2*i]), adminapi.MergeRequest{With: &shards[2*i+1]}, &merges[i]); err != nil {
				return nil, err
			}
			if err := c.print(merges[i], fmt.Sprintf("shard %d gives its slots to shard %d", merges[i].Shard, merges[i].Into)); err != nil {
				return nil, err
			}
		}
		return func(s placement.Status) WaitProgress {
			for _, merge := range merges {
				_, ends := s.Shard(merge.Shard)
				if _, into := s.Shard(merge.Into); !ends || !into { // a recovery may have reversed the direction
					continue
				}
				now := WaitProgress{Text: fmt.Sprintf("shard %d is being merged", merge.Shard)}
				for _, under := range s.Merges {
					if under.Shard == merge.Shard && under.Waits != "" {
						now.Text += ": " + under.Waits
					}
				}
				return now
			}
			return WaitProgress{Text: shardsNow(s), Done: true}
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
