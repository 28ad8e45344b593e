package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"vertebra/cmd/vertebra/certs"
)

// greeter meets the node of a load. gRPC takes whatever goes wrong with a connection for something that passes, and hands
// on a text; the greeter sees the errors themselves, and what the node sends first, and knows which of them do not pass.
type greeter struct {
	credentials.TransportCredentials
	secure bool

	mu    sync.Mutex
	lasts error
}

// dial connects at the first call, over TLS where there are certificates.
func (s *loadSettings) dial(options ...grpc.DialOption) (*grpc.ClientConn, *greeter, error) {
	g := &greeter{TransportCredentials: insecure.NewCredentials(), secure: s.Certs != ""}
	if g.secure {
		config, err := certs.Client(s.Certs, certs.Gateway)
		if err != nil {
			return nil, nil, misuse(&settingError{"certs", err.Error()})
		}
		g.TransportCredentials = credentials.NewTLS(config)
	}
	conn, err := grpc.NewClient("passthrough:///"+s.GRPC, append(options, grpc.WithTransportCredentials(g))...)
	if err != nil {
		return nil, nil, fmt.Errorf("--grpc: %w", err)
	}
	return conn, g, nil
}

// hopeless says why no connection will ever do; nil: it may.
func (g *greeter) hopeless() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lasts
}

func (g *greeter) give(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.lasts == nil {
		g.lasts = err
	}
}

// ClientHandshake implements credentials.TransportCredentials.
func (g *greeter) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := g.TransportCredentials.ClientHandshake(ctx, authority, &firstWords{Conn: raw, greeter: g})
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		g.give(fmt.Errorf("the node's certificate is not believed: %w", err))
	}
	if err != nil {
		return nil, nil, err
	}
	return &refusals{conn, g}, info, nil
}

// Clone implements credentials.TransportCredentials. The greeter is shared: it is asked about all connections.
func (g *greeter) Clone() credentials.TransportCredentials { return g }

// firstWords looks at what a node sends first.
type firstWords struct {
	net.Conn
	greeter *greeter
	heard   []byte
	asked   bool // by tryTLS, which is not to begin another
}

// firstBytes tell protocols apart.
const firstBytes = 5

// Read implements net.Conn.
func (f *firstWords) Read(p []byte) (int, error) {
	n, err := f.Conn.Read(p)
	if len(f.heard) < firstBytes {
		f.heard = append(f.heard, p[:min(n, firstBytes-len(f.heard))]...)
		if len(f.heard) == firstBytes {
			speaksTLS := f.heard[0] >= 20 && f.heard[0] <= 23 && f.heard[1] == 3 // a record of RFC 8446, 5.1
			switch {
			case bytes.HasPrefix(f.heard, []byte("HTTP/")):
				f.greeter.give(errors.New("that is a port for HTTP: --grpc names the node's gRPC port"))
			case f.greeter.secure && !speaksTLS:
				f.greeter.give(errors.New("the node does not speak TLS there: leave out --certs"))
			case !f.greeter.secure && speaksTLS:
				f.greeter.give(errors.New("the node speaks TLS there: say --certs"))
			}
		}
	}
	if len(f.heard) == 0 && errors.Is(err, io.EOF) && !f.greeter.secure && !f.asked {
		f.greeter.tryTLS(f.RemoteAddr())
	}
	return n, err
}

// tryTLS finds out whether a node that says nothing at all speaks TLS: it hangs up on a client that does not, as one does
// that is about to end. What it sends to a greeting is heard before its certificate, which here is nobody's, is refused.
func (g *greeter) tryTLS(at net.Addr) {
	conn, err := net.DialTimeout(at.Network(), at.String(), dialTimeout)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(dialTimeout)) // fails with the connection, as the handshake then does
	greeting := tls.Client(&firstWords{Conn: conn, greeter: g, asked: true}, &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool(), ServerName: "node"})
	_ = greeting.Handshake()
}

// refusals looks at how a connection ends: over TLS 1.3 a client hears that its certificate is refused when it reads.
type refusals struct {
	net.Conn
	greeter *greeter
}

// Read implements net.Conn.
func (r *refusals) Read(p []byte) (int, error) {
	n, err := r.Conn.Read(p)
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" { // as crypto/tls names an alert of the other side
		r.greeter.give(fmt.Errorf("the node refuses the certificate of --certs: %w", op.Err))
	}
	return n, err
}
