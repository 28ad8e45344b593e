package bench

import (
	"context"
	"net/http"
	"strconv"

	"vertebra/bench/call"
)

// httpSession is a client of FHIR over HTTP.
type httpSession struct {
	*call.Client
	target Target
}

func newHTTPSession(t Target) *httpSession {
	who := http.Header{}
	for name, values := range t.Header {
		who[name] = values
	}
	if t.Token != "" {
		who.Set("Authorization", "Bearer "+t.Token)
	}
	if t.MaxAge > 0 {
		who.Set("Cache-Control", t.cacheControl())
	}
	s := &httpSession{call.NewClient(who, 0), t}
	s.Reuse = true
	s.SetDialer(t.dial)
	return s
}

func (s *httpSession) close() { s.Close() }

func (s *httpSession) ask(ctx context.Context, q readRequest) ([]patientResponse, error) {
	r := call.Request{Method: http.MethodGet}
	switch {
	case q.record != nil:
		r = q.record.Request
	case q.query != nil:
		r.Path = call.Demographics + "/Patient?" + q.query.Encode()
	default:
		r.Path = call.Demographics + "/Patient/" + q.numbers[0]
	}
	a, err := s.send(ctx, r)
	return []patientResponse{a}, err
}

// send sends one request. The response body is valid until the next call.
func (s *httpSession) send(ctx context.Context, r call.Request) (patientResponse, error) {
	a, err := s.Send(ctx, s.target.HTTP, r)
	if err != nil {
		return patientResponse{}, err
	}
	if a.Status != http.StatusOK && a.Status != http.StatusCreated && a.Status != http.StatusNoContent {
		return patientResponse{fault: faultOfStatus(a.Status), code: a.Code()}, nil
	}
	return patientResponse{body: a.Body, version: a.Version(), age: a.Age(), location: a.Header.Get("Location")}, nil
}

// cacheControl returns the Cache-Control value for MaxAge, in whole seconds.
func (t Target) cacheControl() string { return "max-age=" + strconv.Itoa(int(t.MaxAge.Seconds())) }
