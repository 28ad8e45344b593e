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
var errRevoked = errors.New("certs: certificate revoked")

// Listener wraps a client listener to track its connections, so that [Folder.Recheck] can close them. It returns l if
// client certificates are not required.
func (f *Folder) Listener(l net.Listener) net.Listener {
	if !f.AsksClients() {
		return l
	}
	return &listener{l, f.clients}
}

// Admin wraps the admin listener in TLS that requires an operator's certificate. It returns l if f is nil or has no
// operator CA.
func (f *Folder) Admin(l net.Listener) net.Listener {
	if !f.AsksOperators() {
		return l
	}
	c := f.greeting("http/1.1")
	c.GetConfigForClient = f.operators.greet(c)
	return tls.NewListener(&listener{l, f.operators}, c)
}

// door verifies client certificates against an authority and tracks the connections that it has accepted.
type door struct {
	by     *authority
	mu     sync.Mutex
	inside map[*client]struct{}
}

// listener associates each accepted connection with a [door].
type listener struct {
	net.Listener
	door *door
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
	door   *door
	chains [][]*x509.Certificate
}

// Close implements net.Conn.
func (c *client) Close() error {
	c.door.forget(c)
	return c.Conn.Close()
}

func (d *door) keep(c *client, chains [][]*x509.Certificate) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inside == nil {
		d.inside = map[*client]struct{}{}
	}
	c.chains = chains
	d.inside[c] = struct{}{}
}

func (d *door) forget(c *client) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.inside, c)
}

func (d *door) list() []*client {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.inside))
}

// Recheck closes client and operator connections whose certificate has been revoked or whose CA is no longer trusted.
// It returns the number closed.
func (f *Folder) Recheck() (cut int) {
	for _, d := range []*door{f.clients, f.operators} {
		if d == nil {
			continue
		}
		trust := d.by.get()
		for _, c := range d.list() {
			if !trust.believes(c.chains) {
				_ = c.Close()
				cut++
			}
		}
	}
	return cut
}

// believes reports whether any chain ends at a trusted CA and contains no revoked certificate.
func (t trusted) believes(chains [][]*x509.Certificate) bool {
	return slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool {
		if len(chain) == 0 || slices.ContainsFunc(chain, t.has) {
			return false
		}
		return t.known[string(chain[len(chain)-1].Raw)]
	})
}

// greet returns a GetConfigForClient function that verifies each client against the current CAs and CRLs.
func (d *door) greet(base *tls.Config) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	return func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		trust := d.by.get()
		c := base.Clone()
		c.GetConfigForClient = nil
		c.ClientAuth, c.ClientCAs = tls.RequireAndVerifyClientCert, trust.roots
		c.SessionTicketsDisabled = true // a reconnecting client must present its certificate again
		c.VerifyConnection = func(s tls.ConnectionState) error {
			if !trust.believes(s.VerifiedChains) {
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
