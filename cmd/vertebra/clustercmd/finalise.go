package clustercmd

import (
	"context"

	"github.com/spf13/cobra"
)

func (c *Session) finaliseCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "finalise",
		Aliases: []string{"finalize"},
		Short:   "End the rollback window of an upgrade, and start the new release's features",
		Long: `End the rollback window of an upgrade, and start the new release's features.

Nodes that run with --hold-version store only what the previous release can read, so you can roll
them back. This command raises the cluster version, after which the previous release cannot run.
It changes nothing unless every node is running the new release.

The nodes need no restart, and they hold the version again at the next upgrade.`,
		Args: cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, _ []string) error { return c.post(ctx, "finalise", struct{}{}) }),
	}
}
