package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
)

func (c *Session) reloadCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "reload",
		Short: "Reload the settings and keys of each node in --admin, like SIGHUP",
		Long: `Reload the settings and keys of each node in --admin, like SIGHUP.

Changes to log-level, audit-retention, audit-local, copy-rate and bulk-share apply immediately.
Other changed settings are listed and require a restart. If any setting is invalid, the node
keeps all of its current settings.`,
		Args: cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, _ []string) error {
			var all []adminapi.ReloadResult
			var text strings.Builder
			var failed []error
			for _, address := range c.Client.Addresses {
				one, done := *c.Client, adminapi.ReloadResult{Node: address}
				one.Addresses = []string{address}
				if err := one.Call(ctx, http.MethodPost, "reload", struct{}{}, &done); err != nil {
					done.Errors = []string{err.Error()}
				}
				all = append(all, done)
				for _, change := range done.Changed {
					fmt.Fprintf(&text, "%s: %s\n", done.Node, change)
				}
				if len(done.Restart) > 0 {
					fmt.Fprintf(&text, "%s: waits for a restart: %s\n", done.Node, strings.Join(done.Restart, ", "))
				}
				if len(done.Changed)+len(done.Restart)+len(done.Errors) == 0 {
					fmt.Fprintf(&text, "%s: no setting has changed\n", done.Node)
				}
				for _, why := range done.Errors {
					failed = append(failed, fmt.Errorf("%s: %s", done.Node, why))
				}
			}
			if status, err := c.Client.Status(ctx); err == nil {
				for _, node := range status.Nodes {
					if node.State != placement.Removed && !slices.ContainsFunc(all, func(r adminapi.ReloadResult) bool { return r.Node == node.ID }) {
						fmt.Fprintf(&text, "%s: not reloaded: --admin takes the addresses of all nodes\n", node.ID)
					}
				}
			}
			return errors.Join(append(failed, c.print(all, text.String()))...)
		}),
	}
}
