package client

import (
	"context"
	"errors"
	"time"

	"vertebra/consensus/pacing"
)

const (
	// minPatience and maxPatience bound the time that a first attempt gives its node to respond to a health check.
	minPatience = 100 * time.Millisecond
	maxPatience = time.Second
	// maxWatchedBody is the size of the largest request that is watched. A larger one can fill a narrow link, and so
	// delay the health check of a working node.
	maxWatchedBody = 1 << 20
)

var (
	errSilent  = errors.New("the node has stopped responding")
	errUnready = errors.New("the node is not ready")
)

// watch abandons an attempt whose node has gone silent, as a paused process does, while the call still has time for
// another node. A timeout alone could not tell a silent node from a slow request, so it asks the node:
//
//  1. When the attempt has lasted half its patience, the node gets a health check.
//  2. If the node responds, or more of the attempt's response arrives, the attempt continues and the check is repeated.
//  3. If neither happens within the patience, the node is marked as silent. The attempt is then abandoned as soon as
//     another node is reachable, unless the request may have been sent and must not be repeated.
//  4. If the node reports that it is cut off, or not ready as when its disk hangs, the attempt is likewise abandoned
//     for a better node, unless its response has begun.
type watch struct {
	pool     *pool
	exchange *exchange
	patience time.Duration
}

// sendWatched is like send, but returns errSilent or errUnready if it abandons the attempt.
func (p *pool) sendWatched(ctx context.Context, c *call, x *exchange) (*Response, error) {
	roundTrip, alone := p.routes.describe(x.endpoint)
	if alone || c.attempts == p.config.MaxAttempts || len(x.req.Body) > maxWatchedBody {
		return p.send(ctx, x)
	}
	// Later attempts are more patient, so that a call makes progress when all nodes are slow.
	patience := min(time.Until(c.deadline)/4, time.Duration(c.attempts)*maxPatience)
	w := watch{p, x, max(patience, leastPatience(roundTrip))}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(w.patience/2, func() {
		p.spawn(func(context.Context) { cancel(w.run(ctx)) })
	})
	defer timer.Stop()
	resp, err := p.send(ctx, x)
	cause := context.Cause(ctx)
	abandoned := errors.Is(cause, errSilent) || errors.Is(cause, errUnready)
	if err != nil && abandoned {
		return nil, cause
	}
	return resp, err
}

// leastPatience returns the shortest wait that says anything about a node. It allows for opening a TLS connection.
func leastPatience(roundTrip time.Duration) time.Duration { return minPatience + 4*roundTrip }

// run returns the reason to abandon the attempt as soon as there is one, and nil when it has ended.
func (w watch) run(ctx context.Context) error {
	routes, x := w.pool.routes, w.exchange
	for ctx.Err() == nil {
		received := x.received.Load()
		if w.isSilent(ctx) && x.received.Load() == received {
			routes.markFailed(x.endpoint, silent)
			switch {
			case !x.mayRetry():
			case routes.anyReachable():
				return errSilent
			default: // another node may have recovered since its last check
				for _, n := range routes.list() {
					w.pool.startCheck(n.Endpoint)
				}
			}
		}
		if x.mayRetry() && x.received.Load() == 0 && routes.shouldLeave(x.endpoint) {
			return errUnready
		}
		pacing.Sleep(ctx, w.patience/2)
	}
	return nil
}

// isSilent reports whether the node fails to respond to a health check in time. It does not wait for a node that is
// already marked as silent, unless the attempt's response has begun.
func (w watch) isSilent(ctx context.Context) bool {
	x := w.exchange
	check := w.pool.startCheck(x.endpoint)
	if x.received.Load() == 0 && w.pool.routes.isSilent(x.endpoint) {
		return true
	}
	select {
	case <-check.done:
		return isTimeout(check.err)
	case <-time.After(w.patience):
		return true
	case <-ctx.Done():
		return false
	}
}

// healthCheck is a probe that all attempts at one endpoint share. err may be read when done is closed.
type healthCheck struct {
	done chan struct{}
	err  error
}

// startCheck returns the current health check of an endpoint, and starts one if there is none. A check stays current
// for minPatience after it ends, which limits their rate however many calls are waiting.
func (p *pool) startCheck(endpoint string) *healthCheck {
	check := &healthCheck{done: make(chan struct{})}
	if current, ok := p.checks.LoadOrStore(endpoint, check); ok {
		return current.(*healthCheck)
	}
	p.spawn(func(ctx context.Context) { // if the client is closed, so are the attempts that would wait
		check.err = p.probe(ctx, endpoint, probeTimeout)
		close(check.done)
		pacing.Sleep(ctx, minPatience)
		p.checks.Delete(endpoint)
	})
	return check
}

// isTimeout reports whether a request failed because nothing responded, and not because it was refused or cut off.
func isTimeout(err error) bool {
	var timeout interface{ Timeout() bool }
	return errors.Is(err, errSilent) || errors.As(err, &timeout) && timeout.Timeout()
}
