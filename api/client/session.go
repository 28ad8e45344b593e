package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"golang.org/x/net/http/httpguts"
)

const (
	tokenPath = "/oauth2/token"
	// signInPause is the minimum time between a failed sign-in and the next one.
	signInPause = time.Second
)

// session caches and renews one caller's access token.
//
// A request in the last fifth of a token's life starts a renewal, and continues with the old token. Only one renewal
// runs at a time, because using a refresh token twice ends the user's session. It runs in the background, so that a
// cancelled request cannot lose the new refresh token.
type session struct {
	pool        *pool
	credentials Credentials
	signer      jose.Signer

	// mu guards the fields of this group.
	mu               sync.Mutex
	accessToken      string
	renewAt, expires time.Time
	// renewing is nil unless a renewal is running, and is closed when that ends. err is the last renewal's error.
	renewing chan struct{}
	err      error

	// The running renewal owns the remaining fields. usedIDToken began the user's session, and must not begin another.
	refreshToken, usedIDToken string
	// refreshID is the request ID of every attempt to use refreshToken, even in a later renewal. The server counts them
	// as one refresh.
	refreshID string
}

// grant is the result of a token request.
type grant struct {
	accessToken, refreshToken string
	renewAt, expires          time.Time
}

func newSession(p *pool, credentials Credentials) (*session, error) {
	signer, err := credentials.newSigner()
	if err != nil {
		return nil, fmt.Errorf("client: invalid credentials: %w", err)
	}
	credentials.Header = credentials.Header.Clone()
	return &session{pool: p, credentials: credentials, signer: signer}, nil
}

// token returns the access token. It waits for a renewal only if there is no valid token.
func (s *session) token(ctx context.Context) (string, error) {
	if s.credentials.AccessToken != nil {
		token, err := s.credentials.AccessToken(ctx)
		if err == nil && !httpguts.ValidHeaderFieldValue(token) {
			return "", fmt.Errorf("%w: the access token contains a control character", ErrUnauthenticated)
		}
		return token, err
	}
	if s.signer == nil {
		return "", nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.renewing == nil && !time.Now().Before(s.renewAt) {
		if !s.pool.spawn(s.renew) {
			return "", ErrClosed
		}
		s.renewing = make(chan struct{})
	}
	if time.Now().Before(s.expires) {
		return s.accessToken, nil
	}
	if done := s.renewing; done != nil {
		s.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if s.err != nil {
		return "", s.err
	}
	return s.accessToken, nil
}

// discard stops using a token that the server has rejected, and reports whether the session can obtain another.
func (s *session) discard(token string) bool {
	if s.signer == nil || token == "" {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.accessToken == token {
		s.expires = time.Time{}
		if s.err == nil { // otherwise the pause after a failure still applies
			s.renewAt = time.Time{}
		}
	}
	return true
}

func (s *session) renew(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.pool.config.Timeout)
	defer cancel()
	g, err := s.signIn(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.accessToken, s.refreshToken, s.renewAt, s.expires = g.accessToken, g.refreshToken, g.renewAt, g.expires
		s.refreshID, s.err = uuid.NewString(), nil
	} else {
		pause := signInPause
		if failure, ok := errors.AsType[*Error](err); ok {
			pause = max(pause, failure.RetryAfter)
		}
		s.err, s.renewAt = err, time.Now().Add(pause)
	}
	close(s.renewing)
	s.renewing = nil
}

// signIn obtains a token for the application, or refreshes or begins the user's session.
func (s *session) signIn(ctx context.Context) (grant, error) {
	if s.credentials.IDToken == nil {
		return s.requestToken(ctx, uuid.NewString(), url.Values{"grant_type": {"client_credentials"}})
	}
	var rejection error
	if s.refreshToken != "" {
		form := url.Values{"grant_type": {"refresh_token"}, "refresh_token": {s.refreshToken}}
		g, err := s.requestToken(ctx, s.refreshID, form)
		if !errors.Is(err, ErrUnauthenticated) {
			return g, err
		}
		rejection = err
	}
	idToken, err := s.credentials.IDToken(ctx)
	if err != nil {
		return grant{}, fmt.Errorf("client: cannot get an ID token: %w", err)
	}
	// An operator may have ended the session, so only a new ID token may begin another.
	if rejection != nil && idToken == s.usedIDToken {
		return grant{}, rejection
	}
	g, err := s.requestToken(ctx, uuid.NewString(), url.Values{
		"grant_type":         {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"subject_token_type": {"urn:ietf:params:oauth:token-type:id_token"},
		"subject_token":      {idToken},
	})
	if err == nil {
		s.usedIDToken = idToken
	}
	return g, err
}

// requestToken sends a token request, with a new assertion for each attempt.
//
// Retries are harmless: a surplus access token or session expires unused, and the server recognises a repeated refresh
// by its request ID.
func (s *session) requestToken(ctx context.Context, requestID string, form url.Values) (grant, error) {
	req, err := Request{Method: http.MethodPost, Path: tokenPath, Idempotent: true}.prepare(
		http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, headerRequestID: {requestID}}, nil)
	if err != nil {
		return grant{}, err
	}
	var signedAt time.Time
	c := &call{req: req, preferConfigured: true, sign: func(req *Request, endpoint string) error {
		// A discovered node may accept only the cluster's public URL as the audience.
		assertion, err := signAssertion(s.signer, s.credentials.APIKey, endpoint, s.pool.config.Endpoints[0])
		form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		form.Set("client_assertion", assertion)
		req.Body, signedAt = []byte(form.Encode()), time.Now()
		return err
	}}
	resp, err := s.pool.run(ctx, c)
	if failure, ok := errors.AsType[*Error](err); ok {
		failure.signIn, failure.outcomeUnknown = true, false // the caller's own request has not been sent
		if failure.isRejection() && failure.Response.Status < 500 {
			failure.kind = ErrUnauthenticated
		}
		return grant{}, failure
	}
	body := gjson.ParseBytes(resp.Body)
	life := time.Duration(body.Get("expires_in").Int()) * time.Second
	g := grant{
		accessToken: body.Get("access_token").Str, refreshToken: body.Get("refresh_token").Str,
		renewAt: signedAt.Add(life - life/5), expires: signedAt.Add(life),
	}
	if g.accessToken == "" {
		return grant{}, errors.New("client: cannot sign in: the response contains no access token")
	}
	return g, nil
}
