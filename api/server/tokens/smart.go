package tokens

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"vertebra/api/framework/access"
)

// SMARTPath is the path of a service's SMART token endpoint, relative to the service's prefix.
const SMARTPath = "/auth/token"

// SMART is the SMART Backend Services token endpoint of one service. It shares applications, keys and used assertions
// with Endpoint.
type SMART struct {
	Endpoint *Endpoint
	// Prefix is the service's path prefix.
	Prefix string
	// Types are the resource types that a scope may name.
	Types []string
}

// smartResponse is the body of a successful token response.
type smartResponse struct {
	AccessToken string `json:"access_token"`
	TokenType   string `json:"token_type"`
	ExpiresIn   int    `json:"expires_in"`
	Scope       string `json:"scope"`
}

// ServeToken serves POST requests to SMARTPath.
func (s SMART) ServeToken(ctx context.Context, w http.ResponseWriter, r *http.Request, c Call) {
	s.Endpoint.serveForm(ctx, w, r, c, func(ctx context.Context, form url.Values) (any, error) { return s.issue(ctx, form, c) })
}

// issue returns a restricted token for the application that signed the assertion.
func (s SMART) issue(ctx context.Context, form url.Values, c Call) (*smartResponse, error) {
	e := s.Endpoint
	if grant := access.Grant(form.Get("grant_type")); grant != "" && grant != access.GrantCredentials {
		return nil, &access.TokenError{Status: http.StatusBadRequest, Code: "unsupported_grant_type", Description: "grant_type is invalid"}
	}
	request, err := access.ParseTokenRequest(form)
	if err != nil {
		return nil, err
	}
	now := e.cluster.Now()
	assertion, err := access.ParseSMARTAssertion(request.Assertion, now)
	if err != nil {
		return nil, err
	}
	client, err := e.authenticate(ctx, assertion, s.isAudience, c)
	if err != nil {
		return nil, err
	}
	types, scope, err := access.ParseSMARTScopes(form["scope"], s.Types)
	if err != nil {
		return nil, err
	}
	token, err := access.NewSMARTToken(e.random)
	if err != nil {
		return nil, err
	}
	caller := client.GrantSMART(access.SMARTGrant{Prefix: s.Prefix, Types: types}, now)
	if err := e.redeem(ctx, assertion, token, caller, now); err != nil {
		return nil, err
	}
	return &smartResponse{AccessToken: token, TokenType: "Bearer", ExpiresIn: int(caller.Expires.Sub(now) / time.Second), Scope: scope}, nil
}

// isAudience reports whether a URL names this endpoint at one of the cluster's addresses.
func (s SMART) isAudience(url string) bool {
	origin, ok := strings.CutSuffix(url, s.Prefix+SMARTPath)
	return ok && s.Endpoint.audiences(origin+Path)
}
