package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"vertebra/api/framework/trust"
)

// errRevoked means that an otherwise valid certificate has been revoked.
var errRevoked = errors.New("the certificate or its CA is revoked")

// Listener wraps a client listener to track its connections, so that [Directory.Recheck] can close them. The TLS
// handshake must run directly on those connections. It returns l if the client ports do not use TLS.
func (f *Directory) Listener(l net.Listener) net.Listener {
	if !f.ServesTLS() {
		return l
	}
	return &listener{l, f.clients}
}

// Admin wraps the admin listener. While the directory has an operator CA, new connections use TLS and require an
// operator's certificate. It returns l if f is nil or has no server certificate.
func (f *Directory) Admin(l net.Listener) net.Listener {
	if f == nil || !f.ServesTLS() {
		return l
	}
	c := f.serverConfig("http/1.1")
	c.GetConfigForClient = f.operators.configForClient(c)
	return &adminListener{listener{l, f.operators}, c}
}

// adminListener chooses between TLS and plain TCP for each connection.
type adminListener struct {
	listener
	config *tls.Config
}

// Accept implements net.Listener.
func (l *adminListener) Accept() (net.Conn, error) {
	conn, err := l.listener.Accept()
	if err != nil {
		return nil, err
	}
	if l.door.by.get().HasCAs() {
		return tls.Server(conn, l.config), nil
	}
	l.door.keep(conn, nil)
	return conn, nil
}

// clientVerifier verifies client certificates against an authority and tracks the connections that it has accepted.
type clientVerifier struct {
	by  *authority
	now func() time.Time
	mu  sync.Mutex
	// conns holds the verified chains of each connection. One that was accepted without a CA has none.
	conns map[net.Conn][][]*x509.Certificate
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

// client is an accepted connection, which leaves its verifier when it closes.
type client struct {
	net.Conn
	door *clientVerifier
}

// NetConn returns the underlying connection, as tls.Conn does.
func (c *client) NetConn() net.Conn { return c.Conn }

// Close implements net.Conn.
func (c *client) Close() error {
	c.door.forget(c)
	return c.Conn.Close()
}

// keep tracks a connection, if it came from a listener of this package.
func (d *clientVerifier) keep(conn net.Conn, chains [][]*x509.Certificate) {
	if _, own := conn.(*client); !own {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conns == nil {
		d.conns = map[net.Conn][][]*x509.Certificate{}
	}
	d.conns[conn] = chains
}

func (d *clientVerifier) forget(c *client) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.conns, c)
}

func (d *clientVerifier) list() map[net.Conn][][]*x509.Certificate {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.conns)
}

// Recheck closes the connections of clients and operators that a handshake would now reject: their certificate is
// revoked, expired or missing, or its CA is no longer trusted. It returns the number closed.
func (f *Directory) Recheck() (cut int) {
	now := f.now()
	isExpired := func(c *x509.Certificate) bool { return now.After(c.NotAfter) }
	for _, d := range []*clientVerifier{f.clients, f.operators} {
		store := d.by.get()
		if !store.HasCAs() {
			continue
		}
		isValid := func(chain []*x509.Certificate) bool {
			return store.TrustsChain(chain, now) && !slices.ContainsFunc(chain, isExpired)
		}
		for conn, chains := range d.list() {
			if !slices.ContainsFunc(chains, isValid) {
				_ = conn.Close()
				cut++
			}
		}
	}
	return cut
}

// trustsAny reports whether any chain ends at a trusted CA and contains no revoked certificate.
func trustsAny(store *trust.Store, chains [][]*x509.Certificate, now time.Time) bool {
	return slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return store.TrustsChain(chain, now) })
}

// configForClient returns a GetConfigForClient function that verifies each client against the current CAs and CRLs.
func (d *clientVerifier) configForClient(base *tls.Config) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	return func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		store := d.by.get()
		if !store.HasCAs() {
			d.keep(hello.Conn, nil)
			return nil, nil // the handshake continues with base
		}
		c := base.Clone()
		c.GetConfigForClient = nil
		c.ClientAuth, c.ClientCAs = tls.RequireAndVerifyClientCert, store.Roots()
		c.SessionTicketsDisabled = true // a reconnecting client must present its certificate again
		c.VerifyConnection = func(s tls.ConnectionState) error {
			if !trustsAny(store, s.VerifiedChains, d.now()) {
				return errRevoked
			}
			d.keep(hello.Conn, s.VerifiedChains)
			return nil
		}
		return c, nil
	}
}
