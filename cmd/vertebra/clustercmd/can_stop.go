package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/consensus/pacing"
)

func (c *Session) canStopCommand() *cobra.Command {
	var centres []string
	wait := false
	cmd := &cobra.Command{
		Use:   "can-stop {NODE... | --dc NAME}",
		Short: "Check that every shard would accept writes without these nodes",
		Long: `Check that every shard, including the control group, would accept writes if these nodes stopped
together. A voter counts only if it is reachable, has caught up, has a working disk and is linked
to the other voters. A cluster with fewer than three voters per shard can spare no active node.

The exit status is 0 for yes, 3 for no, and 1 if the question could not be answered. The command
changes and reserves nothing, so stop the nodes before you ask about others.`,
		Args: func(_ *cobra.Command, args []string) error {
			switch names := slices.Concat(args, centres); {
			case len(names) == 0:
				return errors.New("specify at least one node or --dc")
			case slices.ContainsFunc(names, func(name string) bool { return !cli.ValidName(name) }):
				return errors.New("not the name of a node or data centre")
			}
			return nil
		},
		RunE: c.withClient(func(ctx context.Context, args []string) error {
			path := "can-stop?" + url.Values{"node": args, "dc": centres}.Encode()
			ask := func(ctx context.Context) (v placement.StopVerdict, err error) {
				err = c.Client.Call(ctx, http.MethodGet, path, nil, &v)
				return v, err
			}
			if wait {
				ask = c.untilYes(ask)
			}
			verdict, err := ask(ctx)
			if err != nil {
				return err
			}
			if err := c.print(verdict, verdict.Text()); err != nil || verdict.CanStop {
				return err
			}
			return &cli.StatusError{Status: cli.ExitFindings, Err: errors.New("not safe now")}
		}),
	}
	cmd.Flags().StringSliceVar(&centres, "dc", nil, "include all nodes of this data centre")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the nodes can be stopped")
	cmd.Flags().DurationVar(&c.Timeout, "timeout", time.Hour, "time limit for --wait")
	cmd.Flags().DurationVar(&c.Every, "every", time.Second, "polling interval for --wait")
	return cmd
}

// stopQuery asks a node for a verdict.
type stopQuery func(context.Context) (placement.StopVerdict, error)

// untilYes repeats a query until it says yes, is rejected as invalid, or times out, and returns the last result. It
// prints each change to standard error. Unreachable nodes may be restarting, so it keeps trying them.
func (c *Session) untilYes(ask stopQuery) stopQuery {
	return func(ctx context.Context) (last placement.StopVerdict, lastErr error) {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		for shown := ""; ; {
			verdict, err := ask(ctx)
			if err != nil && ctx.Err() != nil && shown != "" {
				return last, lastErr
			}
			rejected, _ := errors.AsType[*adminapi.CallError](err)
			if err == nil && verdict.CanStop || rejected != nil && rejected.Status < http.StatusInternalServerError {
				return verdict, err
			}
			text := verdict.Text()
			last, lastErr = verdict, err
			if err != nil {
				text = "no response: " + err.Error() + "\n"
			}
			if text != shown {
				shown = text
				fmt.Fprint(c.Stderr, text)
			}
			if !pacing.Sleep(ctx, c.Every) {
				return last, lastErr
			}
		}
	}
}
