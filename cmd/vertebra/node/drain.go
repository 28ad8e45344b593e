package node

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"vertebra/cluster/control"
)

// detachable returns a context that ends with parent until detach is called, and afterwards only with cancel. A signal
// can thus interrupt a node's startup, but leaves its background work running during the drain period. detach reports
// whether it succeeded, which it does if allowed is set and parent has not ended.
func detachable(parent context.Context, allowed bool) (ctx context.Context, detach func() bool, cancel func()) {
	if !allowed {
		return parent, func() bool { return false }, func() {}
	}
	ctx, cancel = context.WithCancel(context.WithoutCancel(parent))
	return ctx, context.AfterFunc(parent, cancel), cancel
}

// drain retires the node and lets it serve for the period, even if it is removed meanwhile. It returns early with an
// error if the node fails.
func (r *Running) drain(ctx context.Context, period time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, period)
	defer cancel()
	for {
		err := unlessFailed(ctx, r.Failed, func(ctx context.Context) error {
			r.Retire(ctx)
			return nil
		})
		if !control.IsPlannedRemoval(errors.Unwrap(err)) {
			return err
		}
	}
}

// closeConnectionsIf asks each client to reconnect after its response while draining is set, because a TCP load
// balancer redirects only new connections. On HTTP/2 the server sends GOAWAY in place of the header.
//
// http.Server.SetKeepAlivesEnabled would also close idle connections, and so fail requests that are already in transit.
func closeConnectionsIf(draining *atomic.Bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if draining.Load() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}
