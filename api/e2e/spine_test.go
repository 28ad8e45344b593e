package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/api/services/demographics"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// spine is a complete on-disk node with several shards, timers and services. It implements the cluster, token store and
// audit log interfaces so that tests can intercept them.
type spine struct {
	adapter.Node
	t       testing.TB
	edge    *api.Edge
	handler http.Handler
	metrics *prometheus.Registry
	// beforeQuality makes writes omit the records of data quality, as the first release did.
	beforeQuality atomic.Bool
	// backfilling simulates an unfinished backfill.
	backfilling atomic.Bool

	mu       sync.Mutex
	callers  map[string]access.Caller
	accesses []audit.Entry
	events   []record.Event
	// If set, around wraps each transaction of the edge.
	around aroundFunc
}

// aroundFunc wraps a transaction, which decide runs.
type aroundFunc func(subject record.Subject, decide func(context.Context) error) error

// begin empties the node.
func (s *spine) begin(t *testing.T) {
	s.t = t
	s.intercept(nil)
	if err := s.Wipe(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accesses, s.events = nil, nil
}

func (s *spine) intercept(around aroundFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.around = around
}

// aroundKey is the context key of a function that takes the place of spine.around for one request.
type aroundKey struct{}

// interceptRequests is like intercept, but leaves the transactions of background work alone, whose timing varies.
func (s *spine) interceptRequests(around aroundFunc) (stop func()) {
	plain := s.handler
	s.handler = http.HandlerFunc(func(resp http.ResponseWriter, req *http.Request) {
		plain.ServeHTTP(resp, req.WithContext(context.WithValue(req.Context(), aroundKey{}, around)))
	})
	return func() { s.handler = plain }
}

func (s *spine) Backfilled(ctx context.Context, name string) (bool, error) {
	done, err := s.Node.Backfilled(ctx, name)
	return done && !s.backfilling.Load(), err
}

// beforeUpdateKey is the context key of a func() error that runs before each transaction of a request, and can fail it.
type beforeUpdateKey struct{}

func (s *spine) Update(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (decided backend.Commit, err error) {
	if before, ok := ctx.Value(beforeUpdateKey{}).(func() error); ok {
		if err := before(); err != nil {
			return decided, err
		}
	}
	attempt := func(ctx context.Context) (m record.Mutation, err error) {
		decided, err = s.Node.Update(ctx, subject, request, func(r record.Reader) (_ record.Mutation, err error) {
			m, err = rule(r)
			if s.beforeQuality.Load() {
				apitest.Without(record.Quality, record.QualityQueues)(&m)
			}
			return m, err
		})
		s.mu.Lock()
		defer s.mu.Unlock()
		if err == nil && len(s.events) < 10_000 {
			s.events = append(s.events, m.Events...)
		}
		return m, err
	}
	s.mu.Lock()
	around := s.around
	s.mu.Unlock()
	if own, ok := ctx.Value(aroundKey{}).(aroundFunc); ok {
		around = own
	}
	if around != nil { // the test decides how often the transaction runs
		err = around(subject, func(ctx context.Context) error {
			_, err := attempt(ctx)
			return err
		})
		return decided, err
	}
	m, err := attempt(ctx)
	if err != nil {
		return decided, err
	}
	// A node repeats such a transaction if it loses its leader, so the second run must be harmless.
	if _, isTest := s.t.(*testing.T); isTest && m.Repeatable {
		_, err = attempt(ctx)
	}
	return decided, err
}

// countEvents counts the events of a type about a person.
func (s *spine) countEvents(kind, number string) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.events {
		if e.Type == kind && string(e.Subject) == number {
			n++
		}
	}
	return n
}

type spineLog struct{ *spine }

func (spineLog) Ready() error { return nil }

func (l spineLog) Append(entries ...audit.Entry) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		e.Subjects = slices.Clone(e.Subjects)
		if len(l.accesses) < 200 {
			l.accesses = append(l.accesses, e)
		}
	}
	return nil
}

func (s *spine) PutToken(context.Context, string, access.Caller) error { return nil }

func (s *spine) Token(_ context.Context, id string) (access.Caller, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	caller, known := s.callers[id]
	return caller, known, nil
}

// await waits for a condition.
func (s *spine) await(what string, holds func() bool) {
	s.t.Helper()
	testenv.Eventually(s.t, what, holds)
}

// pass advances the clock and runs the due timers.
func (s *spine) pass(d time.Duration) {
	s.t.Helper()
	if err := s.AdvanceClock(s.t.Context(), d); err != nil {
		s.t.Fatal(err)
	}
}

// tick lets a millisecond pass on a standalone node, whose requests would otherwise all have the same simulated time.
// The background work that can proceed ends first.
func (s *spine) tick() {
	if s.Config().Network == nil && clustertest.SimulatedHost(s.t) != nil {
		clustertest.Pause(s.t, time.Millisecond)
	}
}

// ask makes a request as a persona of the sandbox, or as a mailbox. Headers are name and value in turn.
func (s *spine) ask(as, method, path, body string, headers ...string) *httptest.ResponseRecorder {
	s.tick()
	usual := []string{"X-Request-ID", uuid.NewString(), "Content-Type", "application/json"}
	if caller, known := access.PersonaCaller(as); known {
		token := fmt.Sprintf("t%x", as)
		s.mu.Lock()
		s.callers[access.TokenID(token)] = caller
		s.mu.Unlock()
		usual = append(usual, "Authorization", "Bearer "+token)
	} else if as != "" {
		usual = append(usual, "Authorization", mailboxes.Sign(mailboxes.Mailbox{ID: as, Password: "password", SharedKey: "key"}, uuid.NewString(), "1", s.Now()))
		usual = append(usual, "Accept", "application/vnd.mesh.v2+json")
	}
	return sendTo(s.handler, method, path, strings.NewReader(body), append(usual, headers...)...)
}

// expect checks a response's status, and pairs of a JSON path and its expected value.
func (s *spine) expect(w *httptest.ResponseRecorder, status int, values ...string) gjson.Result {
	s.t.Helper()
	resp := gjson.Parse(w.Body.String())
	if w.Code != status {
		s.t.Fatalf("status %d, want %d: %.1500s", w.Code, status, w.Body)
	}
	for i := 0; i < len(values); i += 2 {
		if got := resp.Get(values[i]).String(); got != values[i+1] {
			s.t.Errorf("%s is %q, want %q: %.1500s", values[i], got, values[i+1], w.Body)
		}
	}
	return resp
}

// load loads people as vertebra load does, one after the other.
func (s *spine) load(lines ...string) {
	s.t.Helper()
	update := func(at record.Subject, fn txn.Func) error {
		_, err := s.Update(s.t.Context(), at, record.RequestID{}, s.edge.Rule(at, fn))
		return err
	}
	for _, line := range lines {
		s.tick()
		seed, err := demographics.ParseSeedAt([]byte(line), s.Now())
		if err == nil {
			err = seed.Store(update)
		}
		if err != nil {
			s.t.Errorf("%#v: %s", err, line)
		}
	}
}

// measured returns the sum of a counter or a gauge.
func (s *spine) measured(name string) (sum float64) {
	families, err := s.metrics.Gather()
	if err != nil {
		s.t.Fatal(err)
	}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if family.GetName() == name {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return sum
}

// nth returns the nth test NHS number.
func nth(n int) string {
	for last := 0; ; last++ {
		if number, ok := fhir.NumberFor(fmt.Sprintf("9997%04d%d", n, last)); ok {
			return string(number)
		}
	}
}

// details holds a patient's demographics. Given names are separated by spaces.
type details struct{ number, family, given, gender, birth, postcode string }

// line returns the patient's load line. The fields in members go into the Patient, and those in beside into the
// enclosing object.
func (d details) line(security, members, beside string) string {
	return fmt.Sprintf(`{"resource":{"resourceType":"Patient","id":%q,"meta":{"security":[{"system":"http://terminology.hl7.org/CodeSystem/v3-Confidentiality","code":%q}]},`+
		`"name":[{"id":"n1","use":"usual","family":%q,"given":["%s"]}],"gender":%q,"birthDate":%q,"address":[{"id":"a1","use":"home","line":["7 Mill Row","Halifax"],"postalCode":%q}]%s},"pds":{%s}}`,
		d.number, security, d.family, strings.ReplaceAll(d.given, " ", `","`), d.gender, d.birth, d.postcode, members, beside)
}

func (d details) plain() string { return d.line("U", "", "") }

// but returns the details with a change.
func (d details) but(change func(*details)) details {
	change(&d)
	return d
}

var (
	winifred = details{nth(1), "Arkwright", "Winifred May", "female", "1938-04-09", "HX1 5ER"}
	george   = details{nth(2), "Pickles", "George", "male", "1941-01-20", "BD8 7QX"}
	georgeII = details{nth(3), "Pickles", "George", "male", "1941-01-20", "BD9 4RT"}
	harold   = details{nth(4), "Ormerod", "Harold", "male", "1944-03-15", "OL14 5QG"}
)

// env returns the environment of an unnamed service on the node.
func (s *spine) env() (env *service.Env) {
	s.edge.Mount(func(e *service.Env) service.Module { env = e; return service.Module{} })
	return env
}

// backfills returns the services' backfills with the given names.
func backfills(names ...string) []cluster.Backfill {
	all := api.NewNode().Configure(cluster.Config{}).Backfills
	return slices.DeleteFunc(all, func(b cluster.Backfill) bool { return !slices.Contains(names, b.Name) })
}
