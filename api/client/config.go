package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// maxTimeout keeps all attempts of a request well within the 24 hours for which the cluster remembers its ID.
const maxTimeout = 12 * time.Hour

// Config configures a Client. Only Endpoints is required.
type Config struct {
	// Endpoints lists the HTTP addresses of nodes or load balancers of one cluster, as https://HOST:PORT. A proxy's
	// address may have a base path. Plain http is accepted only for loopback addresses.
	Endpoints []string
	// If set, TLS has the trusted CAs and the client certificate. It applies to configured and discovered nodes alike.
	TLS *tls.Config
	// If set, HTTP2 makes the client use HTTP/2 with servers that offer it over TLS. That needs fewer connections than
	// the default, HTTP/1.1, but costs a node more CPU time. TLS.NextProtos is ignored.
	HTTP2 bool
	// MaxConnections limits the requests in progress at each endpoint, and so the connections to it. Further requests
	// wait, except for health checks. Downloads, uploads over 1 MiB and requests with X-Sync-Wait may use half of it. The
	// default is 1,024.
	MaxConnections int
	// Credentials identifies the caller.
	Credentials Credentials
	// EndpointsOnly stops the client from connecting to the other nodes that it discovers. It is implied if the client
	// cannot verify their identity, which is the case with plain http and with TLS.InsecureSkipVerify.
	EndpointsOnly bool
	// DisableDiscovery stops the client from requesting the list of nodes, which is an audited operation. The client then
	// uses only the endpoints, and chooses among them by health and distance alone. With a single endpoint, it makes no
	// background requests, Node.Ready is meaningless, and New connects only if it has to sign in.
	DisableDiscovery bool
	// Timeout limits a request with all its retries. The default is one minute, and the maximum is 12 hours.
	Timeout time.Duration
	// AttemptTimeout limits one attempt, including the transfer of its bodies, but not its wait in a queue that is
	// moving. The default is 15 seconds.
	AttemptTimeout time.Duration
	// If set, MaxAttempts limits the attempts of a request. The value 1 disables retries.
	MaxAttempts int
	// If set, OnRetry is called before each retry, with the request's context and the previous attempt's error. It must
	// be safe for concurrent use.
	OnRetry func(ctx context.Context, err error)
	// If set, DialContext opens the TCP connections.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// If set, WrapTransport is called once with the client's transport, and returns the one to use. That receives every
	// attempt, sign-in and health check, with its credentials and patient data. It must be safe for concurrent use, and
	// must neither repeat requests nor follow redirects. A test double can respond without calling next.
	WrapTransport func(next http.RoundTripper) http.RoundTripper
}

// normalize validates c, and returns it with defaults and with canonical endpoints.
func (c Config) normalize() (Config, error) {
	switch {
	case len(c.Endpoints) == 0:
		return c, errors.New("client: Config.Endpoints is empty")
	case c.Timeout < 0 || c.AttemptTimeout < 0 || c.MaxAttempts < 0:
		return c, errors.New("client: Config.Timeout, AttemptTimeout and MaxAttempts must not be negative")
	case c.MaxConnections < 0:
		return c, errors.New("client: Config.MaxConnections must not be negative")
	case c.Timeout > maxTimeout:
		return c, errors.New("client: Config.Timeout is over 12 hours")
	}
	c.Timeout, c.AttemptTimeout = cmp.Or(c.Timeout, time.Minute), cmp.Or(c.AttemptTimeout, 15*time.Second)
	c.MaxConnections = cmp.Or(c.MaxConnections, 1024)
	var endpoints []string
	for _, endpoint := range c.Endpoints {
		u, err := parseEndpoint(endpoint)
		if err != nil {
			return c, err
		}
		if u.Scheme == "http" || c.TLS != nil && c.TLS.InsecureSkipVerify {
			c.EndpointsOnly = true
		}
		endpoints = append(endpoints, u.String())
	}
	c.Endpoints = endpoints
	return c, nil
}

// parseEndpoint checks a configured or discovered address, and returns a URL with only a scheme, a host and a path.
func parseEndpoint(endpoint string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimRight(endpoint, "/"))
	if err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http" ||
		*u != (url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}) {
		return nil, fmt.Errorf("client: endpoint %q is not of the form https://HOST:PORT", endpoint)
	}
	if u.Scheme == "http" && !isLoopback(u) {
		return nil, fmt.Errorf("client: endpoint %q is not loopback: use https to protect patient data", endpoint)
	}
	return u, nil
}

func isLoopback(u *url.URL) bool {
	return u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
}
