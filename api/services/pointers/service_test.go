package pointers_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/services/pointers"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// service runs both APIs on records in memory. It requires each mutation to stay in one slot, so that it is valid for
// any shard boundaries.
type service struct {
	*recordtest.FakeShard
	now    time.Time
	random *rand.ChaCha8
}

func newService() *service {
	s := &service{recordtest.New(), time.Date(2024, 5, 6, 12, 0, 0, 0, time.UTC), rand.NewChaCha8([32]byte{1})}
	s.Strict = true
	return s
}

// decide runs one step.
func (s *service) decide(step pointers.Step) (*record.Outcome, error) {
	return s.Decide(step.Subject, step.Request, step.Rule)
}

// run runs a procedure to its end.
func (s *service) run(p pointers.Procedure) (fhir.Response, error) {
	for {
		step, ok := p.Next(s.now)
		if !ok {
			return p.Response()
		}
		s.now = s.now.Add(step.Wait)
		p.OnResult(s.decide(step))
	}
}

type request struct {
	audience     pointers.Audience
	method, path string
	header       map[string]string
	body         string
}

// answer is a response as the client sees it.
type answer struct {
	status   int
	location string
	body     *fhir.Value
	text     string
}

// call handles a request as the server would.
func (s *service) call(t failing, r request) answer {
	t.Helper()
	a, err := s.route(r)
	var refusal *pointers.RequestError
	if errors.As(err, &refusal) {
		a = fhir.Response{Status: refusal.Status(), Body: refusal.JSON()}
	} else if err != nil {
		t.Fatalf("%s %s: %v", r.method, r.path, err)
	}
	body, err := fhir.ParseJSON(a.Body)
	if err != nil {
		t.Fatalf("%s %s answered %q: %v", r.method, r.path, a.Body, err)
	}
	s.now = s.now.Add(time.Second)
	return answer{a.Status, a.Header["Location"], body, string(a.Body)}
}

func (s *service) route(r request) (fhir.Response, error) {
	header := access.Headers(func(name string) (string, bool) {
		for have, value := range r.header {
			if strings.EqualFold(have, name) {
				return value, true
			}
		}
		return "", false
	})
	q, err := pointers.ParseRequester(header)
	if err != nil {
		return fhir.Response{}, err
	}
	if q, err = pointers.Authorise(s, q); err != nil {
		return fhir.Response{}, err
	}
	path, query, _ := strings.Cut(r.path, "?")
	rest := strings.TrimPrefix(path, "/DocumentReference")
	if id, ok := strings.CutPrefix(rest, "/"); ok && !strings.HasPrefix(id, "_") {
		if id, err = url.PathUnescape(id); err != nil {
			return fhir.Response{}, err
		}
		return s.routeID(r, q, id)
	}
	return s.routeType(r, q, rest, query)
}

func (s *service) routeID(r request, q pointers.Requester, path string) (fhir.Response, error) {
	verb := map[string]string{"GET": "read", "DELETE": "deleted"}[r.method]
	switch {
	case r.method == "PUT":
		d, err := pointers.ParseUpdate(path, []byte(r.body), q)
		if err != nil {
			return fhir.Response{}, err
		}
		return s.run(pointers.NewUpdate(d, requestID(r), s.now))
	case r.audience == pointers.Consumer:
		return s.read(q, r.audience, path)
	case verb == "read":
		return s.read(q, r.audience, path)
	}
	id, err := pointers.ProducerPath(path, verb, q)
	if err != nil {
		return fhir.Response{}, err
	}
	return s.run(pointers.NewDeletion(id, requestID(r)))
}

func (s *service) read(q pointers.Requester, a pointers.Audience, path string) (fhir.Response, error) {
	id, err := pointers.ConsumerPath(path)
	if a == pointers.Producer {
		id, err = pointers.ProducerPath(path, "read", q)
	}
	if err != nil {
		return fhir.Response{}, err
	}
	person, err := pointers.Locate(s, id)
	switch {
	case err != nil:
		return fhir.Response{}, err
	case a == pointers.Producer:
		return pointers.ReadOwn(s, person, id)
	}
	return pointers.ReadAny(s, person, id, q)
}

func (s *service) routeType(r request, q pointers.Requester, rest, query string) (fhir.Response, error) {
	if r.method == "PUT" || r.method == "POST" && rest == "" {
		parse := pointers.ParseCreate
		if r.method == "PUT" {
			parse = pointers.ParseUpsert
		}
		d, err := parse([]byte(r.body), q)
		if err != nil {
			return fhir.Response{}, err
		}
		p, err := pointers.NewPlacement(d, q, requestID(r), s.random, s.now)
		if err != nil {
			return fhir.Response{}, err
		}
		return s.run(p)
	}
	values, err := url.ParseQuery(query)
	if err != nil {
		return fhir.Response{}, err
	}
	search, err := pointers.ParseSearch(r.audience, values, q)
	switch {
	case r.method == "POST":
		search, err = pointers.ParseSearchBody(r.audience, []byte(r.body), q)
	case rest == "/_count":
		search, err = pointers.ParseSearch(pointers.Count, values, q)
	}
	if err != nil {
		return fhir.Response{}, err
	}
	found, err := search.Collect(s, search.Person, pointers.SearchResults{})
	if err != nil {
		return fhir.Response{}, err
	}
	return search.Response(found, "https://sandbox.api.service.nhs.uk"), nil
}

// requestID returns a nonzero ID if X-Request-Id is a UUID.
func requestID(r request) (id record.RequestID) {
	if sent := r.header["X-Request-Id"]; len(sent) == 36 {
		copy(id[:], fmt.Sprintf("%.16s%x", sent, len(r.method)+len(r.path)+len(r.body)))
	}
	return id
}

// grant stores a permission.
func (s *service) grant(t testing.TB, application, organisation string, types ...string) {
	t.Helper()
	d, err := txn.Run(s, pointers.PermissionKey(application, organisation).Subject, func(tx *txn.Tx) error {
		return pointers.Grant(tx, pointers.Permission{Application: application, Organisation: organisation, Types: types})
	})
	if err != nil {
		t.Fatal(err)
	}
	s.MustApply(t, d)
}

// at returns the text at a dotted path of the response, or "".
func (a answer) at(path string) string {
	v := a.body
	for part := range strings.SplitSeq(path, ".") {
		if v == nil {
			return ""
		}
		if v.Kind == fhir.KindArray {
			var n int
			if _, err := fmt.Sscan(part, &n); err != nil {
				return ""
			}
			v = v.At(n)
			continue
		}
		v = v.Get(part)
	}
	if v == nil {
		return ""
	}
	if v.Kind == fhir.KindArray || v.Kind == fhir.KindObject {
		return string(v.JSON())
	}
	return v.Text
}

// failing is a *testing.T, *testing.F or *rapid.T.
type failing interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
}
