package clustercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"vertebra/cluster/placement"
	"vertebra/consensus/pacing"
)

// BlockedPolls is the number of consecutive polls that must find an operation blocked before --wait fails. One is not
// enough: the polled node may not know of the operation yet, and nothing may be in progress between two of its steps.
const BlockedPolls = 10

const (
	// defaultTimeout is how long --wait lasts without progress.
	defaultTimeout = time.Hour
	// backlogEvery is the interval at which --wait repeats the estimates, which change with every poll.
	backlogEvery = 30 * time.Second
)

// WaitProgress is the progress of an operation, as derived from the cluster status.
type WaitProgress struct {
	// Text describes the progress in one line. It is empty if the polled node does not know of the operation yet.
	Text string
	Done bool
	// If set, Stuck is the reason why the operation is blocked.
	Stuck string
}

// Goal derives the progress of an operation from the cluster status.
type Goal func(placement.Status) WaitProgress

// withWait adds --wait to a command. begin starts the operation and returns the goal to wait for, or nil if there is
// nothing to wait for.
func (c *Session) withWait(cmd *cobra.Command, begin func(ctx context.Context, args []string) (Goal, error)) *cobra.Command {
	wait := false
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the operation to finish, and fail if it is blocked")
	cmd.Flags().DurationVar(&c.Timeout, "timeout", defaultTimeout,
		"time limit for --wait; unless you set it, only time without progress counts")
	cmd.Flags().DurationVar(&c.Every, "every", time.Second, "polling interval for --wait")
	cmd.RunE = c.withClient(func(ctx context.Context, args []string) error {
		goal, err := begin(ctx, args)
		if err != nil || !wait || goal == nil {
			return err
		}
		c.patient = !cmd.Flags().Changed("timeout") && c.Timeout == defaultTimeout
		return c.WaitFor(ctx, goal)
	})
	return cmd
}

// WaitFor polls until the goal is reached, printing each change in progress to standard error. The operation continues
// even if WaitFor returns an error.
func (c *Session) WaitFor(ctx context.Context, reached Goal) error {
	return c.waitFor(ctx, c.Client.Status, reached)
}

// errTimeout is the cause with which the context of a wait ends after the timeout.
var errTimeout = errors.New("timeout")

func (c *Session) waitFor(ctx context.Context, poll func(context.Context) (placement.Status, error), reached Goal) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := time.AfterFunc(c.Timeout, func() { cancel(errTimeout) })
	defer timeout.Stop()
	var now WaitProgress
	var printed time.Time // when the backlogs were last printed
	// last is the last text that was printed, and known the last that came from the goal.
	for last, known, stuck := "", "", 0; ; {
		s, err := poll(ctx)
		switch {
		case ctx.Err() != nil:
			return c.waitError(ctx, now)
		case err != nil:
			now = WaitProgress{Text: "no response: " + err.Error()} // the node may be restarting
		case len(s.Shards) == 0:
			now = WaitProgress{Text: s.From + " has restarted and has no cluster state yet"} // an empty status must not count as success
		default:
			now = reached(s)
			if c.patient && (now.Text != known || isAdvancing(s)) {
				timeout.Reset(c.Timeout)
			}
			known = now.Text
		}
		if now.Text != last && now.Text != "" {
			last, printed = now.Text, time.Time{}
			fmt.Fprintln(c.Stderr, now.Text)
		}
		if !now.Done && time.Since(printed) >= backlogEvery {
			for _, backlog := range s.ReplicaBacklogs() {
				printed = time.Now()
				fmt.Fprintln(c.Stderr, "  "+backlog.Summary())
			}
		}
		if now.Done {
			if !c.json {
				return nil
			}
			return c.print(s, "")
		}
		stuck++
		if now.Stuck == "" {
			stuck = 0
		}
		if stuck >= BlockedPolls {
			return fmt.Errorf("blocked: %s", now.Stuck)
		}
		if !pacing.Sleep(ctx, c.Every) {
			return c.waitError(ctx, now)
		}
	}
}

// isAdvancing reports whether a replica is being copied or indexed. One step of a move may take hours.
func isAdvancing(s placement.Status) bool {
	isIndexing := func(b placement.Backlog) bool { return b.Kind == placement.IndexBacklog && b.SecondsLeft > 0 }
	isCopying := func(c placement.Copy) bool { return !c.Stalled }
	return slices.ContainsFunc(s.Copies, isCopying) || slices.ContainsFunc(s.Backlogs, isIndexing)
}

func (c *Session) waitError(ctx context.Context, last WaitProgress) error {
	reason := "interrupted"
	switch timedOut := errors.Is(context.Cause(ctx), errTimeout); {
	case timedOut && c.patient:
		reason = fmt.Sprintf("no progress for %v", c.Timeout)
	case timedOut:
		reason = fmt.Sprintf("not done after %v", c.Timeout)
	}
	return fmt.Errorf("%s; the operation continues in the background. Last seen: %s", reason, cmp.Or(last.Text, last.Stuck))
}

// drainGoal returns a goal that is reached when the node has no replicas, leaderships or moves left.
func drainGoal(id string) Goal {
	return func(s placement.Status) WaitProgress {
		n, known := s.Node(id)
		if !known || n.State != placement.Draining {
			return WaitProgress{Stuck: fmt.Sprintf("%s is %s", id, stateOf(n, known))}
		}
		held, moves := s.ShardsToDrain(id), movesOf(s, id)
		if len(held)+len(moves)+n.Leads == 0 {
			return WaitProgress{Text: id + " is drained", Done: true}
		}
		return evacuationProgress(s, id, moves, fmt.Sprintf("%s holds %s, leads %d%s", id, formatShardCount(held), n.Leads, formatMoves(moves)))
	}
}

// removeGoal returns a goal that is reached when the node is no longer a member of any shard.
func removeGoal(id string) Goal {
	return func(s placement.Status) WaitProgress {
		n, known := s.Node(id)
		if known && n.State != placement.Removed {
			return WaitProgress{Stuck: fmt.Sprintf("%s is %s", id, stateOf(n, known))}
		}
		named, moves := s.ShardsOf(id), movesOf(s, id)
		if len(named)+len(moves) == 0 {
			return WaitProgress{Text: id + " is removed, and no shard names it", Done: true}
		}
		var ids []placement.ShardID
		for _, shard := range named {
			ids = append(ids, shard.ID)
		}
		return evacuationProgress(s, id, moves, fmt.Sprintf("%s is removed, and named by %s%s", id, formatShardCount(ids), formatMoves(moves)))
	}
}

// unlessRemoved returns the goal of a removal, or nil if the node that receives the command is the given node or is in
// the given data centre. That node stops following the cluster and exits, so it would never report the goal as reached.
// It is running and therefore had to be drained, so the removal is complete once it is accepted.
func (c *Session) unlessRemoved(ctx context.Context, goal Goal, id, centre string) Goal {
	s, err := c.Client.Status(ctx)
	if n, known := s.Node(s.From); err == nil && known && (n.ID == id || centre != "" && n.DataCentre == centre) {
		return nil
	}
	return goal
}

// addGoal returns a goal that is reached when the node is active and rebalancing has finished.
func addGoal(id string) Goal {
	return func(s placement.Status) WaitProgress {
		n, known := s.Node(id)
		if !known || n.State != placement.Active || !n.Up {
			return WaitProgress{Stuck: fmt.Sprintf("%s is %s", id, stateOf(n, known))}
		}
		text := fmt.Sprintf("%s holds %s, leads %d", id, formatShardCount(s.ShardsToDrain(id)), n.Leads)
		if s.Settled {
			return WaitProgress{Text: text, Done: true}
		}
		return WaitProgress{Text: text + formatMoves(s.Moves)}
	}
}

// moveGoal returns a goal that is reached when the move has ended and the raft configuration reflects it.
func moveGoal(m placement.Move) Goal {
	var first *placement.ShardStatus // the shard at the first poll
	return func(s placement.Status) WaitProgress {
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
				return WaitProgress{Text: text + ", abandoned", Stuck: "the move was abandoned: " + under.Reason}
			}
			return WaitProgress{Text: text}
		}
		if roleOf(shard, m.Add.Node) == m.As && (roleOf(shard, m.Remove.Node) == "" || m.Demote && roleOf(shard, m.Remove.Node) == placement.Learner) {
			return WaitProgress{Text: fmt.Sprintf("move %d of shard %d is done", m.ID, m.Shard), Done: true}
		}
		// The planner replaces a removed replica, possibly on the same node. A newer configuration distinguishes that
		// from a polled node that does not know of the move yet.
		if m.Add == (placement.Server{}) && shard.Configured > first.Configured {
			return WaitProgress{Text: fmt.Sprintf("move %d of shard %d is over, and %s has a replica again", m.ID, m.Shard, m.Remove.Node), Done: true}
		}
		return WaitProgress{Text: fmt.Sprintf("move %d of shard %d is not under way", m.ID, m.Shard), Stuck: "the move ended without the requested change to the shard's replicas"}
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
func evacuationProgress(s placement.Status, id string, moves []placement.MoveStatus, text string) WaitProgress {
	if len(moves) > 0 {
		return WaitProgress{Text: text}
	}
	var reasons []string
	for _, p := range s.Problems {
		if p.Node == id && p.Severity != placement.Note && len(p.Shards) > 0 {
			reasons = append(reasons, p.Text)
		}
	}
	why := strings.Join(reasons, "; ")
	if why != "" && s.MayChange(id) {
		return WaitProgress{Text: text + "; for now " + why}
	}
	return WaitProgress{Text: text, Stuck: why}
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
func (c *Session) watchStatus(ctx context.Context) error {
	file, _ := c.Stdout.(*os.File)
	redraws := file != nil && term.IsTerminal(int(file.Fd()))
	for shown := ""; ; {
		s, err := c.Client.Status(ctx)
		if ctx.Err() != nil {
			return nil
		}
		text := s.Text()
		if err != nil {
			text = "no response: " + err.Error() + "\n"
		}
		switch {
		case c.json && err == nil:
			if err := json.NewEncoder(c.Stdout).Encode(s); err != nil {
				return err
			}
		case c.json:
			fmt.Fprint(c.Stderr, text)
		case redraws:
			fmt.Fprint(c.Stdout, "\x1b[H\x1b[2J"+text) // move the cursor home and clear the screen
		case text != shown:
			fmt.Fprintln(c.Stdout, text)
		}
		shown = text
		if err == nil && s.Healthy && s.Settled || !pacing.Sleep(ctx, c.Every) {
			return nil
		}
	}
}
