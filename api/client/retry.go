package client

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/http"
	"time"

	"vertebra/consensus/pacing"
)

const (
	minBackoff = 20 * time.Millisecond
	maxBackoff = 2 * time.Second
)

// call is one request with the state of its retries. It belongs to the goroutine that runs it.
//
// Every attempt has the same request ID, path and body, from which the server recognises a retry. After a failure:
//
//   - A request that was never sent is retried.
//   - A request with a rejected token is retried once, with a new token.
//   - After a lost response, an unavailable node or a rate limit, only reads and idempotent writes are retried. Even a
//     429 can interrupt a write that has several steps.
//   - Any other failure is final.
//
// The Retry-After of a 429 delays the whole call, because rate limits apply across the cluster. That of a 503 applies
// only to the node that sent it. A call does not wait for a retry that would begin after its deadline.
type call struct {
	req Request
	// If set, session supplies the access token.
	session *session
	// If set, sign adds single-use credentials to a copy of the request, for an attempt at the given endpoint.
	sign func(req *Request, endpoint string) error
	// preferConfigured ranks configured endpoints above discovered nodes that are equally healthy.
	preferConfigured bool
	// If set, maxAttempts applies in addition to Config.MaxAttempts.
	maxAttempts int

	deadline time.Time
	// attempts includes the one in progress.
	attempts int
	// endpoint and token are those of the last attempt. renewed is set once a token has been rejected.
	endpoint, token string
	renewed         bool
	// notBefore holds the endpoints that have failed, and when each may be tried again.
	notBefore map[string]time.Time
	// outcomeUnknown is set once an attempt may have been applied.
	outcomeUnknown bool
}

// run makes attempts until one succeeds or the failure is final. Its error is an *Error.
func (p *pool) run(ctx context.Context, c *call) (*Response, error) {
	if p.ctx.Err() != nil {
		return nil, c.finish(&Error{}, ErrClosed)
	}
	ctx, cancel := context.WithTimeout(ctx, p.config.Timeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	c.deadline, _ = ctx.Deadline()
	c.notBefore = map[string]time.Time{}
	endpoint := p.routes.pick(c)
	for backoff := minBackoff; ; backoff = pacing.Double(backoff, maxBackoff) {
		c.attempts++
		resp, failure, retry := p.attempt(ctx, c, endpoint)
		if failure == nil {
			return resp, nil
		}
		if !retry || c.attempts == p.config.MaxAttempts || c.attempts == c.maxAttempts {
			return nil, c.finish(failure, p.stopReason(ctx))
		}
		delay := backoff/2 + rand.N(backoff/2)
		if failure.kind == ErrRateLimited {
			if failure.RetryAfter > time.Until(c.deadline) {
				return nil, c.finish(failure, nil)
			}
			delay += failure.RetryAfter
		}
		c.notBefore[endpoint] = time.Now().Add(failure.RetryAfter)
		if failure.RetryAfter > 0 && c.mustWaitTooLong(p.routes.pick(c)) {
			return nil, c.finish(failure, p.stopReason(ctx))
		}
		pacing.Sleep(ctx, delay)
		endpoint = p.routes.pick(c)
		pacing.Sleep(ctx, time.Until(c.notBefore[endpoint]))
		if err := p.stopReason(ctx); err != nil {
			return nil, c.finish(failure, err)
		}
		if p.config.OnRetry != nil {
			p.config.OnRetry(ctx, c.finish(failure, nil))
		}
	}
}

// mustWaitTooLong reports whether an endpoint has asked for a delay that ends after the call's deadline.
func (c *call) mustWaitTooLong(endpoint string) bool { return c.notBefore[endpoint].After(c.deadline) }

// attempt sends the request to one endpoint. If that fails, it reports whether a retry is both safe and useful.
func (p *pool) attempt(ctx context.Context, c *call, endpoint string) (_ *Response, _ *Error, retry bool) {
	req, err := c.authorize(ctx, endpoint)
	if err != nil {
		failure, ok := errors.AsType[*Error](err)
		if !ok {
			return nil, &Error{cause: err}, false
		}
		// Concurrent calls share a sign-in and its error. It may have timed out just after this call began.
		return nil, new(*failure), !failure.isRejection()
	}
	c.endpoint = endpoint
	x := &exchange{endpoint: endpoint, req: req, timeout: p.config.AttemptTimeout, class: req.class()}
	// A signature is valid once, and a GET that starts an export must not start two. Over HTTP/1.1, net/http would also
	// repeat any other GET on each idle connection in turn, beyond MaxAttempts and without OnRetry.
	x.singleUse = c.sign != nil || req.Method == http.MethodGet && (!req.repeatable() || !p.config.HTTP2)
	start := time.Now()
	resp, err := p.sendWatched(ctx, c, x)
	if err != nil {
		c.outcomeUnknown = c.outcomeUnknown || x.sent() && req.writes()
		failure, retry := p.noResponse(ctx, x, start, err)
		return nil, failure, retry
	}
	p.routes.markServed(endpoint)
	if resp.Status/100 == 2 {
		return resp, nil, false
	}
	failure := responseError(resp)
	if req.writes() && (resp.Status >= 500 || failure.kind == ErrUnavailable) {
		c.outcomeUnknown = true
	}
	switch {
	case failure.kind == ErrUnavailable:
		p.routes.markFailed(endpoint, failing)
		retry = req.repeatable()
	case failure.kind == ErrRateLimited:
		retry = req.repeatable()
	case failure.rejectsToken() && c.session != nil && !c.renewed:
		p.transport.discardOldCertificate()
		c.renewed, retry = true, c.session.discard(c.token)
	case failure.Code == "RESOURCE_VERSION_MISMATCH":
		// The server looks for the request ID before it compares versions, so no earlier attempt was applied. Other
		// rejections can come before that check, and prove nothing about earlier attempts.
		c.outcomeUnknown = false
	}
	return nil, failure, retry
}

// noResponse records that an attempt which began at start got no response, and reports whether to retry it.
func (p *pool) noResponse(ctx context.Context, x *exchange, start time.Time, err error) (_ *Error, retry bool) {
	switch {
	case ctx.Err() != nil:
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && p.routes.markStalled(x.endpoint, start) {
			p.transport.discardFailed(x.endpoint, start, ctx.Err())
		}
		return &Error{}, false
	case errors.Is(err, errResponseTooLarge), errors.Is(err, ErrInvalid):
		return &Error{cause: err}, false
	case !errors.Is(err, errUnready):
		p.transport.discardFailed(x.endpoint, start, err)
		p.routes.markFailed(x.endpoint, healthAfter(err))
	}
	return &Error{kind: ErrUnavailable, cause: err}, x.mayRetry()
}

// authorize returns a copy of the request with the credentials for one attempt.
func (c *call) authorize(ctx context.Context, endpoint string) (req Request, err error) {
	req = c.req
	if c.sign != nil {
		req.Header = maps.Clone(req.Header)
		err = c.sign(&req, endpoint)
	} else if req.Header.Get("Authorization") == "" {
		if c.token, err = c.session.token(ctx); c.token != "" {
			req.Header = maps.Clone(req.Header)
			req.Header.Set("Authorization", "Bearer "+c.token)
		}
	}
	return req, err
}

// finish adds the state of the whole call to the error of its last attempt.
func (c *call) finish(e *Error, stopped error) error {
	e.RequestID, e.outcomeUnknown = c.req.Header.Get(headerRequestID), c.outcomeUnknown
	if stopped != nil && !errors.Is(e.cause, stopped) {
		e.stopped = stopped
	}
	if e.kind == nil && e.Response.Status == 0 && errors.Is(stopped, context.DeadlineExceeded) {
		e.kind = ErrUnavailable
	}
	return e
}

// stopReason returns the reason why a call must end, or nil.
func (p *pool) stopReason(ctx context.Context) error {
	if p.ctx.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

// rejectsToken reports whether a new access token may help. A mailbox says so in a header, because its status is 403.
func (e *Error) rejectsToken() bool {
	return e.kind == ErrUnauthenticated || e.Response.Header.Get("WWW-Authenticate") == `Bearer error="invalid_token"`
}
