package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

// Client sends requests to a cluster as one caller. It is safe for concurrent use, and should be reused.
type Client struct {
	pool    *pool
	session *session
}

// pool holds what the clients of one call of New share: the connections, the routes and the background goroutines.
type pool struct {
	config    Config
	transport *transport
	// roundTripper is transport, inside the caller's wrapper if there is one.
	roundTripper http.RoundTripper
	routes       *routes
	// checks holds the current *healthCheck of an endpoint.
	checks sync.Map
	// ctx is cancelled by Close.
	ctx    context.Context
	cancel context.CancelFunc
	// mu ensures that no goroutine joins background after ctx has been cancelled.
	mu         sync.Mutex
	background sync.WaitGroup
}

// New connects to a cluster, signs in and discovers the other nodes. It fails if no endpoint responds or the sign-in
// is rejected. ctx limits only this call, and the client works until Close.
func New(ctx context.Context, config Config) (*Client, error) {
	config, err := config.normalize()
	if err != nil {
		return nil, err
	}
	p := &pool{config: config, transport: newTransport(config), routes: newRoutes(config.Endpoints)}
	p.roundTripper = p.transport
	if config.WrapTransport != nil {
		p.roundTripper = config.WrapTransport(p.transport)
	}
	if p.roundTripper == nil {
		return nil, errors.New("client: Config.WrapTransport returned nil")
	}
	s, err := newSession(p, config.Credentials)
	if err != nil {
		return nil, err
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	c := &Client{p, s}
	if err := c.connect(ctx); err != nil {
		_ = c.Close() // never fails
		return nil, err
	}
	return c, nil
}

func (c *Client) connect(ctx context.Context) error {
	// With nothing to choose from, a health check serves only to make a sign-in at a wrong address fail at once.
	fixed := c.pool.config.DisableDiscovery && len(c.pool.config.Endpoints) == 1
	if fixed && c.session.signer == nil {
		return nil
	}
	// The short timeout keeps one dead endpoint from delaying the start. The long one allows for a slow network.
	short := probeTimeout
	if deadline, ok := ctx.Deadline(); ok {
		short = min(short, time.Until(deadline)/4)
	}
	if c.pool.probeAll(ctx, short) != nil {
		if err := c.pool.probeAll(ctx, c.pool.config.AttemptTimeout); err != nil {
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	if _, err := c.Token(ctx); err != nil || fixed {
		return err
	}
	d := &discovery{client: c}
	d.fetchNodes(ctx, 3)
	_ = c.pool.probeAll(ctx, short) // the routes record the failures
	c.pool.spawn(d.run)
	return ctx.Err()
}

// As returns a client for another caller, which signs in at its first request. It shares the connections of c and needs
// no Close of its own: closing either client closes both.
func (c *Client) As(credentials Credentials) (*Client, error) {
	s, err := newSession(c.pool, credentials)
	if err != nil {
		return nil, err
	}
	return &Client{c.pool, s}, nil
}

// Token returns a valid access token, for use with gRPC or another HTTP client. It is cached, so call Token for each
// request. The token is empty if the credentials consist only of headers.
func (c *Client) Token(ctx context.Context) (string, error) {
	token, err := c.session.token(ctx)
	if _, described := errors.AsType[*Error](err); !described && errors.Is(err, context.DeadlineExceeded) {
		return "", &Error{kind: ErrUnavailable, stopped: err, signIn: true}
	}
	return token, err
}

// Close cancels the requests in progress and closes the connections.
func (c *Client) Close() error {
	c.pool.mu.Lock()
	c.pool.cancel()
	c.pool.mu.Unlock()
	c.pool.background.Wait()
	c.pool.transport.discardAllBut(nil)
	return nil
}

// spawn runs f in a goroutine that Close cancels and waits for. It reports false if the client is closed.
func (p *pool) spawn(f func(context.Context)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return false
	}
	p.background.Go(func() { f(p.ctx) })
	return true
}
