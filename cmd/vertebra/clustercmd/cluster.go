package clustercmd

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

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage/record"
)

// Session is the `vertebra cluster` command with its common flags.
type Session struct {
	adminapi.Operator
	json    bool
	Every   time.Duration
	Timeout time.Duration
	// patient makes Timeout begin again whenever the operation makes progress.
	patient bool
	Client  *adminapi.Client
}

// Command returns the cluster command.
func Command(p *cli.Program) *cobra.Command {
	c := &Session{Operator: adminapi.Operator{Program: p}}
	cmd := cli.Group("cluster", "Inspect a cluster and manage its nodes and shards",
		c.statusCommand(), c.nodesCommand(), c.shardsCommand(), c.addCommand(), c.drainCommand(), c.removeCommand(),
		c.moveCommand(), c.cancelCommand(), c.transferCommand(), c.compareCommand(), c.explainCommand())
	cmd.AddCommand(c.replicasCommand(), c.splitCommand(), c.mergeCommand(), c.reloadCommand(), c.maintenanceCommand())
	cmd.AddCommand(c.finaliseCommand())
	cmd.AddCommand(c.canStopCommand(), c.slowCommand())
	cmd.Long = `Inspect a cluster and manage its nodes and shards.

The commands work through any running node. If --admin or VERTEBRA_OPERATOR_ADMIN lists several
admin addresses, the first healthy node is used.`
	c.Flags(cmd.PersistentFlags())
	cmd.PersistentFlags().BoolVar(&c.json, "json", false, "print JSON")
	return cmd
}

// withClient adapts run to cobra. It connects to the admin API first and prefixes errors with the command's name.
func (c *Session) withClient(run func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return cli.WithExitStatus(func(cmd *cobra.Command, args []string) error {
		var err error
		if c.Client, err = c.Dial(adminapi.ClusterPrefix); err != nil {
			return err
		}
		defer c.Client.Close()
		err = run(cmd.Context(), args)
		if status, ok := errors.AsType[*cli.StatusError](err); ok {
			return &cli.StatusError{Status: status.Status, Err: fmt.Errorf("cluster %s: %w", cmd.Name(), status.Err)}
		}
		if err != nil {
			return adminapi.Usage(fmt.Errorf("cluster %s: %w", cmd.Name(), err))
		}
		return nil
	})
}

// print prints value if --json is set, and text otherwise.
func (c *Session) print(value any, text string) error {
	if !c.json {
		_, err := fmt.Fprintln(c.Stdout, strings.TrimSuffix(text, "\n"))
		return err
	}
	out := json.NewEncoder(c.Stdout)
	out.SetIndent("", "  ")
	return out.Encode(value)
}

func (c *Session) statusCommand() *cobra.Command {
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
			s, err := c.Client.Status(ctx)
			if err != nil {
				return err
			}
			return c.print(s, s.Text())
		}),
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "refresh until the cluster is healthy and no move is in progress")
	cmd.Flags().DurationVar(&c.Every, "every", time.Second, "polling interval for --watch")
	return cmd
}

func (c *Session) nodesCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes with their state, addresses, disk space and version",
		Args:  cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, _ []string) error {
			s, err := c.Client.Status(ctx)
			if err != nil {
				return err
			}
			return c.print(s.Nodes, s.NodesText())
		}),
	}
}

func (c *Session) shardsCommand() *cobra.Command {
	node := ""
	cmd := &cobra.Command{
		Use:   "shards",
		Short: "List the shards with their slots, leader, voters and learners",
		Args:  cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, _ []string) error {
			s, err := c.Client.Status(ctx)
			if err != nil {
				return err
			}
			if _, known := s.Node(node); node != "" && !known {
				return fmt.Errorf("%w: %s", base.ErrNoSuchNode, node)
			}
			return c.print(s.ShardsOf(node), s.ShardsText(node))
		}),
	}
	cmd.Flags().StringVar(&node, "node", "", "list only the shards on this node")
	return cmd
}

func (c *Session) addCommand() *cobra.Command {
	var centre centreFlags
	cmd := c.withWait(centre.addTo(&cobra.Command{
		Use:   "add {NODE | --dc NAME}",
		Short: "Allow a joining node or data centre to receive replicas, or cancel a drain",
		Long: `Allow a joining node or data centre to receive replicas, or cancel a drain.

With --read-only, the data centre receives one non-voting replica of every shard. Its nodes serve
reads and forward writes. They must all be joining or drained, and the data centre stays
read-only until it is removed.`,
	}), func(ctx context.Context, args []string) (Goal, error) {
		if len(args) == 0 {
			return centreGoal(centre.name, "added", addGoal), c.postCentre(ctx, centre, "add")
		}
		return addGoal(args[0]), c.postNode(ctx, args[0], "add", struct{}{})
	})
	cmd.Flags().BoolVar(&centre.readOnly, "read-only", false, "give the data centre only non-voting replicas")
	return cmd
}

func (c *Session) drainCommand() *cobra.Command {
	var centre centreFlags
	return c.withWait(centre.addTo(&cobra.Command{
		Use:   "drain {NODE | --dc NAME}",
		Short: "Move all replicas off a node or data centre while it keeps serving",
	}), func(ctx context.Context, args []string) (Goal, error) {
		if len(args) == 0 {
			return centreGoal(centre.name, "drained", drainGoal), c.postCentre(ctx, centre, "drain")
		}
		return drainGoal(args[0]), c.postNode(ctx, args[0], "drain", struct{}{})
	})
}

func (c *Session) removeCommand() *cobra.Command {
	body := struct {
		Lost  bool `json:"lost"`
		Force bool `json:"force"`
	}{}
	var centre centreFlags
	cmd := c.withWait(centre.addTo(&cobra.Command{
		Use:   "remove {NODE | --dc NAME}",
		Short: "Remove a drained node or data centre, or a permanently failed node with --lost",
		Long: `Remove a drained node or data centre, or a permanently failed node with --lost.

--lost prints the remaining voters of each affected shard, and requires --force if any shard
would lose its majority. Such a shard rejects writes until enough voters return, and data that
only the lost nodes had is gone.`,
	}), func(ctx context.Context, args []string) (Goal, error) {
		if len(args) == 0 {
			goal := c.unlessRemoved(ctx, centreGoal(centre.name, "removed", removeGoal), "", centre.name)
			return goal, c.postCentre(ctx, centre, "remove")
		}
		if body.Lost {
			// Show the consequences first, and require --force if a shard would lose its quorum.
			s, err := c.Client.Status(ctx)
			if err != nil {
				return nil, err
			}
			for _, loss := range s.Losses(args[0]) {
				fmt.Fprintln(c.Stderr, loss)
			}
			if adminapi.QuorumLosses(s, args[0]) != "" && !body.Force {
				return nil, errors.New("a shard would lose its majority; nothing was changed. If the other voters are also lost, use --force")
			}
		}
		goal := c.unlessRemoved(ctx, removeGoal(args[0]), args[0], "")
		return goal, c.postNode(ctx, args[0], "remove", body)
	})
	cmd.Flags().BoolVar(&body.Lost, "lost", false, "the node is unreachable and will never return")
	cmd.Flags().BoolVar(&body.Force, "force", false, "proceed even if a shard loses its majority")
	cmd.MarkFlagsMutuallyExclusive("dc", "lost")
	cmd.MarkFlagsMutuallyExclusive("dc", "force")
	return cmd
}

func (c *Session) moveCommand() *cobra.Command {
	body := struct {
		From string `json:"from,omitempty"`
		To   string `json:"to,omitempty"`
	}{}
	cmd := c.withWait(&cobra.Command{
		Use:   "move SHARD",
		Short: "Move a replica between nodes; --from alone removes one, and --to alone adds one",
		Args:  cobra.ExactArgs(1),
	}, func(ctx context.Context, args []string) (Goal, error) {
		if body.From == "" && body.To == "" {
			return nil, cli.UsageError(errors.New("--from, --to or both are needed"))
		}
		shard, err := shardArg(args[0])
		if err != nil {
			return nil, err
		}
		var m adminapi.MoveStarted
		if err := c.Client.Call(ctx, http.MethodPost, fmt.Sprintf("shards/%d/move", shard), body, &m); err != nil {
			return nil, err
		}
		c.warn(m.Warnings)
		return moveGoal(m.Move), c.print(m, fmt.Sprintf("move %d of shard %d: %s", m.ID, m.Shard, m.Reason))
	})
	cmd.Flags().StringVar(&body.From, "from", "", "node to remove the replica from")
	cmd.Flags().StringVar(&body.To, "to", "", "node to add the replica to")
	return cmd
}

func (c *Session) cancelCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "cancel SHARD",
		Short: "Cancel the move of a shard that cluster move has started",
		Args:  cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, args []string) error {
			shard, err := shardArg(args[0])
			if err != nil {
				return err
			}
			return c.post(ctx, fmt.Sprintf("shards/%d/cancel", shard), struct{}{})
		}),
	}
}

func (c *Session) transferCommand() *cobra.Command {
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
		return 0, cli.UsageError(errors.New("not the number of a shard"))
	}
	return placement.ShardID(id), nil
}

func (c *Session) postNode(ctx context.Context, id, verb string, body any) error {
	if !cli.ValidName(id) {
		return cli.UsageError(errors.New("not the name of a node"))
	}
	return c.post(ctx, "nodes/"+id+"/"+verb, body)
}

// post sends a POST request and prints the confirmation.
func (c *Session) post(ctx context.Context, path string, body any) error {
	var resp adminapi.CallDone
	if err := c.Client.Call(ctx, http.MethodPost, path, body, &resp); err != nil {
		return err
	}
	c.warn(resp.Warnings)
	return c.print(resp, resp.Done)
}

// warn prints the warnings about a change to standard error.
func (c *Session) warn(warnings []string) {
	for _, text := range warnings {
		fmt.Fprintln(c.Stderr, "warning: after this change,", text)
	}
}

func (c *Session) explainCommand() *cobra.Command {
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
			subject, err := c.ReadLine(record.MaxSubjectBytes + 2)
			if err != nil {
				return fmt.Errorf("standard input: %w", err)
			}
			var route placement.Route
			if err := c.Client.Call(ctx, http.MethodPost, "explain", map[string]string{"subject": subject}, &route); err != nil {
				return err
			}
			return c.print(route, route.Text())
		}),
	}
}

func (c *Session) compareCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "check",
		Short: "Check that the replicas of every shard are identical, without downtime",
		Long: `Compare the replicas of every shard at a common log index, while they keep serving.

Each difference is printed to standard output, and makes the exit status 3. The status is 1 if a
shard could not be compared, for example because a replica is unreachable.`,
		Args: cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, _ []string) error {
			report := &comparisonReport{command: c, shards: map[placement.ShardID]adminapi.ComparisonLine{}, seen: map[string]bool{}, printed: time.Now()}
			return report.result(c.Client.Compare(ctx, report.add))
		}),
	}
}

// comparisonReport accumulates the results of a replica comparison and prints them as they arrive.
type comparisonReport struct {
	command *Session
	// shards holds the latest result for each shard, and seen holds the findings already printed.
	shards  map[placement.ShardID]adminapi.ComparisonLine
	seen    map[string]bool
	printed time.Time
}

func (r *comparisonReport) add(line adminapi.ComparisonLine) {
	r.shards[line.Shard] = line
	if r.command.json {
		_ = json.NewEncoder(r.command.Stdout).Encode(line) // best effort
	}
	for _, finding := range line.Differ {
		finding = fmt.Sprintf("shard %d at %d: %s", line.Shard, line.At, finding)
		if !r.seen[finding] && !r.command.json {
			fmt.Fprintln(r.command.Stdout, finding)
		}
		r.seen[finding] = true
	}
	if line.Error != "" {
		fmt.Fprintf(r.command.Stderr, "shard %d: not compared: %s\n", line.Shard, line.Error)
		return
	}
	if time.Since(r.printed) >= cli.ProgressEvery {
		r.printed = time.Now()
		names := make([]string, len(line.Replicas))
		for i, s := range line.Replicas {
			names[i] = s.Node
		}
		fmt.Fprintf(r.command.Stderr, "shard %d at %d: %d slots compared on %s\n", line.Shard, line.At, line.Slots, strings.Join(names, " "))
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
		fmt.Fprintf(r.command.Stdout, "compared %d shards, %d replicas, %d slots: %d findings\n", len(r.shards)-failed, replicas, slots, len(r.seen))
	}
	switch {
	case len(r.seen) > 0 && broke != nil:
		return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("%d findings, and then: %w", len(r.seen), broke)}
	case len(r.seen) > 0:
		return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("%d findings", len(r.seen))}
	case broke != nil:
		return broke
	case failed > 0:
		return fmt.Errorf("%d shards could not be compared", failed)
	}
	return nil
}
