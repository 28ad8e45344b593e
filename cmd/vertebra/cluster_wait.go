package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"vertebra/cluster/placement"
)

// blockedPolls is the number of consecutive polls that must find an operation blocked before --wait fails. One is not
// enough: the polled node may not know of the operation yet, and nothing may be in progress between two of its steps.
const blockedPolls = 10

// waitProgress is the progress of an operation, as derived from the cluster status.
type waitProgress struct {
	// text describes the progress in one line. It is empty if the polled node does not know of the operation yet.
	text string
	done bool
	// If set, stuck is the reason why the operation is blocked.
	stuck string
}

// goal derives the progress of an operation from the cluster status.
type goal func(placement.Status) waitProgress

// withWait adds --wait to a command. begin starts the operation and returns the goal to wait for.
func (c *clusterCommand) withWait(cmd *cobra.Command, begin func(ctx context.Context, args []string) (goal, error)) *cobra.Command {
	wait := false
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the operation to finish, and fail if it is blocked")
	cmd.Flags().DurationVar(&c.timeout, "timeout", time.Hour, "time limit for --wait")
	cmd.Flags().DurationVar(&c.every, "every", time.Second, "polling interval for --wait")
	cmd.RunE = c.withClient(func(ctx context.Context, args []string) error {
		goal, err := begin(ctx, args)
		if err != nil || !wait {
			return err
		}
		return c.waitFor(ctx, goal)
	})
	return cmd
}

// waitFor polls until the goal is reached, printing each change in progress to standard error. The operation continues
// even if waitFor returns an error.
func (c *clusterCommand) waitFor(ctx context.Context, reached goal) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var now waitProgress
	for last, stuck := "", 0; ; {
		s, err := c.client.status(ctx)
		switch {
		case ctx.Err() != nil:
			return c.waitError(ctx, now)
		case err != nil:
			now = waitProgress{text: "no response: " + err.Error()} // the node may be restarting
		case len(s.Shards) == 0:
			now = waitProgress{text: s.From + " has restarted and has no cluster state yet"} // an empty status must not count as success
		default:
			now = reached(s)
		}
		if now.text != last && now.text != "" {
			last = now.text
			fmt.Fprintln(c.stderr, now.text)
		}
		if now.done {
			if !c.json {
				return nil
			}
			return c.print(s, "")
		}
		if stuck++; now.stuck == "" {
			stuck = 0
		}
		if stuck >= blockedPolls {
			return fmt.Errorf("blocked: %s", now.stuck)
		}
		if !sleep(ctx, c.every) {
			return c.waitError(ctx, now)
		}
	}
}

func (c *clusterCommand) waitError(ctx context.Context, last waitProgress) error {
	reason := "interrupted"
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		reason = fmt.Sprintf("not done after %v", c.timeout)
	}
	return fmt.Errorf("%s; the operation continues in the background. Last seen: %s", reason, cmp.Or(last.text, last.stuck))
}

// sleep waits for d. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// drainGoal returns a goal that is reached when the node has no replicas, leaderships or moves left.
func drainGoal(id string) goal {
	return func(s placement.Status) waitProgress {
		n, known := s.Node(id)
		if !known || n.State != placement.Draining {
			return waitProgress{stuck: fmt.Sprintf("%s is %s", id, stateOf(n, known))}
		}
		held, moves := s.ShardsToDrain(id), movesOf(s, id)
		if len(held)+len(moves)+n.Leads == 0 {
			return waitProgress{text: id + " is drained", done: true}
		}
		return evacuationProgress(s, id, moves, fmt.Sprintf("%s holds %s, leads %d%s", id, formatShardCount(held), n.Leads, formatMoves(moves)))
	}
}

// removeGoal returns a goal that is reached when the node is no longer a member of any shard.
func removeGoal(id string) goal {
	return func(s placement.Status) waitProgress {
		n, known := s.Node(id)
		if known && n.State != placement.Removed {
			return waitProgress{stuck: fmt.Sprintf("%s is %s", id, stateOf(n, known))}
		}
		named, moves := s.ShardsOf(id), movesOf(s, id)
		if len(named)+len(moves) == 0 {
			return waitProgress{text: id + " is removed, and no shard names it", done: true}
		}
		var ids []placement.ShardID
		for _, shard := range named {
			ids = append(ids, shard.ID)
		}
		return evacuationProgress(s, id, moves, fmt.Sprintf("%s is removed, and named by %s%s", id, formatShardCount(ids), formatMoves(moves)))
	}
}

// addGoal returns a goal that is reached when the node is active and rebalancing has finished.
func addGoal(id string) goal {
	return func(s placement.Status) waitProgress {
		n, known := s.Node(id)
		if !known || n.State != placement.Active || !n.Up {
			return waitProgress{stuck: fmt.Sprintf("%s is %s", id, stateOf(n, known))}
		}
		text := fmt.Sprintf("%s holds %s, leads %d", id, formatShardCount(s.ShardsToDrain(id)), n.Leads)
		if s.Settled {
			return waitProgress{text: text, done: true}
		}
		return waitProgress{text: text + formatMoves(s.Moves)}
	}
}

// moveGoal returns a goal that is reached when the move has ended and the raft configuration reflects it.
func moveGoal(m placement.Move) goal {
	var first *placement.ShardStatus // the shard at the first poll
	return func(s placement.Status) waitProgress {
		shard, _ := s.Shard(m.Shard)
		if first == nil {
			first = &shard
		}
		for _, under := range s.Moves {
			if under.ID != m.ID {
				continue
			}
			text := fmt.Sprintf("move %d of shard %d: %s", m.ID, m.Shard, under.Step)
			if under.Abandoned {
				return waitProgress{text: text + ", abandoned", stuck: "the move was abandoned: " + under.Reason}
			}
			return waitProgress{text: text}
		}
		if roleOf(shard, m.Add.Node) == m.As && (roleOf(shard, m.Remove.Node) == "" || m.Demote && roleOf(shard, m.Remove.Node) == placement.Learner) {
			return waitProgress{text: fmt.Sprintf("move %d of shard %d is done", m.ID, m.Shard), done: true}
		}
		// The planner replaces a removed replica, possibly on the same node. A newer configuration distinguishes that
		// from a polled node that does not know of the move yet.
		if m.Add == (placement.Server{}) && shard.Configured > first.Configured {
			return waitProgress{text: fmt.Sprintf("move %d of shard %d is over, and %s has a replica again", m.ID, m.Shard, m.Remove.Node), done: true}
		}
		return waitProgress{text: fmt.Sprintf("move %d of shard %d is not under way", m.ID, m.Shard), stuck: "the move ended without the requested change to the shard's replicas"}
	}
}

func roleOf(shard placement.ShardStatus, node string) placement.Role {
	for _, r := range shard.Replicas {
		if r.Node == node && node != "" && !r.Former {
			return r.Role
		}
	}
	return ""
}

func stateOf(n placement.NodeStatus, known bool) string {
	switch {
	case !known:
		return "not there"
	case !n.Up:
		return string(n.State) + " and does not answer"
	}
	return string(n.State)
}

// movesOf lists the moves from and to a node.
func movesOf(s placement.Status, id string) (moves []placement.MoveStatus) {
	for _, m := range s.Moves {
		if m.Add.Node == id || m.Remove.Node == id {
			moves = append(moves, m)
		}
	}
	return moves
}

// evacuationProgress returns the progress of moving replicas off a node. That is blocked if no move is in progress and the
// status reports a problem that will not clear without an operator.
func evacuationProgress(s placement.Status, id string, moves []placement.MoveStatus, text string) waitProgress {
	if len(moves) > 0 {
		return waitProgress{text: text}
	}
	var reasons []string
	for _, p := range s.Problems {
		if p.Node == id && p.Severity != placement.Note && len(p.Shards) > 0 {
			reasons = append(reasons, p.Text)
		}
	}
	why := strings.Join(reasons, "; ")
	if why != "" && s.MayChange(id) {
		return waitProgress{text: text + "; for now " + why}
	}
	return waitProgress{text: text, stuck: why}
}

func formatShardCount(shards []placement.ShardID) string {
	switch len(shards) {
	case 0:
		return "no shards"
	case 1:
		return "1 shard"
	}
	return fmt.Sprintf("%d shards", len(shards))
}

func formatMoves(moves []placement.MoveStatus) string {
	var words []string
	for _, m := range moves {
		words = append(words, fmt.Sprintf("shard %d %s", m.Shard, m.Step))
	}
	if len(words) == 0 {
		return ""
	}
	return "; " + strings.Join(words, ", ")
}

// watchStatus prints the status repeatedly until the cluster is healthy and settled. An interrupt is not an error. It
// keeps polling an unreachable node, because the operator may be waiting for that node.
func (c *clusterCommand) watchStatus(ctx context.Context) error {
	file, _ := c.stdout.(*os.File)
	redraws := file != nil && term.IsTerminal(int(file.Fd()))
	for shown := ""; ; {
		s, err := c.client.status(ctx)
		if ctx.Err() != nil {
			return nil
		}
		text := s.Text()
		if err != nil {
			text = "no response: " + err.Error() + "\n"
		}
		switch {
		case c.json && err == nil:
			if err := json.NewEncoder(c.stdout).Encode(s); err != nil {
				return err
			}
		case c.json:
			fmt.Fprint(c.stderr, text)
		case redraws:
			fmt.Fprint(c.stdout, "\x1b[H\x1b[2J"+text) // move the cursor home and clear the screen
		case text != shown:
			fmt.Fprintln(c.stdout, text)
		}
		shown = text
		if err == nil && s.Healthy && s.Settled || !sleep(ctx, c.every) {
			return nil
		}
	}
}
