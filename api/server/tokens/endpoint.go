package tokens

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime"
	"net/http"
	"net/url"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/api/server/outbound"
	"vertebra/api/server/registry"
	"vertebra/api/server/tokens/published"
)

const (
	// Path is the path of the token endpoint.
	Path = "/oauth2/token"
	// UserPath is the path of the userinfo endpoint.
	UserPath = "/oauth2/userinfo"
	// maxRequestBytes bounds a request for a token.
	maxRequestBytes = 32 << 10
)

// Endpoint is the OAuth token endpoint. Create one with NewEndpoint. It is safe for concurrent use.
type Endpoint struct {
	cluster  backend.Cluster
	registry registry.Registry
	random   io.Reader
	// audiences reports whether a URL names this endpoint.
	audiences func(url string) bool
	keys      published.Keys
	log       *slog.Logger
	failures  outbound.Failures
	// rolesRetryAt maps a roles URL that failed to the time at which it may be tried again.
	rolesRetryAt sync.Map
}

// NewEndpoint returns a token endpoint. audiences reports whether an assertion's aud claim names it. random must be
// safe for concurrent use.
func NewEndpoint(
	c backend.Cluster, random io.Reader, audiences func(url string) bool, fetch published.Fetch, log *slog.Logger,
) *Endpoint {
	e := &Endpoint{cluster: c, registry: registry.Registry{Cluster: c}, random: random, audiences: audiences, log: log}
	e.keys = published.Keys{Fetch: fetch, Now: c.Now, OnFailure: func(url string, err error) {
		e.failures.Warn(log, "cannot get the keys of an application or identity provider", url, err)
	}}
	return e
}

// Call is the edge's handle for one request.
type Call interface {
	// Run runs work as the named operation, with admission control, a deadline and an audit entry. work returns the
	// HTTP status, or 0 for 200. Run returns nil on success.
	Run(ctx context.Context, operation string, writes bool, work func(context.Context) (status int, err error)) *Failure
	// Origin returns the scheme and host at which the client reaches the cluster.
	Origin() string
	// Certificate returns the hash of the client certificate, or "" if there is none.
	Certificate() string
	// Identified sets the caller in the audit entry.
	Identified(*access.Caller)
	// Count charges the request to an application's rate limit, and returns an error if that is exceeded.
	Count(ctx context.Context, application string) error
	// Caller authenticates the request's token and charges its rate limit.
	Caller(context.Context) (access.Caller, error)
}

// Failure is an error that the edge has converted to a response.
type Failure struct {
	Status int
	// Text is the message for the client. ID identifies the error in the log, or is empty if it was not logged.
	Text, ID string
	// Write writes the error in the edge's own format.
	Write func(http.ResponseWriter)
}

// tokenResponse is the body of a successful token response.
type tokenResponse struct {
	AccessToken string `json:"access_token"`
	ExpiresIn   string `json:"expires_in"`
	TokenType   string `json:"token_type"`
	// The remaining fields are set only for a user's token.
	IssuedType string `json:"issued_token_type,omitempty"`
	Refresh    string `json:"refresh_token,omitempty"`
	// RefreshCount is the number of refreshes since sign-in.
	RefreshCount     string `json:"refresh_count,omitempty"`
	RefreshExpiresIn string `json:"refresh_token_expires_in,omitempty"`
}

// errorResponse is the body of an OAuth error response.
type errorResponse struct {
	Error       string `json:"error"`
	Description string `json:"error_description"`
	MessageID   string `json:"message_id"`
}

// ServeToken serves POST /oauth2/token.
func (e *Endpoint) ServeToken(ctx context.Context, w http.ResponseWriter, r *http.Request, c Call) {
	e.serveForm(ctx, w, r, c, func(ctx context.Context, form url.Values) (any, error) {
		return e.issue(ctx, form, r.Header.Get("X-Request-ID"), c)
	})
}

// serveForm reads the form of a token request, passes it to issue, and writes the token or the OAuth error.
func (e *Endpoint) serveForm(ctx context.Context, w http.ResponseWriter, r *http.Request, c Call, issue func(context.Context, url.Values) (any, error)) {
	var given any
	var refusal *access.TokenError
	form, unread := readForm(w, r) // before admission, so that a slow client holds no slot
	failure := c.Run(ctx, "IssueToken", true, func(ctx context.Context) (status int, err error) {
		if err = unread; err == nil {
			given, err = issue(ctx, form)
		}
		if errors.As(err, &refusal) { // written below in the OAuth format
			return refusal.Status, nil
		}
		return 0, err
	})
	switch {
	case failure != nil:
		resp := errorResponse{"temporarily_unavailable", "The request could not be processed", cmp.Or(failure.ID, e.messageID())}
		if failure.Status == http.StatusInternalServerError { // RFC 6749, section 4.1.2.1
			resp.Error = "server_error"
		}
		if failure.Status == http.StatusTooManyRequests {
			resp.Description = failure.Text
		}
		write(w, failure.Status, resp)
	case refusal != nil:
		if refusal.Status == http.StatusMethodNotAllowed {
			w.Header().Set("Allow", http.MethodPost)
		}
		write(w, refusal.Status, errorResponse{refusal.Code, refusal.Description, e.messageID()})
	default:
		write(w, http.StatusOK, given)
	}
}

func write(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may have disconnected
}

// messageID returns a random ID that a client can quote to an operator.
func (e *Endpoint) messageID() string {
	var id [8]byte
	if _, err := io.ReadFull(e.random, id[:]); err != nil {
		return "none" // still send the response
	}
	return hex.EncodeToString(id[:])
}

// readForm reads the request's form.
func readForm(w http.ResponseWriter, r *http.Request) (url.Values, error) {
	refuse := func(status int, description string) (url.Values, error) {
		return nil, &access.TokenError{Status: status, Code: "invalid_request", Description: description}
	}
	if r.Method != http.MethodPost {
		return refuse(http.StatusMethodNotAllowed, "The method must be POST")
	}
	const form = "application/x-www-form-urlencoded"
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != form {
		return refuse(http.StatusUnsupportedMediaType, "The content type must be "+form)
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequestBytes))
	var over *http.MaxBytesError
	switch {
	case errors.As(err, &over):
		return refuse(http.StatusRequestEntityTooLarge,
			fmt.Sprintf("The request is too large: the limit is %d bytes", over.Limit))
	case err != nil:
		return nil, fhir.GenericError(http.StatusBadRequest, "structure", "The request body is incomplete")
	}
	values, err := url.ParseQuery(string(body))
	if err != nil {
		return refuse(http.StatusBadRequest, "The form is malformed")
	}
	return values, nil
}

// userInfo is the body of a userinfo response.
type userInfo struct {
	Subject string            `json:"sub"`
	User    string            `json:"nhsid_useruid,omitempty"`
	Roles   []access.UserRole `json:"nhsid_nrbac_roles,omitempty"`
	Patient string            `json:"nhs_number,omitempty"`
	Proof   string            `json:"identity_proofing_level,omitempty"`
	Trust   string            `json:"vot,omitempty"`
	// Expires is when the token expires, in seconds since 1970.
	Expires int64 `json:"exp,omitempty"`
}

// ServeUser serves GET /oauth2/userinfo, which returns the token's user.
func (e *Endpoint) ServeUser(ctx context.Context, w http.ResponseWriter, r *http.Request, c Call) {
	var info userInfo
	failure := c.Run(ctx, "UserInfo", false, func(ctx context.Context) (int, error) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			return 0, fhir.CatalogueCodes.Coded(http.StatusBadRequest, "processing", "UNSUPPORTED_SERVICE", "Unsupported Service", "")
		}
		caller, err := c.Caller(ctx)
		if err != nil {
			return 0, err
		}
		switch caller.Mode {
		case access.HealthcareWorker:
			info = userInfo{Subject: caller.User, User: caller.User, Roles: caller.UserRoles}
		case access.Patient:
			info = userInfo{Subject: caller.Patient, Patient: caller.Patient, Proof: "P9", Trust: caller.IdentityProofing}
		default:
			return 0, fhir.SpineCodes.Forbidden("The token is of no user")
		}
		if !caller.Expires.IsZero() {
			info.Expires = caller.Expires.Unix()
		}
		return 0, nil
	})
	if failure != nil {
		failure.Write(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "private, no-store")
	_ = json.NewEncoder(w).Encode(info) // the client may have disconnected
}
