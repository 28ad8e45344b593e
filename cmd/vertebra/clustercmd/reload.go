package clustercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// socketReloadTimeout limits a reload through a socket. It allows for a key command that times out.
const socketReloadTimeout = 2 * time.Minute

func (c *Session) reloadCommand() *cobra.Command {
	var socket string
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Reload the settings and keys of each node in --admin, like SIGHUP",
		Long: `Reload the settings and keys of each node in --admin, like SIGHUP.

Changes to log-level, audit-retention, audit-local, copy-rate, bulk-share, decline-leases and
slow-request apply immediately.
Other changed settings are listed and require a restart. If any setting is invalid, the node
keeps all of its current settings.`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().StringVar(&socket, "socket", "", "reload only the node that has this socket, as the systemd unit does")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if socket == "" {
			return c.withClient(c.reloadNodes)(cmd, args)
		}
		return cli.WithExitStatus(func(cmd *cobra.Command, _ []string) error {
			done, err := reloadThrough(cmd.Context(), socket)
			if err != nil {
				return fmt.Errorf("cluster reload: %w", err)
			}
			return c.printReloads([]adminapi.ReloadResult{done}, nil)
		})(cmd, args)
	}
	return cmd
}

// reloadNodes reloads each node in --admin.
func (c *Session) reloadNodes(ctx context.Context, _ []string) error {
	var all []adminapi.ReloadResult
	for _, address := range c.Client.Addresses {
		one, done := *c.Client, adminapi.ReloadResult{Node: address}
		one.Addresses = []string{address}
		if err := one.Call(ctx, http.MethodPost, "reload", struct{}{}, &done); err != nil {
			done.Errors = []string{err.Error()}
		}
		all = append(all, done)
	}
	status, _ := c.Client.Status(ctx) // without it, the nodes that were left out are not named
	return c.printReloads(all, status.Nodes)
}

// reloadThrough connects to the socket of a node that systemd runs, which causes a reload, and returns the result.
func reloadThrough(ctx context.Context, socket string) (done adminapi.ReloadResult, _ error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return done, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, socketReloadTimeout)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err := json.NewDecoder(conn).Decode(&done); err != nil {
		return done, fmt.Errorf("no result from the node: %w", cmp.Or(ctx.Err(), err))
	}
	return done, nil
}

// printReloads prints the results, and those of the given nodes that have none. It returns the errors in the results.
func (c *Session) printReloads(all []adminapi.ReloadResult, nodes []placement.NodeStatus) error {
	var text strings.Builder
	var failed []error
	for _, done := range all {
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
	for _, node := range nodes {
		reloaded := slices.ContainsFunc(all, func(r adminapi.ReloadResult) bool { return r.Node == node.ID })
		if node.State != placement.Removed && !reloaded {
			fmt.Fprintf(&text, "%s: not reloaded: --admin takes the addresses of all nodes\n", node.ID)
		}
	}
	return errors.Join(append(failed, c.print(all, text.String()))...)
}
