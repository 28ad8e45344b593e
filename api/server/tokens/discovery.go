package tokens

import (
	"context"
	"net/http"

	"vertebra/api/framework/access"
)

const (
	// MetadataPath is the path of the OAuth authorization server metadata (RFC 8414).
	MetadataPath = "/.well-known/oauth-authorization-server"
	// SMARTConfigurationPath is the path of a service's SMART configuration, relative to the service's prefix.
	SMARTConfigurationPath = "/.well-known/smart-configuration"
)

// ServeMetadata serves GET requests to MetadataPath.
func (e *Endpoint) ServeMetadata(_ context.Context, w http.ResponseWriter, r *http.Request, c Call) {
	e.serveDocument(w, r, map[string]any{
		"issuer":                                c.Origin(),
		"token_endpoint":                        c.Origin() + Path,
		"userinfo_endpoint":                     c.Origin() + UserPath,
		"service_documentation":                 c.Origin() + "/docs",
		"response_types_supported":              []string{}, // there is no authorization endpoint
		"grant_types_supported":                 []access.Grant{access.GrantCredentials, access.GrantExchange, access.GrantRefresh},
		"token_endpoint_auth_methods_supported": []string{"private_key_jwt"},

		"token_endpoint_auth_signing_alg_values_supported": []string{"RS512"},
	})
}

// ServeConfiguration serves GET requests to SMARTConfigurationPath.
func (s SMART) ServeConfiguration(_ context.Context, w http.ResponseWriter, r *http.Request, c Call) {
	var scopes []string
	for _, resourceType := range append([]string{"*"}, s.Types...) {
		scopes = append(scopes, "system/"+resourceType+".read", "system/"+resourceType+".rs")
	}
	s.Endpoint.serveDocument(w, r, map[string]any{
		"token_endpoint":                        c.Origin() + s.Prefix + SMARTPath,
		"grant_types_supported":                 []access.Grant{access.GrantCredentials},
		"scopes_supported":                      scopes,
		"capabilities":                          []string{"client-confidential-asymmetric"},
		"token_endpoint_auth_methods_supported": []string{"private_key_jwt"},

		"token_endpoint_auth_signing_alg_values_supported": []string{"RS384", "ES384", "RS512"},
	})
}

// serveDocument responds to GET and HEAD with a discovery document, which needs no token.
func (e *Endpoint) serveDocument(w http.ResponseWriter, r *http.Request, document any) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", http.MethodGet)
		write(w, http.StatusMethodNotAllowed, errorResponse{"invalid_request", "The method must be GET", e.messageID()})
		return
	}
	write(w, http.StatusOK, document)
}
