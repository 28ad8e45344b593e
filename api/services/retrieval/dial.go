package retrieval

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
)

// dial connects to a provider.
func (c Config) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := c.Dial(ctx, network, address)
	if err != nil {
		return nil, &failure{cause: causeConnect, detail: err.Error()}
	}
	return conn, nil
}

// dialTLS connects to a provider and completes the TLS handshake.
func (c Config) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.TLS != nil {
		config = c.TLS.Clone()
	}
	config.ServerName, _, _ = net.SplitHostPort(address) // net/http always adds the port
	raw, err := c.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn := tls.Client(strictConn{raw}, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // nothing has been sent
		return nil, &failure{cause: causeTLS, detail: err.Error()}
	}
	return conn, nil
}

// errNoAlert means that a provider's connection ended without TLS's closing alert.
var errNoAlert = errors.New("the connection ended without a TLS closing alert")

// strictConn is the connection below TLS. It reports its end as an error, which crypto/tls sees only if no closing alert
// came first. crypto/tls would otherwise report a normal end, and a response that has no length would pass for complete
// (RFC 9112, section 9.8).
type strictConn struct{ net.Conn }

// Read implements net.Conn.
func (c strictConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err == io.EOF {
		err = errNoAlert
	}
	return n, err
}
