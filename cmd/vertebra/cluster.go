package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cluster"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// clusterCommand is the `vertebra cluster` command with its common flags.
type clusterCommand struct {
	operator
	json    bool
	every   time.Duration
	timeout time.Duration
	client  *operatorClient
}

func newClusterCommand(p *program) *cobra.Command {
	c := &clusterCommand{operator: operator{program: p}}
	cmd := group("cluster", "Inspect a cluster and manage its nodes and shards",
		c.statusCommand(), c.nodesCommand(), c.shardsCommand(), c.addCommand(), c.drainCommand(), c.removeCommand(),
		c.moveCommand(), c.transferCommand(), c.compareCommand(), c.explainCommand())
	cmd.AddCommand(c.replicasCommand(), c.splitCommand(), c.mergeCommand(), c.reloadCommand())
	cmd.Long = `Inspect a cluster and manage its nodes and shards.

The commands work through any running node. If --admin or VERTEBRA_OPERATOR_ADMIN lists several
admin addresses, the first healthy node is used.`
	c.flags(cmd.PersistentFlags())
	cmd.PersistentFlags().BoolVar(&c.json, "json", false, "print JSON")
	return cmd
}

// withClient adapts run to cobra. It connects to the admin API first and prefixes errors with the command's name.
func (c *clusterCommand) withClient(run func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return withExitStatus(func(cmd *cobra.Command, args []string) error {
		var err error
		if c.client, err = c.dial(clusterPrefix); err != nil {
			return err
		}
		defer c.client.close()
		err = run(cmd.Context(), args)
		if status, ok := errors.AsType[*statusError](err); ok {
			return &statusError{status.status, fmt.Errorf("cluster %s: %w", cmd.Name(), status.err)}
		}
		if err != nil {
			return usage(fmt.Errorf("cluster %s: %w", cmd.Name(), err))
		}
		return nil
	})
}

// print prints value if --json is set, and text otherwise.
func (c *clusterCommand) print(value any, text string) error {
	if !c.json {
		_, err := fmt.Fprintln(c.stdout, strings.TrimSuffix(text, "\n"))
		return err
	}
	out := json.NewEncoder(c.stdout)
	out.SetIndent("", "  ")
	return out.Encode(value)
}

func (c *clusterCommand) statusCommand() *cobra.Command {
	watch := false
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show problems in order of severity, then nodes, shards and moves",
		Long: `Show problems in order of severity, then nodes, shards and moves.

  outage   writes are failing now
  risk     one more failure could cause an outage, or a requested change is blocked
  note     not urgent

Marks after a node's name:

  !   the node is unreachable
  '   the replica was on the node's previous disk
  *   the leader is not in its preferred location

--watch refreshes the status until the cluster is healthy and no move is in progress.`,
		Args: cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, _ []string) error {
			if watch {
				return c.watchStatus(ctx)
			}
			s, err := c.client.status(ctx)
			if err != nil {
				return err
			}
			return c.print(s, s.Text())
		}),
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "refresh until the cluster is healthy and no move is in progress")
	cmd.Flags().DurationVar(&c.every, "every", time.Second, "polling interval for --watch")
	return cmd
}

func (c *clusterCommand) nodesCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes with their state, addresses, disk space and version",
		Args:  cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, _ []string) error {
			s, err := c.client.status(ctx)
			if err != nil {
				return err
			}
			return c.print(s.Nodes, s.NodesText())
		}),
	}
}

func (c *clusterCommand) shardsCommand() *cobra.Command {
	node := ""
	cmd := &cobra.Command{
		Use:   "shards",
		Short: "List the shards with their slots, leader, voters and learners",
		Args:  cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, _ []string) error {
			s, err := c.client.status(ctx)
			if err != nil {
				return err
			}
			if _, known := s.Node(node); node != "" && !known {
				return fmt.Errorf("%w: %s", cluster.ErrNoSuchNode, node)
			}
			return c.print(s.ShardsOf(node), s.ShardsText(node))
		}),
	}
	cmd.Flags().StringVar(&node, "node", "", "list only the shards on this node")
	return cmd
}

func (c *clusterCommand) addCommand() *cobra.Command {
	return c.withWait(&cobra.Command{
		Use:   "add NODE",
		Short: "Allow a joining node to receive replicas, or cancel a drain",
		Args:  cobra.ExactArgs(1),
	}, func(ctx context.Context, args []string) (goal, error) {
		return addGoal(args[0]), c.postNode(ctx, args[0], "add", struct{}{})
	})
}

func (c *clusterCommand) drainCommand() *cobra.Command {
	return c.withWait(&cobra.Command{
		Use:   "drain NODE",
		Short: "Move all replicas off a node while it keeps serving",
		Args:  cobra.ExactArgs(1),
	}, func(ctx context.Context, args []string) (goal, error) {
		return drainGoal(args[0]), c.postNode(ctx, args[0], "drain", struct{}{})
	})
}

func (c *clusterCommand) removeCommand() *cobra.Command {
	body := struct {
		Lost  bool `json:"lost"`
		Force bool `json:"force"`
	}{}
	cmd := c.withWait(&cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a drained node, or a permanently failed one with --lost",
		Long: `Remove a drained node, or a permanently failed one with --lost.

--lost prints the remaining voters of each affected shard, and requires --force if any shard
would lose its majority. Such a shard rejects writes until enough voters return, and data that
only the lost nodes had is gone.`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, args []string) (goal, error) {
		if body.Lost {
			// Show the consequences first, and require --force if a shard would lose its quorum.
			s, err := c.client.status(ctx)
			if err != nil {
				return nil, err
			}
			for _, loss := range s.Losses(args[0]) {
				fmt.Fprintln(c.stderr, loss)
			}
			if quorumLosses(s, args[0]) != "" && !body.Force {
				return nil, errors.New("a shard would lose its majority; nothing was changed. If the other voters are also lost, use --force")
			}
		}
		return removeGoal(args[0]), c.postNode(ctx, args[0], "remove", body)
	})
	cmd.Flags().BoolVar(&body.Lost, "lost", false, "the node is unreachable and will never return")
	cmd.Flags().BoolVar(&body.Force, "force", false, "proceed even if a shard loses its majority")
	return cmd
}

func (c *clusterCommand) moveCommand() *cobra.Command {
	body := struct {
		From string `json:"from,omitempty"`
		To   string `json:"to,omitempty"`
	}{}
	cmd := c.withWait(&cobra.Command{
		Use:   "move SHARD",
		Short: "Move a replica between nodes; --from alone removes one, and --to alone adds one",
		Args:  cobra.ExactArgs(1),
	}, func(ctx context.Context, args []string) (goal, error) {
		if body.From == "" && body.To == "" {
			return nil, usageError(errors.New("--from, --to or both are needed"))
		}
		shard, err := shardArg(args[0])
		if err != nil {
			return nil, err
		}
		var m placement.Move
		if err := c.client.call(ctx, http.MethodPost, fmt.Sprintf("shards/%d/move", shard), body, &m); err != nil {
			return nil, err
		}
		return moveGoal(m), c.print(m, fmt.Sprintf("move %d of shard %d: %s", m.ID, m.Shard, m.Reason))
	})
	cmd.Flags().StringVar(&body.From, "from", "", "node to remove the replica from")
	cmd.Flags().StringVar(&body.To, "to", "", "node to add the replica to")
	return cmd
}

func (c *clusterCommand) transferCommand() *cobra.Command {
	body := struct {
		To string `json:"to"`
	}{}
	cmd := &cobra.Command{
		Use:   "transfer SHARD --to NODE",
		Short: "Transfer a shard's leadership to another voter",
		Args:  cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, args []string) error {
			shard, err := shardArg(args[0])
			if err != nil {
				return err
			}
			return c.post(ctx, fmt.Sprintf("shards/%d/transfer", shard), body)
		}),
	}
	cmd.Flags().StringVar(&body.To, "to", "", "node that should become the leader")
	// This fails only for an undefined flag.
	_ = cmd.MarkFlagRequired("to")
	return cmd
}

// shardArg parses a shard ID. The error omits the argument, which may be a misplaced NHS number.
func shardArg(text string) (placement.ShardID, error) {
	id, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0, usageError(errors.New("not the number of a shard"))
	}
	return placement.ShardID(id), nil
}

func (c *clusterCommand) postNode(ctx context.Context, id, verb string, body any) error {
	if !validName(id) {
		return usageError(errors.New("not the name of a node"))
	}
	return c.post(ctx, "nodes/"+id+"/"+verb, body)
}

// post sends a POST request and prints the confirmation.
func (c *clusterCommand) post(ctx context.Context, path string, body any) error {
	var answer callDone
	if err := c.client.call(ctx, http.MethodPost, path, body, &answer); err != nil {
		return err
	}
	return c.print(answer, answer.Done)
}

func (c *clusterCommand) explainCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "explain",
		Short: "Show a patient's shard and how requests reach it; reads the NHS number from standard input",
		Long: `Show which shard holds a patient's records, and how reads and writes are routed to it.

The NHS number is read from standard input, to keep it out of process lists and shell history.
It does not appear in the output.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return errors.New("pass the NHS number on standard input") // do not echo the argument
			}
			return nil
		},
		RunE: c.withClient(func(ctx context.Context, _ []string) error {
			subject, err := c.readLine(record.MaxSubjectBytes + 2)
			if err != nil {
				return fmt.Errorf("standard input: %w", err)
			}
			var route placement.Route
			if err := c.client.call(ctx, http.MethodPost, "explain", map[string]string{"subject": subject}, &route); err != nil {
				return err
			}
			return c.print(route, route.Text())
		}),
	}
}

func (c *clusterCommand) compareCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "check",
		Short: "Check that the replicas of every shard are identical, without downtime",
		Long: `Compare the replicas of every shard at a common log index, while they keep serving.

Each difference is printed to standard output, and makes the exit status 3. The status is 1 if a
shard could not be compared, for example because a replica is unreachable.`,
		Args: cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, _ []string) error {
			report := &comparisonReport{command: c, shards: map[placement.ShardID]comparisonLine{}, seen: map[string]bool{}, printed: time.Now()}
			return report.result(c.client.compare(ctx, report.add))
		}),
	}
}

// comparisonReport accumulates the results of a replica comparison and prints them as they arrive.
type comparisonReport struct {
	command *clusterCommand
	// shards holds the latest result for each shard, and seen holds the findings already printed.
	shards  map[placement.ShardID]comparisonLine
	seen    map[string]bool
	printed time.Time
}

func (r *comparisonReport) add(line comparisonLine) {
	r.shards[line.Shard] = line
	if r.command.json {
		_ = json.NewEncoder(r.command.stdout).Encode(line) // best effort
	}
	for _, finding := range line.Differ {
		finding = fmt.Sprintf("shard %d at %d: %s", line.Shard, line.At, finding)
		if !r.seen[finding] && !r.command.json {
			fmt.Fprintln(r.command.stdout, finding)
		}
		r.seen[finding] = true
	}
	if line.Error != "" {
		fmt.Fprintf(r.command.stderr, "shard %d: not compared: %s\n", line.Shard, line.Error)
		return
	}
	if time.Since(r.printed) >= progressEvery {
		r.printed = time.Now()
		names := make([]string, len(line.Replicas))
		for i, s := range line.Replicas {
			names[i] = s.Node
		}
		fmt.Fprintf(r.command.stderr, "shard %d at %d: %d slots compared on %s\n", line.Shard, line.At, line.Slots, strings.Join(names, " "))
	}
}

// result prints the totals and returns the command's error. Findings take precedence over skipped shards and over an
// interrupted comparison.
func (r *comparisonReport) result(broke error) error {
	replicas, slots, failed := 0, 0, 0
	for _, line := range r.shards {
		if line.Error != "" {
			failed++
			continue
		}
		replicas += len(line.Replicas)
		slots += line.Slots
	}
	if !r.command.json {
		fmt.Fprintf(r.command.stdout, "compared %d shards, %d replicas, %d slots: %d findings\n", len(r.shards)-failed, replicas, slots, len(r.seen))
	}
	switch {
	case len(r.seen) > 0 && broke != nil:
		return &statusError{exitFindings, fmt.Errorf("%d findings, and then: %w", len(r.seen), broke)}
	case len(r.seen) > 0:
		return &statusError{exitFindings, fmt.Errorf("%d findings", len(r.seen))}
	case broke != nil:
		return broke
	case failed > 0:
		return fmt.Errorf("%d shards could not be compared", failed)
	}
	return nil
}
