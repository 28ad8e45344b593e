package api

import (
	"context"
	"crypto/tls"
	"net"
	"net/url"

	"vertebra/api/framework/directory"
	"vertebra/api/server/registry"
	"vertebra/cluster/base"
)

// Providers configures how the retrieval proxy reaches the systems that hold records.
type Providers struct {
	// If set, TLS holds the CAs of providers and the node's client certificate.
	TLS *tls.Config
	// If set, Dial replaces TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// CheckSandboxAddress must be set only in a sandbox. It replaces the rule that providers use https, and turns off
	// the authentication of systems and of the directory's API keys.
	CheckSandboxAddress func(*url.URL) error
}

// isApplication reports whether the directory of systems accepts an API key.
func (e *Edge) isApplication(ctx context.Context, apiKey string) (bool, error) {
	if e.config.Providers.CheckSandboxAddress != nil {
		return true, nil
	}
	recent := base.Recent(directory.MaxAge)
	_, found, err := registry.Registry{Cluster: e.cluster}.ReadApplication(ctx, apiKey, recent)
	return found, err
}
