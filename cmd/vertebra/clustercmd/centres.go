package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// centreFlags holds the flags that apply a node command to a whole data centre. They deliberately ignore the
// environment, in which VERTEBRA_DC names the data centre of the local node.
type centreFlags struct {
	name     string
	readOnly bool
}

// addTo makes cmd accept either one node or --dc.
func (f *centreFlags) addTo(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&f.name, "dc", "", cmd.Name()+" all nodes of this data centre")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch whole := cmd.Flags().Changed("dc"); {
		case whole && len(args) > 0:
			return errors.New("specify a node or --dc, not both")
		case whole:
			return nil
		case f.readOnly:
			return errors.New("--read-only requires --dc")
		}
		return cobra.ExactArgs(1)(cmd, args)
	}
	return cmd
}

func (c *Session) postCentre(ctx context.Context, f centreFlags, verb string) error {
	if !cli.ValidName(f.name) {
		return cli.UsageError(errors.New("not the name of a data centre"))
	}
	return c.post(ctx, "dcs/"+f.name+"/"+verb, adminapi.CentreRequest{ReadOnly: f.readOnly})
}

// centreGoal returns a goal that is reached when every node of a data centre has reached its own. It is blocked only if
// all unfinished nodes are.
func centreGoal(name, done string, nodeGoal func(id string) Goal) Goal {
	return func(s placement.Status) WaitProgress {
		var texts, reasons []string
		unfinished := 0
		for _, n := range s.Members() {
			if n.DataCentre != name {
				continue
			}
			goal := nodeGoal
			if n.State == placement.Removed {
				goal = removeGoal
			}
			now := goal(n.ID)(s)
			if now.Done {
				continue
			}
			unfinished++
			if now.Text != "" {
				texts = append(texts, now.Text)
			}
			if now.Stuck != "" {
				reasons = append(reasons, now.Stuck)
			}
		}
		if unfinished == 0 {
			return WaitProgress{Text: fmt.Sprintf("data centre %s is %s", name, done), Done: true}
		}
		progress := WaitProgress{Text: strings.Join(texts, " | ")}
		if len(reasons) == unfinished {
			progress.Stuck = strings.Join(reasons, "; ")
		}
		return progress
	}
}

func (c *Session) maintenanceCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "maintenance {DURATION | off}",
		Short: "Suspend the automatic replacement of lost nodes for a time",
		Long: `Suspend the automatic replacement of lost nodes for a time, such as 2h, up to 72h.

Open a window before you stop nodes for more than ten minutes, so that the cluster waits for them
instead of copying their replicas. Their shards tolerate fewer failures meanwhile. Nodes that you
drain or remove, and nodes that return with an empty disk, are still replaced.

The window applies to the whole cluster and closes by itself. Run the command again to change its
end, or with "off" to close it now.`,
		Args: cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, args []string) error {
			window, err := time.ParseDuration(args[0])
			if err != nil && args[0] != "off" {
				return cli.UsageError(errors.New(`specify a length of time, such as 2h, or "off"`))
			}
			return c.post(ctx, "maintenance", adminapi.MaintenanceRequest{Duration: window.String()})
		}),
	}
}
