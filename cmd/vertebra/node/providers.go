package node

import (
	"errors"
	"net"
	"net/url"
	"strconv"
	"sync"

	"vertebra/api"
	"vertebra/api/framework/directory"
	"vertebra/api/server/sandbox"
	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/cli"
)

// InternalPorts is the set of admin, peer, gossip and gRPC ports of a sandbox's nodes. A seed needs no token, so a client
// could otherwise register one as a provider and reach it through the proxy. It is safe for concurrent use.
type InternalPorts struct{ ports sync.Map }

// add adds the ports of listening addresses. It does nothing if p is nil.
func (p *InternalPorts) add(addresses ...string) {
	for _, address := range addresses {
		_, text, _ := net.SplitHostPort(address)
		if port, err := strconv.Atoi(text); err == nil && p != nil {
			p.ports.Store(port, true)
		}
	}
}

// checkProvider returns an error unless a sandbox may send requests to an address.
func (p *InternalPorts) checkProvider(u *url.URL) error {
	port, err := strconv.Atoi(directory.Port(u))
	if err != nil || !cli.IsLoopback(net.JoinHostPort(u.Hostname(), "0")) {
		return errors.New("a sandbox accepts only loopback addresses")
	}
	if _, internal := p.ports.Load(port); internal {
		return errors.New("the port is one of the sandbox's admin, peer or gRPC ports")
	}
	return nil
}

// providers returns the retrieval proxy's configuration.
func (s Settings) providers() api.Providers {
	if s.Sandbox {
		return api.Providers{CheckSandboxAddress: s.InternalPorts.checkProvider}
	}
	return api.Providers{TLS: s.Proxy.Config()}
}

// providerURL returns the URL at which a sandbox reaches its own provider.
func (p *ports) providerURL() string {
	address := p.http.Addr().String()
	_, port, _ := net.SplitHostPort(address)
	if placement.IsWildcardAddress(address) {
		address = "127.0.0.1:" + port
	}
	return "http://" + address + sandbox.ProviderPath
}
