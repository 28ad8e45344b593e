package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
)

// errRevoked means that an otherwise valid certificate has been revoked.
var errRevoked = errors.New("the certificate or its CA is revoked")

// Listener wraps a client listener to track its connections, so that [Directory.Recheck] can close them. It returns l if
// client certificates are not required.
func (f *Directory) Listener(l net.Listener) net.Listener {
	if !f.RequiresClientCert() {
		return l
	}
	return &listener{l, f.clients}
}

// Admin wraps the admin listener in TLS that requires an operator's certificate. It returns l if f is nil or has no
// operator CA.
func (f *Directory) Admin(l net.Listener) net.Listener {
	if !f.RequiresOperatorCert() {
		return l
	}
	c := f.serverConfig("http/1.1")
	c.GetConfigForClient = f.operators.configForClient(c)
	return tls.NewListener(&listener{l, f.operators}, c)
}

// clientVerifier verifies client certificates against an authority and tracks the connections that it has accepted.
type clientVerifier struct {
	by    *authority
	mu    sync.Mutex
	conns map[*client]struct{}
}

// listener associates each accepted connection with a [clientVerifier].
type listener struct {
	net.Listener
	door *clientVerifier
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &client{Conn: conn, door: l.door}, nil
}

// client is an accepted connection and its verified certificate chains.
type client struct {
	net.Conn
	door   *clientVerifier
	chains [][]*x509.Certificate
}

// NetConn returns the underlying connection, as tls.Conn does.
func (c *client) NetConn() net.Conn { return c.Conn }

// Close implements net.Conn.
func (c *client) Close() error {
	c.door.forget(c)
	return c.Conn.Close()
}

func (d *clientVerifier) keep(c *client, chains [][]*x509.Certificate) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conns == nil {
		d.conns = map[*client]struct{}{}
	}
	c.chains = chains
	d.conns[c] = struct{}{}
}

func (d *clientVerifier) forget(c *client) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.conns, c)
}

func (d *clientVerifier) list() []*client {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.conns))
}

// Recheck closes client and operator connections whose certificate has been revoked or whose CA is no longer trusted.
// It returns the number closed.
func (f *Directory) Recheck() (cut int) {
	for _, d := range []*clientVerifier{f.clients, f.operators} {
		if d == nil {
			continue
		}
		trust := d.by.get()
		for _, c := range d.list() {
			if !trust.trusts(c.chains) {
				_ = c.Close()
				cut++
			}
		}
	}
	return cut
}

// trusts reports whether any chain ends at a trusted CA and contains no revoked certificate.
func (t trustStore) trusts(chains [][]*x509.Certificate) bool {
	return slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool {
		if len(chain) == 0 || slices.ContainsFunc(chain, t.isRevoked) {
			return false
		}
		return t.known[string(chain[len(chain)-1].Raw)]
	})
}

// configForClient returns a GetConfigForClient function that verifies each client against the current CAs and CRLs.
func (d *clientVerifier) configForClient(base *tls.Config) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	return func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		trust := d.by.get()
		c := base.Clone()
		c.GetConfigForClient = nil
		c.ClientAuth, c.ClientCAs = tls.RequireAndVerifyClientCert, trust.roots
		c.SessionTicketsDisabled = true // a reconnecting client must present its certificate again
		c.VerifyConnection = func(s tls.ConnectionState) error {
			if !trust.trusts(s.VerifiedChains) {
				return errRevoked
			}
			if met, ok := hello.Conn.(*client); ok {
				d.keep(met, s.VerifiedChains)
			}
			return nil
		}
		return c, nil
	}
}
