package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"vertebra/consensus/pacing"
)

const (
	minBackoff = 20 * time.Millisecond
	maxBackoff = 2 * time.Second
	// maxResponseBytes is the size of the largest decompressed chunk that a mailbox returns.
	maxResponseBytes = 512 << 20
	// maxPreallocation limits the memory that a Content-Length reserves before the body arrives.
	maxPreallocation = 1 << 20
)

var errResponseTooLarge = errors.New("the response is over 512 MiB")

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
// only to the node that sent it.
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
	deadline, _ := ctx.Deadline()
	c.notBefore = map[string]time.Time{}
	endpoint := p.routes.pick(c)
	for attempts, backoff := 1, minBackoff; ; attempts, backoff = attempts+1, pacing.Double(backoff, maxBackoff) {
		resp, failure, retry := p.attempt(ctx, c, endpoint)
		if failure == nil {
			return resp, nil
		}
		if !retry || attempts == p.config.MaxAttempts || attempts == c.maxAttempts {
			return nil, c.finish(failure, p.stopReason(ctx))
		}
		delay := backoff/2 + rand.N(backoff/2)
		if failure.kind == ErrRateLimited {
			if failure.RetryAfter > time.Until(deadline) {
				return nil, c.finish(failure, nil)
			}
			delay += failure.RetryAfter
		}
		c.notBefore[endpoint] = time.Now().Add(failure.RetryAfter)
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
	resp, sentAt, err := p.send(ctx, endpoint, req, p.config.AttemptTimeout)
	repeatable := req.Idempotent || !req.writes()
	if err != nil {
		sent := !sentAt.IsZero()
		c.outcomeUnknown = c.outcomeUnknown || sent && req.writes()
		switch {
		case ctx.Err() != nil:
			return nil, &Error{}, false
		case errors.Is(err, errResponseTooLarge), errors.Is(err, ErrInvalid):
			return nil, &Error{cause: err}, false
		}
		p.routes.markFailed(endpoint, unreachable)
		return nil, &Error{kind: ErrUnavailable, cause: err}, repeatable || !sent
	}
	if resp.Status/100 == 2 {
		return resp, nil, false
	}
	failure := responseError(resp)
	if req.writes() && (resp.Status >= 500 || failure.kind == ErrUnavailable) {
		c.outcomeUnknown = true
	}
	switch {
	case failure.kind == ErrUnavailable:
		p.routes.markFailed(endpoint, unready)
		retry = repeatable
	case failure.kind == ErrRateLimited:
		retry = repeatable
	case failure.kind == ErrUnauthenticated && c.session != nil && !c.renewed:
		c.renewed, retry = true, c.session.discard(c.token)
	case failure.Code == "RESOURCE_VERSION_MISMATCH":
		// The server looks for the request ID before it compares versions, so no earlier attempt was applied. Other
		// rejections can come before that check, and prove nothing about earlier attempts.
		c.outcomeUnknown = false
	}
	return nil, failure, retry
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
	return e
}

// stopReason returns the reason why a call must end, or nil.
func (p *pool) stopReason(ctx context.Context) error {
	if p.ctx.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

// send makes one HTTP request and reads its response. sentAt is the time at which the request got a connection. If it
// is zero, the server cannot have received the request.
func (p *pool) send(ctx context.Context, endpoint string, req Request,
	timeout time.Duration) (_ *Response, sentAt time.Time, _ error) {
	if deadline, ok := ctx.Deadline(); !ok || time.Until(deadline) > timeout {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	var connected atomic.Value
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(time.Now()) },
	})
	out, err := http.NewRequestWithContext(ctx, req.Method, endpoint, bytes.NewReader(req.Body))
	if err != nil {
		return nil, sentAt, errors.Join(ErrInvalid, err)
	}
	out.URL.Path, out.URL.RawQuery, out.Header = out.URL.Path+req.Path, req.Query.Encode(), req.Header
	resp, err := p.transport.RoundTrip(out)
	sentAt, _ = connected.Load().(time.Time)
	if err != nil {
		return nil, sentAt, err
	}
	defer resp.Body.Close()
	body := bytes.NewBuffer(make([]byte, 0, min(max(resp.ContentLength, 0), maxPreallocation)+bytes.MinRead))
	_, err = body.ReadFrom(io.LimitReader(resp.Body, maxResponseBytes+1))
	if body.Len() > maxResponseBytes {
		err = errResponseTooLarge
	}
	return &Response{Status: resp.StatusCode, Header: resp.Header, Body: body.Bytes()}, sentAt, err
}
