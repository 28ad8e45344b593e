package node

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"reflect"
	"slices"
	"sync"

	"vertebra/cmd/vertebra/adminapi"
)

// isReloadable reports whether a setting can change without a restart. Rate limits and certificates are not listed: the
// former are set with `vertebra access limit`, and the latter reload when their files change.
func isReloadable(setting string) bool {
	reloadable := []string{
		"log-level", "audit-retention", "audit-local", "copy-rate", "bulk-share", "decline-leases", "slow-request",
	}
	return slices.Contains(reloadable, setting)
}

// Reloader reloads a running node's settings and keys. It is safe for concurrent use.
type Reloader struct {
	Node *Running
	Log  *slog.Logger

	mu sync.Mutex
	// Now holds the settings in effect.
	Now Settings
}

// Reload applies every change that needs no restart, or none if any setting is invalid, and then reloads the keys. by
// names the trigger in log messages.
func (r *Reloader) Reload(by string) adminapi.ReloadResult {
	r.mu.Lock()
	defer r.mu.Unlock()
	done := adminapi.ReloadResult{Node: r.Now.NodeID}
	next, err := r.Now, error(nil)
	if r.Now.ReadAgain != nil {
		next, err = r.Now.ReadAgain()
	}
	if err != nil {
		done.Errors, next = append(done.Errors, "settings stay as they were: "+err.Error()), r.Now
		r.Log.Error(by+": cannot reload the settings; keeping the current ones", "error", err)
	}
	now, wanted := reflect.ValueOf(&r.Now).Elem(), reflect.ValueOf(next)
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
		r.Now.SetLogLevel()
		r.Log.Warn(by+": applied changed settings", "settings", done.Changed)
		if r.Node.ApplySettings != nil {
			r.Node.ApplySettings(r.Now)
		}
	}
	if len(done.Restart) > 0 {
		r.Log.Warn(by+": some changed settings require a restart", "settings", done.Restart)
	}
	if r.Node.Reload == nil {
		return done
	}
	if err := r.Node.Reload(); err != nil {
		done.Errors = append(done.Errors, "keys stay as they were: "+err.Error())
		r.Log.Error(by+": cannot reload the keys; keeping the current ones", "error", err)
	} else {
		r.Log.Info(by + ": reloaded the gossip keys and encryption keys")
	}
	return done
}

// ReloadOnSignal reloads on each signal until ctx is done.
func (r *Reloader) ReloadOnSignal(ctx context.Context, hangups <-chan os.Signal) {
	for {
		select {
		case <-hangups:
			r.Reload("SIGHUP")
		case <-ctx.Done():
			return
		}
	}
}

// reloadCall handles POST /cluster/v1/reload.
func (c *ClusterAPI) reloadCall(_ context.Context, _ ClusterOperator, r *http.Request) (any, error) {
	if err := readCall(r, &struct{}{}); err != nil {
		return nil, err
	}
	reloader := c.Reloader.Load()
	if reloader == nil {
		return nil, &adminapi.CallError{Status: http.StatusServiceUnavailable, Code: adminapi.CodeUnavailable, Text: "the node is starting"}
	}
	return reloader.Reload("reload"), nil
}
