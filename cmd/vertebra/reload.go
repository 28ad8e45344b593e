package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"

	"vertebra/cluster/placement"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// isReloadable reports whether a setting can change without a restart. Rate limits and certificates are not listed: the
// former are set with `vertebra access limit`, and the latter reload when their files change.
func isReloadable(setting string) bool {
	return slices.Contains([]string{"log-level", "audit-retention", "audit-local", "copy-rate", "bulk-share"}, setting)
}

// reloadResult is the result of reloading a node's settings and keys.
type reloadResult struct {
	Node string `json:"node"`
	// Changed lists the applied changes, each as "name: old -> new".
	Changed []string `json:"changed,omitempty"`
	// Restart names the changed settings that require a restart. Their values are omitted because they may be secret.
	Restart []string `json:"restart,omitempty"`
	// Errors describes the settings or keys that failed to reload.
	Errors []string `json:"errors,omitempty"`
}

// reloader reloads a running node's settings and keys. It is safe for concurrent use.
type reloader struct {
	node *runningNode
	log  *slog.Logger

	mu sync.Mutex
	// now holds the settings in effect.
	now settings
}

// reload applies every change that needs no restart, or none if any setting is invalid, and then reloads the keys. by
// names the trigger in log messages.
func (r *reloader) reload(by string) reloadResult {
	r.mu.Lock()
	defer r.mu.Unlock()
	done := reloadResult{Node: r.now.NodeID}
	next, err := r.now, error(nil)
	if r.now.readAgain != nil {
		next, err = r.now.readAgain()
	}
	if err != nil {
		done.Errors, next = append(done.Errors, "settings stay as they were: "+err.Error()), r.now
		r.log.Error(by+": cannot reload the settings; keeping the current ones", "error", err)
	}
	now, wanted := reflect.ValueOf(&r.now).Elem(), reflect.ValueOf(next)
	for field := range now.Type().Fields() {
		name := field.Tag.Get("koanf")
		if name == "" || name == "-" {
			continue
		}
		is, wants := now.FieldByIndex(field.Index), wanted.FieldByIndex(field.Index)
		switch {
		case reflect.DeepEqual(is.Interface(), wants.Interface()):
		case isReloadable(name):
			done.Changed = append(done.Changed, fmt.Sprintf("%s: %v -> %v", name, is, wants))
			is.Set(wants)
		default:
			done.Restart = append(done.Restart, name)
		}
	}
	if len(done.Changed) > 0 {
		r.now.setLogLevel()
		r.log.Warn(by+": applied changed settings", "settings", done.Changed)
		if r.node.applySettings != nil {
			r.node.applySettings(r.now)
		}
	}
	if len(done.Restart) > 0 {
		r.log.Warn(by+": some changed settings require a restart", "settings", done.Restart)
	}
	if r.node.reload == nil {
		return done
	}
	if err := r.node.reload(); err != nil {
		done.Errors = append(done.Errors, "keys stay as they were: "+err.Error())
		r.log.Error(by+": cannot reload the keys; keeping the current ones", "error", err)
	} else {
		r.log.Info(by + ": reloaded the gossip keys and encryption keys")
	}
	return done
}

// reloadOnSignal reloads on each signal until ctx is done.
func (r *reloader) reloadOnSignal(ctx context.Context, hangups <-chan os.Signal) {
	for {
		select {
		case <-hangups:
			r.reload("SIGHUP")
		case <-ctx.Done():
			return
		}
	}
}

// reloadCall handles POST /cluster/v1/reload.
func (c *clusterAPI) reloadCall(_ context.Context, _ clusterOperator, r *http.Request) (any, error) {
	if err := readCall(r, &struct{}{}); err != nil {
		return nil, err
	}
	reloader := c.reloader.Load()
	if reloader == nil {
		return nil, &callError{http.StatusServiceUnavailable, codeUnavailable, "the node is starting"}
	}
	return reloader.reload("reload"), nil
}

// settingsReader returns a function that rereads the settings of serve, keeping the original command-line flags. It must
// be called before the file and the environment are merged into flags.
func (p *program) settingsReader(flags *pflag.FlagSet) func() (settings, error) {
	var typed []*pflag.Flag
	flags.Visit(func(flag *pflag.Flag) { typed = append(typed, flag) }) // these take precedence, so they never change
	return func() (settings, error) {
		again := pflag.NewFlagSet("serve", pflag.ContinueOnError)
		for _, flag := range typed {
			again.AddFlag(flag)
		}
		again.AddFlagSet(serveCommand(p).Flags()) // skips the flags added above
		quiet := *p
		quiet.stderr = io.Discard // unknown variables were reported at startup
		return quiet.nodeSettings(again, false)
	}
}

func (c *clusterCommand) reloadCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "reload",
		Short: "Reload the settings and keys of each node in --admin, like SIGHUP",
		Long: `Reload the settings and keys of each node in --admin, like SIGHUP.

Changes to log-level, audit-retention, audit-local, copy-rate and bulk-share apply immediately.
Other changed settings are listed and require a restart. If any setting is invalid, the node
keeps all of its current settings.`,
		Args: cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, _ []string) error {
			var all []reloadResult
			var text strings.Builder
			var failed []error
			for _, address := range c.client.addresses {
				one, done := *c.client, reloadResult{Node: address}
				one.addresses = []string{address}
				if err := one.call(ctx, http.MethodPost, "reload", struct{}{}, &done); err != nil {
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
			if status, err := c.client.status(ctx); err == nil {
				for _, node := range status.Nodes {
					if node.State != placement.Removed && !slices.ContainsFunc(all, func(r reloadResult) bool { return r.Node == node.ID }) {
						fmt.Fprintf(&text, "%s: not reloaded: --admin takes the addresses of all nodes\n", node.ID)
					}
				}
			}
			return errors.Join(append(failed, c.print(all, text.String()))...)
		}),
	}
}
