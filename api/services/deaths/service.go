package deaths

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cluster/background"
	"vertebra/index"
	"vertebra/storage/record"
)

// Config configures the service.
type Config struct {
	People People
}

// New returns the service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{env: env, people: c.People, matcher: matching.Matcher{Store: env.Store, Index: c.People.Index}}
	s.events = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "vertebra_deaths_registrations_total",
		Help: "Registrars' events, by the status that the registration had afterwards; ignored for those that changed nothing.",
	}, []string{"outcome"})
	for _, outcome := range [...]string{matched, unresolved, cancelled, dismissed, ignored} {
		s.events.WithLabelValues(outcome)
	}
	return service.Module{
		Name:    "deaths",
		Records: s.recordTypes(),
		API: service.API{
			Prefix: "/civil-registration/v1", ContentTypes: []string{service.PlainJSON}, Encode: service.ErrorList, RateLimit: 100,
			Proto: service.Bind[vertebrav1.DeathsServer](s, vertebrav1.RegisterDeathsServer, vertebrav1.RegisterDeathsHandlerServer),
		},
		Access: service.Access{Policy: table, Allow: allow},
		Errors: service.ErrorFormat{Codes: errorCodes, Mappings: []service.ErrorMapping{
			service.Contended("deaths.ErrContended", service.Equals(ErrContended), issues.ServiceUnavailable()),
		}},
		Storage: service.Storage{Queries: map[string]index.QueryMaker{queryName: makeQuery, tallyName: makeTally}},
		Hooks: service.Hooks{
			Tasks: s.tasks(), Admin: s.adminCalls(), Metrics: s.metrics(),
			TaskWork: map[record.Table]background.Kind{record.DeathRegistrations: background.Rematch},
		},
	}
}

// registrarScope is the scope of a registrar's token.
const registrarScope = "deaths:register"

// table is the access policy. Users also need the back office role.
var table = access.Policy{
	{Operation: "RegisterDeath", Application: access.Open, Privileged: access.Open, Scopes: []string{registrarScope}},
	{Operation: "ListDeaths", Worker: access.Open, APIs: apis},
	{Operation: "ReadDeath", Worker: access.Open, APIs: apis},
	{Operation: "ResolveDeath", Worker: access.Open, APIs: apis},
	{Operation: "ReadDeathFigures", Worker: access.Open, APIs: apis},
}

var (
	apis       = []string{"civil-registration"}
	errorCodes = fhir.SpineCodes
)

func allow(operation string, caller access.Caller) error {
	switch admitted := table.Rule(operation).Allows(caller); {
	case operation == "RegisterDeath" && !admitted:
		return errorCodes.Forbidden("Only an application with the scope " + registrarScope + " may register deaths")
	case operation != "RegisterDeath" && !(admitted && slices.Contains(caller.Roles, access.BackOfficeRole)):
		return errorCodes.Forbidden("Only a user with the role " + access.BackOfficeRole + " may use the work list")
	}
	return nil
}

func noRegistration() error { return errorCodes.NotFound("There is no registration with this number") }

func conflict(why string) error {
	return errorCodes.Coded(409, "conflict", "CONFLICT", "Conflict", why)
}

// ignored is the metric label for a duplicate or outdated event.
const ignored = "ignored"

type server struct {
	vertebrav1.UnsafeDeathsServer
	env     *service.Env
	people  People
	matcher matching.Matcher
	events  *prometheus.CounterVec
	// waiting is the length of the work list when it was last counted, and counting is set while a scrape counts it.
	waiting  atomic.Int64
	counting atomic.Bool
}

// metrics returns the service's metrics. Only one scrape at a time counts the work list. A concurrent scrape, or one
// whose count fails, reports the previous value.
func (s *server) metrics() []prometheus.Collector {
	waiting := prometheus.GaugeOpts{Name: "vertebra_deaths_unresolved", Help: "Registrations in the work list, in the whole cluster."}
	return []prometheus.Collector{s.events, prometheus.NewGaugeFunc(waiting, func() float64 {
		if s.counting.Swap(true) {
			return float64(s.waiting.Load())
		}
		defer s.counting.Store(false)
		ctx, cancel := context.WithTimeout(context.Background(), 250*time.Millisecond)
		defer cancel()
		if n, err := (selection{status: unresolved}).count(ctx, s.env, 10*time.Second); err == nil {
			s.waiting.Store(int64(n))
		}
		return float64(s.waiting.Load())
	})}
}

// RegisterDeath implements vertebrav1.DeathsServer.
func (s *server) RegisterDeath(ctx context.Context, r *vertebrav1.RegisterDeathRequest) (*httpbody.HttpBody, error) {
	register := service.Operation{Name: "RegisterDeath", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, register, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		now := s.env.Now().UTC()
		e, err := parseEvent(r.GetBody().GetData(), now)
		if err != nil {
			return fhir.Response{}, err
		}
		p := procedure{s, c.Store(), registrationKey(e.number)}
		status, applied := 200, false
		g, first, err := p.change(ctx, c.Request().ID(r.GetBody().GetData()), func(g registration) (*registration, error) {
			if status, applied = 200, !g.hasApplied(e); !applied {
				return nil, nil
			}
			if g.version == 0 {
				status = 201
			}
			return p.apply(ctx, g, e, now)
		})
		if err != nil {
			return fhir.Response{}, err
		}
		outcome := ignored
		if applied {
			outcome = g.Status
		}
		s.events.WithLabelValues(outcome).Inc()
		return g.receipt(cmp.Or(first, status), applied || first != 0)
	})
}

// receipt returns the response to an event or a resolution. It never identifies the patient.
func (g registration) receipt(status int, applied bool) (fhir.Response, error) {
	return service.JSONResponse(status, struct {
		Registration string `json:"registration"`
		Status       string `json:"status"`
		Reason       string `json:"reason,omitempty"`
		Applied      bool   `json:"applied"`
	}{g.Number, g.Status, g.Reason, applied})
}
