package bench

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"vertebra/api/client"
	"vertebra/api/framework/access"
	"vertebra/bench/call"
)

// httpSession is a client of FHIR over HTTP, with a connection of its own.
type httpSession struct {
	target Target
	// client is nil until the first request.
	client *client.Client
	retryCount
}

func newHTTPSession(t Target) *httpSession { return &httpSession{target: t} }

func (s *httpSession) open(ctx context.Context) (err error) {
	if s.client == nil {
		config := s.target.clientConfig()
		config.OnRetry = func(context.Context, error) { s.retries++ }
		s.client, err = client.New(ctx, config)
	}
	return err
}

func (s *httpSession) close() {
	if s.client != nil {
		_ = s.client.Close() // never fails
	}
}

func (s *httpSession) read(ctx context.Context, q readRequest) ([]patientResponse, error) {
	if q.record != nil {
		resp, err := s.send(ctx, q.record.Request)
		return []patientResponse{resp}, err
	}
	req := client.Request{Path: call.Demographics + "/Patient", Query: q.query}
	if q.query == nil {
		req.Path += "/" + q.numbers[0]
	}
	if s.target.MaxAge > 0 && !q.linearizable {
		req.Header = http.Header{}
		client.WithMaxAge(s.target.MaxAge)(&req)
	}
	if err := s.open(ctx); err != nil {
		return nil, err
	}
	resp, err := responseOf(s.client.Do(ctx, req))
	return []patientResponse{resp}, err
}

// send sends one request. An error status is a fault of the response, and an error means that none arrived.
func (s *httpSession) send(ctx context.Context, r call.Request) (patientResponse, error) {
	return responseOf(s.do(ctx, r))
}

// do sends one request as its caller, and returns a *client.Error unless it succeeds.
func (s *httpSession) do(ctx context.Context, r call.Request) (_ *client.Response, err error) {
	if err := s.open(ctx); err != nil {
		return nil, err
	}
	path, query, _ := strings.Cut(r.Path, "?")
	req := client.Request{Method: r.Method, Path: path, Header: http.Header{}, Body: r.Body, Idempotent: true}
	if req.Query, err = url.ParseQuery(query); err != nil {
		return nil, err
	}
	signedIn := s.target.tokens != nil
	for name, values := range r.Header {
		// An application that refers or books names its organisation even if it has a token.
		if !signedIn || name == "Nhsd-End-User-Organisation" || !access.IsIdentityHeader(strings.ToLower(name)) {
			req.Header[name] = values
		}
	}
	if r.ID != "" {
		req.Header.Set("X-Request-Id", r.ID)
	}
	if s.target.MaxAge > 0 {
		client.WithMaxAge(s.target.MaxAge)(&req)
	}
	if signedIn && r.Caller != call.Worker {
		token, err := s.target.tokens(ctx, r.Caller)
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return s.client.Do(ctx, req)
}

// listInbox requests the first few messages of a mailbox.
func (s *httpSession) listInbox(ctx context.Context, m call.Mailbox) (patientResponse, error) {
	if err := s.open(ctx); err != nil {
		return patientResponse{}, err
	}
	req := client.Request{Path: "/inbox", Query: url.Values{"max_results": {"10"}}}
	return responseOf(s.client.Mailbox(m.ID, m.Password, m.Key).Do(ctx, req))
}

func responseOf(resp *client.Response, err error) (patientResponse, error) {
	if failure, ok := errors.AsType[*client.Error](err); ok && failure.Response.Status != 0 {
		r := call.Response(failure.Response)
		return patientResponse{fault: faultOfStatus(r.Status), code: r.Code()}, nil
	}
	if err != nil {
		return patientResponse{}, err
	}
	r := call.Response(*resp)
	return patientResponse{body: r.Body, version: r.Version(), age: r.Age(), location: r.Header.Get("Location")}, nil
}
