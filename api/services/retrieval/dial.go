package retrieval

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// dial connects to a provider.
func (c Config) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := c.Dial(ctx, network, address)
	if err != nil {
		return nil, &failure{cause: causeConnect, detail: err.Error()}
	}
	return conn, nil
}

// versionMemory is how long a tlsDialer remembers the TLS version that it chose for an address.
const versionMemory = 10 * time.Minute

// tlsDialer opens TLS connections to providers. It is safe for concurrent use.
//
// A server that needs a client certificate for only some paths asks for it after the request. crypto/tls can answer that
// in TLS 1.2, but not in TLS 1.3. If a TLS 1.3 handshake ends without a request for the proxy's certificate, the dialer
// therefore tries TLS 1.2. It decides before anything is sent, because a rejected request must not be repeated.
type tlsDialer struct {
	Config
	mu sync.Mutex
	// chosen has the addresses for which both versions have been tried.
	chosen map[string]versionChoice
}

type versionChoice struct {
	version uint16
	until   time.Time
}

// dialTLS connects to a provider and completes the TLS handshake.
func (d *tlsDialer) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	version := d.recall(address)
	if version == tls.VersionTLS12 {
		conn, _, err := d.handshake(ctx, network, address, tls.VersionTLS12)
		if err == nil {
			return conn, nil
		}
		if f, ok := errors.AsType[*failure](err); ok && f.cause == causeConnect {
			return nil, err
		}
		// The provider may have disabled TLS 1.2 since.
	}
	first, asked, err := d.handshake(ctx, network, address, tls.VersionTLS13)
	if err != nil {
		return nil, err
	}
	hasCertificate := d.TLS != nil && d.TLS.GetClientCertificate != nil
	mayAskLate := hasCertificate && !asked && first.ConnectionState().Version == tls.VersionTLS13
	if !mayAskLate || version == tls.VersionTLS13 {
		return first, nil
	}
	second, _, err := d.handshake(ctx, network, address, tls.VersionTLS12)
	if err != nil {
		// Only the provider's own rejection is remembered. After any other failure, the next connection tries again.
		if f, ok := errors.AsType[*failure](err); ok && f.cause == causeTLS && ctx.Err() == nil {
			d.remember(address, tls.VersionTLS13)
		}
		return first, nil
	}
	d.remember(address, tls.VersionTLS12)
	_ = first.Close() // nothing has been sent
	return second, nil
}

// handshake connects with at most the given version, and reports whether the provider asked for a certificate.
func (d *tlsDialer) handshake(ctx context.Context, network, address string, version uint16) (*tls.Conn, bool, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if d.TLS != nil {
		config = d.TLS.Clone()
	}
	config.ServerName, _, _ = net.SplitHostPort(address) // net/http always adds the port
	config.MaxVersion = version
	var asked atomic.Bool // a renegotiation sets it later
	if certificate := config.GetClientCertificate; certificate != nil {
		config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			asked.Store(true)
			return certificate(request)
		}
	}
	raw, err := d.dial(ctx, network, address)
	if err != nil {
		return nil, false, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn := tls.Client(strictConn{raw}, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // nothing has been sent
		return nil, false, &failure{cause: causeTLS, detail: err.Error()}
	}
	return conn, asked.Load(), nil
}

// recall returns the version that was recently chosen for an address, or 0.
func (d *tlsDialer) recall(address string) uint16 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if choice := d.chosen[address]; time.Now().Before(choice.until) {
		return choice.version
	}
	return 0
}

// remember records a choice, and drops those that have expired.
func (d *tlsDialer) remember(address string, version uint16) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(d.chosen, func(_ string, choice versionChoice) bool { return !now.Before(choice.until) })
	d.chosen[address] = versionChoice{version, now.Add(versionMemory)}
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
