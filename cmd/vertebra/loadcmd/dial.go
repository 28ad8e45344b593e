package loadcmd

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/consensus/dial"
)

// diagnosingCredentials wraps transport credentials to detect permanent connection failures, such as a wrong port or certificate.
// gRPC treats every connection error as transient and reduces it to a string, so the wrapper inspects the original
// errors and the first bytes from the node.
type diagnosingCredentials struct {
	credentials.TransportCredentials
	secure bool

	mu        sync.Mutex
	permanent error
}

// Dial returns a client that connects on first use, over TLS if s.Certs is set. It uses the first address that accepts
// a connection, and chooses again when that connection fails.
func (s *Settings) Dial(options ...grpc.DialOption) (*grpc.ClientConn, *diagnosingCredentials, error) {
	g := &diagnosingCredentials{TransportCredentials: insecure.NewCredentials(), secure: s.Certs != ""}
	if g.secure {
		config, err := certs.Client(s.Certs, certs.Gateway)
		if err != nil {
			return nil, nil, cli.UsageError(&cli.SettingError{Name: "certs", Reason: err.Error()})
		}
		g.TransportCredentials = credentials.NewTLS(config)
	}
	var addresses []resolver.Address
	for _, address := range cli.SplitList(s.GRPC) {
		addresses = append(addresses, resolver.Address{Addr: address, ServerName: address})
	}
	if !slices.ContainsFunc(cli.SplitList(s.GRPC), isProxied) {
		options = append(options, grpc.WithContextDialer(new(dial.Dialer).DialTCP))
	}
	nodes := manual.NewBuilderWithScheme("nodes")
	nodes.InitialState(resolver.State{Addresses: addresses})
	options = append(options, grpc.WithResolvers(nodes), grpc.WithTransportCredentials(g))
	conn, err := grpc.NewClient("nodes:///"+addresses[0].Addr, options...)
	if err != nil {
		return nil, nil, fmt.Errorf("--grpc: %w", err)
	}
	return conn, g, nil
}

// permanentError returns the permanent connection error, or nil if retrying may succeed.
func (g *diagnosingCredentials) permanentError() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.permanent
}

func (g *diagnosingCredentials) setPermanent(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.permanent == nil {
		g.permanent = err
	}
}

// ClientHandshake implements credentials.TransportCredentials.
func (g *diagnosingCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := g.TransportCredentials.ClientHandshake(ctx, authority, &sniffingConn{Conn: raw, greeter: g})
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		g.setPermanent(fmt.Errorf("the node's certificate is not trusted: %w", err))
	}
	if err != nil {
		return nil, nil, err
	}
	return &alertConn{conn, g}, info, nil
}

// Clone implements credentials.TransportCredentials. It returns g itself, which must observe every connection.
func (g *diagnosingCredentials) Clone() credentials.TransportCredentials { return g }

// sniffingConn is a connection that detects a protocol mismatch from the first bytes that it receives.
type sniffingConn struct {
	net.Conn
	greeter *diagnosingCredentials
	prefix  []byte
	isProbe bool // set on tryTLS's own connection, to prevent recursion
}

// firstBytes is the number of bytes needed to identify the protocol.
const firstBytes = 5

// Read implements net.Conn.
func (f *sniffingConn) Read(p []byte) (int, error) {
	n, err := f.Conn.Read(p)
	if len(f.prefix) < firstBytes {
		f.prefix = append(f.prefix, p[:min(n, firstBytes-len(f.prefix))]...)
		if len(f.prefix) == firstBytes {
			speaksTLS := f.prefix[0] >= 20 && f.prefix[0] <= 23 && f.prefix[1] == 3 // a TLS record; see RFC 8446, section 5.1
			switch {
			case bytes.HasPrefix(f.prefix, []byte("HTTP/")):
				f.greeter.setPermanent(errors.New("this is an HTTP port: set --grpc to the node's gRPC port"))
			case f.greeter.secure && !speaksTLS:
				f.greeter.setPermanent(errors.New("the node does not use TLS on this port: omit --certs"))
			case !f.greeter.secure && speaksTLS:
				f.greeter.setPermanent(errors.New("the node requires TLS on this port: use --certs"))
			}
		}
	}
	if len(f.prefix) == 0 && errors.Is(err, io.EOF) && !f.greeter.secure && !f.isProbe {
		f.greeter.tryTLS(f.RemoteAddr())
	}
	return n, err
}

// tryTLS probes whether a node that closed the connection silently expects TLS; a node that is shutting down looks the
// same. The probe trusts no certificate, so its handshake fails, but only after sniffingConn has seen the reply.
func (g *diagnosingCredentials) tryTLS(at net.Addr) {
	conn, err := net.DialTimeout(at.Network(), at.String(), adminapi.DialTimeout)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(adminapi.DialTimeout)) // if this fails, so does the handshake
	greeting := tls.Client(&sniffingConn{Conn: conn, greeter: g, isProbe: true}, &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool(), ServerName: "node"})
	_ = greeting.Handshake()
}

// alertConn is a connection that detects a rejected client certificate, which TLS 1.3 reports only on a later read.
type alertConn struct {
	net.Conn
	greeter *diagnosingCredentials
}

// Read implements net.Conn.
func (r *alertConn) Read(p []byte) (int, error) {
	n, err := r.Conn.Read(p)
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" { // an alert from the peer
		r.greeter.setPermanent(fmt.Errorf("the node rejected the certificate in --certs: %w", op.Err))
	}
	return n, err
}
