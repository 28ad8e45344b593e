package bench

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"vertebra/api/client"
	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/bench/profile"
)

// Target holds a node's addresses, as host:port, and the clients' credentials.
type Target struct {
	HTTP, GRPC string
	// If set, Admin is the address from which the node's metrics are read.
	Admin string
	// If set, TLS secures the connections to HTTP and GRPC.
	TLS *tls.Config
	// If set, HTTP2 selects HTTP/2 instead of HTTP/1.1. It needs TLS.
	HTTP2 bool
	// Token is a bearer token; empty sends none.
	Token string
	// Header holds gateway identity headers. It is sent with each request, as metadata over gRPC.
	Header http.Header
	// MaxAge is how old reads may be; 0 reads linearizably.
	MaxAge time.Duration
	// Attempts limits the attempts of each request, except on a stream. Zero means one.
	Attempts int
	// DataCentre is the location of the node, and in a cluster that the benchmark starts also of its clients.
	DataCentre string

	// If set, tokens replaces Token, and requests carry no gateway headers.
	tokens func(context.Context, call.Caller) (string, error)
	// If set, dial opens HTTP connections instead of TCP.
	dial dialFunc
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// PointerPermission is the body of the admin request that lets callers of BehindGateway see all pointers.
const PointerPermission = `{"appId":"bench","odsCode":"` + recordOrganisation + `","permissions":["allow-all-pointer-types"]}`

// BehindGateway returns t with the identity headers of an API gateway. The node must trust these headers.
func (t Target) BehindGateway() Target {
	t.Header = gatewayHeader("bench", recordOrganisation)
	return t
}

func gatewayHeader(application, organisation string) http.Header {
	return http.Header{
		"Nhsd-Access-Mode":               {"user-restricted"},
		"Nhsd-Application-Id":            {application},
		"Nhsd-Identity-Uuid":             {"555254239107"},
		"Nhsd-User-Role-Ids":             {profile.RoleID},
		"Nhsd-User-Roles":                {"R8000"},
		"Nhsd-Session-Urid":              {profile.RoleID},
		"Nhsd-Scopes":                    {"eps:prescribing eps:dispensing vertebra:load"},
		"Nhsd-Correlation-Id":            {"bench"},
		"Nhsd-End-User-Organisation-Ods": {organisation},
		"Nhsd-Client-Rp-Details":         {`{"developer.app.name":"bench","developer.app.id":"bench"}`},
		"Nhsd-Connection-Metadata": {fmt.Sprintf(
			`{"nrl.ods-code":%q,"nrl.app-id":%q,"nrl.permissions":["allow-all-pointer-types"]}`, organisation, application)},
	}
}

// SignIn gives each target the credentials of a profile, and discovers any missing gRPC address. The caller must call
// signOut unless there is an error.
func SignIn(ctx context.Context, targets []Target, p *profile.Profile) (signOut func(), err error) {
	signOut = func() {}
	identity := Target{Header: gatewayHeader(p.APIKey(call.Worker), care.Organisation)}
	if !p.Gateway {
		config := client.Config{TLS: targets[0].TLS, DialContext: targets[0].dial, DisableDiscovery: true, MaxAttempts: 6}
		for _, t := range targets {
			config.Endpoints = append(config.Endpoints, t.url())
		}
		sessions, err := p.SignIn(ctx, config)
		if err != nil {
			return nil, err
		}
		signOut = sessions.Close
		identity = Target{Header: http.Header{"Nhsd-Session-Urid": {profile.RoleID}}, tokens: sessions.Token}
	}
	for i := range targets {
		t := &targets[i]
		t.Header, t.tokens = identity.Header, identity.tokens
		if t.GRPC != "" {
			continue
		}
		if t.GRPC, err = t.discoverGRPC(ctx); err != nil {
			signOut()
			return nil, err
		}
	}
	return signOut, nil
}

// DiscoverDataCentre returns the data centre of the node. It returns "" if the cluster lists no node at the target's
// address, as for a load balancer, or does not list its nodes to this caller.
func (t Target) DiscoverDataCentre(ctx context.Context) string {
	node, _ := t.discover(ctx) // the run reports a node that cannot be reached
	return node.DataCentre
}

// discover returns what the cluster says about the node.
func (t Target) discover(ctx context.Context) (client.Node, error) {
	config := t.clientConfig()
	config.DisableDiscovery = false
	c, err := client.New(ctx, config)
	if err != nil {
		return client.Node{}, err
	}
	defer c.Close()
	return c.Nodes()[0], nil
}

// discoverGRPC returns the node's gRPC address. It takes only the port from the cluster, so that the benchmark connects
// to no host that the user has not named.
func (t Target) discoverGRPC(ctx context.Context) (string, error) {
	node, err := t.discover(ctx)
	if err != nil {
		return "", err
	}
	host, _, _ := net.SplitHostPort(t.HTTP) // the client has connected to it
	_, port, err := net.SplitHostPort(node.GRPC)
	if err != nil {
		return "", fmt.Errorf("bench: the cluster lists no node at %s: set --grpc", t.HTTP)
	}
	return net.JoinHostPort(host, port), nil
}

func (t Target) url() string {
	if t.TLS != nil {
		return "https://" + t.HTTP
	}
	return "http://" + t.HTTP
}

// clientConfig configures a client that sends the worker's requests to this node only.
func (t Target) clientConfig() client.Config {
	return client.Config{
		Endpoints: []string{t.url()}, EndpointsOnly: true, DisableDiscovery: true, DialContext: t.dial,
		TLS: t.httpTLS(), HTTP2: t.HTTP2, MaxAttempts: max(t.Attempts, 1),
		Credentials: client.Credentials{
			Header:      t.Header,
			AccessToken: func(ctx context.Context) (string, error) { return t.token(ctx, call.Worker) },
		},
	}
}

var errNoHTTP2 = errors.New("the server does not offer HTTP/2")

// httpTLS returns the TLS configuration for HTTP. It prevents a fallback to HTTP/1.1, which the report would not show.
func (t Target) httpTLS() *tls.Config {
	if !t.HTTP2 {
		return t.TLS
	}
	config := t.TLS.Clone()
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if state.NegotiatedProtocol != "h2" {
			return errNoHTTP2
		}
		return nil
	}
	return config
}

// HTTPVersion describes the HTTP connections for a report.
func (t Target) HTTPVersion() string {
	switch {
	case t.TLS == nil:
		return "HTTP/1.1 without TLS"
	case t.HTTP2:
		return "HTTP/2 with TLS"
	}
	return "HTTP/1.1 with TLS"
}

// token returns a caller's bearer token, or "" if there is none.
func (t Target) token(ctx context.Context, caller call.Caller) (string, error) {
	if t.tokens == nil {
		return t.Token, nil
	}
	return t.tokens(ctx, caller)
}
