package tokens

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"net/url"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/api/server/registry"
	"vertebra/api/server/tokens/published"
)

const (
	// Path is where tokens are given out.
	Path = "/oauth2/token"
	// UserPath is where a user's token is asked whose it is.
	UserPath = "/oauth2/userinfo"
	// maxRequestBytes bounds a request for a token.
	maxRequestBytes = 32 << 10
)

// Endpoint gives out tokens. It is safe for concurrent use; make one with NewEndpoint.
type Endpoint struct {
	cluster  backend.Cluster
	registry registry.Registry
	random   io.Reader
	// audiences says which URLs are the endpoint's.
	audiences func(url string) bool
	keys      published.Keys
	// silent has until when an address is not asked for roles, since it did not answer.
	silent sync.Map
}

// NewEndpoint returns an endpoint. audiences says which URLs are its own, which a signed assertion has to be for; random is read
// by many goroutines at once.
func NewEndpoint(c backend.Cluster, random io.Reader, audiences func(url string) bool, fetch published.Fetch) *Endpoint {
	return &Endpoint{cluster: c, registry: registry.Registry{Cluster: c}, random: random, audiences: audiences, keys: published.Keys{Fetch: fetch, Now: c.Now}}
}

// Call is a request on its way through the edge.
type Call interface {
	// Run runs work as the operation of that name: it has a place among the node's calls and a deadline, and is written down.
	// work returns the status that is answered, 0 for 200. What goes wrong is returned as the edge answers it; nil for nothing.
	Run(ctx context.Context, operation string, writes bool, work func(context.Context) (status int, err error)) *Failure
	// Origin returns the scheme and host at which the client reaches the cluster.
	Origin() string
	// Certificate names the certificate that the client showed, as tokens have it; "" for none.
	Certificate() string
	// Identified notes the caller for the access log.
	Identified(*access.Caller)
	// Count counts the call as one of an application. Its error says that it is one too many.
	Count(ctx context.Context, application string) error
	// Caller is whose the token is that the request came with. It counts the call too.
	Caller(context.Context) (access.Caller, error)
}

// Failure is how the edge answers an error.
type Failure struct {
	Status int
	// Text is what is said of it, and ID finds it in the log; "" where it is not there.
	Text, ID string
	// Answer answers with it in the edge's own form.
	Answer func(http.ResponseWriter)
}

// answer is what is answered with a token.
type answer struct {
	AccessToken string `json:"access_token"`
	ExpiresIn   string `json:"expires_in"`
	TokenType   string `json:"token_type"`
	// The rest is of a user's token.
	IssuedType string `json:"issued_token_type,omitempty"`
	Refresh    string `json:"refresh_token,omitempty"`
	// RefreshCount is how many tokens were made since the user was asked for.
	RefreshCount     string `json:"refresh_count,omitempty"`
	RefreshExpiresIn string `json:"refresh_token_expires_in,omitempty"`
}

// noToken is what is answered without.
type noToken struct {
	Error       string `json:"error"`
	Description string `json:"error_description"`
	MessageID   string `json:"message_id"`
}

// ServeToken serves POST /oauth2/token.
func (e *Endpoint) ServeToken(ctx context.Context, w http.ResponseWriter, r *http.Request, c Call) {
	e.serveForm(ctx, w, r, c, func(ctx context.Context, form url.Values) (any, error) { return e.issue(ctx, form, c) })
}

// serveForm reads the form of a token request, passes it to issue, and writes the token or the OAuth error.
func (e *Endpoint) serveForm(ctx context.Context, w http.ResponseWriter, r *http.Request, c Call, issue func(context.Context, url.Values) (any, error)) {
	var given any
	var refusal *access.TokenRefusal
	form, unread := readForm(w, r) // before there is a place for the call: a client that sends slowly has none
	failure := c.Run(ctx, "IssueToken", true, func(ctx context.Context) (status int, err error) {
		if err = unread; err == nil {
			given, err = issue(ctx, form)
		}
		if errors.As(err, &refusal) { // which is an answer, in words of its own
			return refusal.Status, nil
		}
		return 0, err
	})
	switch {
	case failure != nil:
		said := noToken{"temporarily_unavailable", "The request could not be processed", cmp.Or(failure.ID, e.messageID())}
		if failure.Status == http.StatusInternalServerError { // as RFC 6749, 4.1.2.1, has it
			said.Error = "server_error"
		}
		if failure.Status == http.StatusTooManyRequests {
			said.Description = failure.Text
		}
		write(w, failure.Status, said)
	case refusal != nil:
		if refusal.Status == http.StatusMethodNotAllowed {
			w.Header().Set("Allow", http.MethodPost)
		}
		write(w, refusal.Status, noToken{refusal.Code, refusal.Description, e.messageID()})
	default:
		write(w, http.StatusOK, given)
	}
}

func write(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // a client that has gone needs no answer
}

// messageID is by what an operator is asked about an answer.
func (e *Endpoint) messageID() string {
	var id [8]byte
	if _, err := io.ReadFull(e.random, id[:]); err != nil {
		return "none" // the answer counts for more than its id
	}
	return hex.EncodeToString(id[:])
}

// readForm reads the request's form.
func readForm(w http.ResponseWriter, r *http.Request) (url.Values, error) {
	refuse := func(status int, description string) (url.Values, error) {
		return nil, &access.TokenRefusal{Status: status, Code: "invalid_request", Description: description}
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
		return refuse(http.StatusRequestEntityTooLarge, "The request is too large")
	case err != nil:
		return nil, fhir.Refused(http.StatusBadRequest, "structure", "The request body is incomplete")
	}
	values, err := url.ParseQuery(string(body))
	if err != nil {
		return refuse(http.StatusBadRequest, "The form is malformed")
	}
	return values, nil
}

// userInfo is what is told of the user of a token.
type userInfo struct {
	Subject string            `json:"sub"`
	User    string            `json:"nhsid_useruid,omitempty"`
	Roles   []access.UserRole `json:"nhsid_nrbac_roles,omitempty"`
	Patient string            `json:"nhs_number,omitempty"`
	Proof   string            `json:"identity_proofing_level,omitempty"`
	Trust   string            `json:"vot,omitempty"`
}

// ServeUser answers GET /oauth2/userinfo: whose a token is, to its holder.
func (e *Endpoint) ServeUser(ctx context.Context, w http.ResponseWriter, r *http.Request, c Call) {
	var info userInfo
	failure := c.Run(ctx, "UserInfo", false, func(ctx context.Context) (int, error) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			return 0, fhir.CatalogueWords.Coded(http.StatusBadRequest, "processing", "UNSUPPORTED_SERVICE", "Unsupported Service", "")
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
			return 0, fhir.SpineWords.Forbidden("The token is of no user")
		}
		return 0, nil
	})
	if failure != nil {
		failure.Answer(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "private, no-store")
	_ = json.NewEncoder(w).Encode(info) // a client that has gone needs no answer
}
