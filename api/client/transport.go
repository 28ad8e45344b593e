package client

import (
	"bytes"
	"crypto/tls"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"vertebra/consensus/dial"
)

// transport is the http.RoundTripper below Config.WrapTransport. It keeps a pool of connections for each host, so that
// the client can discard those of one node and keep the others.
//
// The client calls it directly, because an http.Client would follow redirects and put URLs, which contain NHS numbers,
// in its errors.
type transport struct {
	config Config

	mu    sync.Mutex
	hosts map[string]*hostPool
	// certificate is the client certificate of the latest handshake, and renewed is when it last changed.
	certificate []byte
	renewed     time.Time
}

func newTransport(config Config) *transport {
	t := &transport{config: config, hosts: map[string]*hostPool{}}
	if config.DialContext == nil {
		t.config.DialContext = (&dial.Dialer{Timeout: 3 * time.Second}).DialContext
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

func (t *transport) poolFor(host string) *hostPool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.hosts[host]; !ok {
		t.hosts[host] = newHostPool(&t.config)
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

// discardFailed calls [hostPool.discardFailed] for an endpoint.
func (t *transport) discardFailed(endpoint string, start time.Time, err error) {
	t.poolFor(hostOf(endpoint)).discardFailed(start, err)
}

// discardOldCertificate discards the connections that may have presented an earlier client certificate. A token that is
// bound to a certificate works only if all connections present the same one.
func (t *transport) discardOldCertificate() {
	t.mu.Lock()
	hosts, renewed := maps.Clone(t.hosts), t.renewed
	t.mu.Unlock()
	for _, pool := range hosts {
		pool.discard(func(c *connection) bool { return !c.created.After(renewed) })
	}
}

// discardAllBut discards the connections to all hosts except those of the given nodes.
func (t *transport) discardAllBut(nodes []Node) {
	var keep []string
	for _, n := range nodes {
		keep = append(keep, hostOf(n.Endpoint))
	}
	var discarded []*hostPool
	t.mu.Lock()
	for host, pool := range t.hosts {
		if !slices.Contains(keep, host) {
			discarded = append(discarded, pool)
			delete(t.hosts, host)
		}
	}
	t.mu.Unlock()
	for _, pool := range discarded {
		pool.close()
	}
}

func hostOf(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	return u.Host
}
