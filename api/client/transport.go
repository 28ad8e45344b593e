package client

import (
	"bytes"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"
)

// maxIdleConnections limits the idle connections to one host. HTTP/1.1 needs one for each concurrent request, and every
// connection that the pool drops costs the next burst a TLS handshake.
const maxIdleConnections = 1024

// transport is the http.RoundTripper below Config.WrapTransport. It keeps a pool of connections for each host, so that
// the client can discard those of one node and keep the others.
//
// The client calls it directly, because an http.Client would follow redirects and put URLs, which contain NHS numbers,
// in its errors.
type transport struct {
	config Config

	mu    sync.Mutex
	hosts map[string]hostPool
	// certificate is the client certificate of the latest handshake, and renewed is when it last changed.
	certificate []byte
	renewed     time.Time
}

// hostPool holds the connections to one host.
type hostPool struct {
	*http.Transport
	created time.Time
}

func newTransport(config Config) *transport {
	t := &transport{config: config, hosts: map[string]hostPool{}}
	if config.DialContext == nil {
		t.config.DialContext = (&net.Dialer{Timeout: 3 * time.Second}).DialContext
	}
	t.config.TLS = cloneTLS(config.TLS)
	if config.TLS != nil {
		// net/http adds "h2" to a configuration that the program also uses elsewhere, and a server would select it.
		t.config.TLS.NextProtos = nil
	}
	if config.TLS != nil && config.TLS.GetClientCertificate != nil {
		get := t.config.TLS.GetClientCertificate
		t.config.TLS.GetClientCertificate = func(info *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			certificate, err := get(info)
			t.noteCertificate(certificate)
			return certificate, err
		}
	}
	return t
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	return t.poolFor(req.URL.Host).RoundTrip(req)
}

func (t *transport) poolFor(host string) hostPool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.hosts[host]; !ok {
		t.hosts[host] = hostPool{created: time.Now(), Transport: &http.Transport{
			DialContext:         t.config.DialContext,
			TLSClientConfig:     t.config.TLS.Clone(),
			TLSHandshakeTimeout: 10 * time.Second,
			ForceAttemptHTTP2:   t.config.HTTP2,
			MaxIdleConnsPerHost: maxIdleConnections,
			IdleConnTimeout:     time.Minute, // a node closes idle connections after two
			// Pings detect a dead machine. TCP alone would keep its connection in use for about 15 minutes.
			HTTP2: &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 5 * time.Second},
		}}
	}
	return t.hosts[host]
}

func (t *transport) noteCertificate(c *tls.Certificate) {
	if c == nil || len(c.Certificate) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.certificate != nil && !bytes.Equal(t.certificate, c.Certificate[0]) {
		t.renewed = time.Now()
	}
	t.certificate = c.Certificate[0]
}

// discard stops using the pools that match. Their idle connections close at once. Requests in progress continue, and
// their connections close afterwards. match is called with t.mu held.
func (t *transport) discard(match func(host string, created time.Time) bool) {
	var discarded []hostPool
	t.mu.Lock()
	for host, pool := range t.hosts {
		if match(host, pool.created) {
			discarded = append(discarded, pool)
			delete(t.hosts, host)
		}
	}
	t.mu.Unlock()
	for _, pool := range discarded {
		pool.CloseIdleConnections()
	}
}

// discardFailed discards the connections to an endpoint after a request that began at start got no response. The others
// are likely to be dead too, and each would use up an attempt. A pool that is newer than the request is kept.
func (t *transport) discardFailed(endpoint string, start time.Time) {
	failed := hostOf(endpoint)
	t.discard(func(host string, created time.Time) bool { return host == failed && !created.After(start) })
}

// discardOldCertificate discards the connections that may have presented an earlier client certificate. A token that is
// bound to a certificate works only if all connections present the same one.
func (t *transport) discardOldCertificate() {
	t.discard(func(_ string, created time.Time) bool { return !created.After(t.renewed) })
}

// discardAllBut discards the connections to all hosts except those of the given nodes.
func (t *transport) discardAllBut(nodes []Node) {
	var keep []string
	for _, n := range nodes {
		keep = append(keep, hostOf(n.Endpoint))
	}
	t.discard(func(host string, _ time.Time) bool { return !slices.Contains(keep, host) })
}

func hostOf(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	return u.Host
}
