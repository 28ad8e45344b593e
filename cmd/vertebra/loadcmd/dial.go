package loadcmd

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"

	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/consensus/dial"
)

// Dial returns a client that connects on first use, over TLS if s.Certs is set. It uses the first address that accepts
// a connection, and chooses again when that connection fails.
func (s *Settings) Dial(options ...grpc.DialOption) (*grpc.ClientConn, *firstContact, error) {
	security := insecure.NewCredentials()
	if s.Certs != "" {
		config, err := certs.Client(s.Certs, certs.Gateway)
		if err != nil {
			return nil, nil, cli.UsageError(&cli.SettingError{Name: "certs", Reason: err.Error()})
		}
		security = credentials.NewTLS(config)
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
	contact := &firstContact{}
	options = append(options,
		grpc.WithResolvers(nodes), grpc.WithTransportCredentials(security), grpc.WithChainStreamInterceptor(contact.open))
	conn, err := grpc.NewClient("nodes:///"+addresses[0].Addr, options...)
	if err != nil {
		return nil, nil, fmt.Errorf("--grpc: %w", err)
	}
	return conn, contact, nil
}

// firstContact records whether a client has ever reached a node. gRPC treats every failure to connect as transient, but
// until one connection has worked, the likely cause is a wrong address or certificate.
type firstContact struct {
	mu        sync.Mutex
	connected bool
	failure   error
}

// open is a grpc.StreamClientInterceptor. A stream opens only on a connection whose handshakes have succeeded.
func (c *firstContact) open(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	next grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := next(ctx, desc, conn, method, options...)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.connected, c.failure = c.connected || err == nil, err
	return stream, err
}

// permanentError returns the failure of a client that has never connected, or nil if retrying may succeed.
func (c *firstContact) permanentError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.connected || c.failure == nil {
		return nil
	}
	return fmt.Errorf("%s: check --grpc and --certs", status.Convert(c.failure).Message())
}
