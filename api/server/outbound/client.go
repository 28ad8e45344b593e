package outbound

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"vertebra/consensus/dial"
)

const (
	// quietFor is how long a connection may be quiet before it is closed or, if HTTP/2 is using it, pinged. A firewall
	// that forgets connections tells neither end.
	quietFor    = 10 * time.Second
	pingTimeout = 5 * time.Second
	maxIdle     = 256
)

// NewClient returns a client for requests that take up to timeout. It also allows for a slow name server, so the caller
// should limit each request, for example with [dial.WithTimeout]. The client honours HTTPS_PROXY. It does not follow
// redirects, because the operator approved only one URL.
func NewClient(timeout time.Duration) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, OnProxyConnectResponse: checkTunnel,
			DialContext: (&dial.Dialer{Timeout: timeout}).DialContext, TLSHandshakeTimeout: timeout,
			MaxIdleConns: maxIdle, MaxIdleConnsPerHost: maxIdle, IdleConnTimeout: quietFor,
			ForceAttemptHTTP2: true, HTTP2: &http.HTTP2Config{SendPingTimeout: quietFor, PingTimeout: pingTimeout},
		},
		Timeout:       timeout + dial.LookupTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// checkTunnel makes a proxy's rejection recognisable. net/http would return only the proxy's own text.
func checkTunnel(_ context.Context, proxy *url.URL, _ *http.Request, resp *http.Response) error {
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	return &net.OpError{Op: "proxyconnect", Err: fmt.Errorf("%s responded with status %d", proxy.Host, resp.StatusCode)}
}
