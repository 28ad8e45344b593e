package deidentify

import (
	"context"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// Config configures the de-identification service.
type Config struct {
	// Domains are created on first use. An operator must create any other domain.
	Domains  []string
	OptedOut OptedOut
}

// New returns the de-identification service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{env: env, domains: domains{env: env, named: c.Domains}, optedOut: c.OptedOut}
	return service.Module{
		Name:    "deidentify",
		Records: recordTypes(),
		API: service.API{
			Prefix: "/de-id/v1", ContentTypes: []string{contentType},
			Proto: service.Bind[vertebrav1.DeidentifyServer](s,
				vertebrav1.RegisterDeidentifyServer, vertebrav1.RegisterDeidentifyHandlerServer),
		},
		Access: service.Access{Policy: policy},
		Errors: service.ErrorFormat{Codes: errorCodes, Mappings: []service.ErrorMapping{
			service.Fault("deidentify.ErrBadDomain", ErrBadDomain),
			service.Fault("deidentify.ErrUnknownDomain", ErrUnknownDomain),
			service.Fault("deidentify.ErrTooManyKeys", ErrTooManyKeys),
		}},
		Hooks: service.Hooks{Admin: []service.AdminCall{{Pattern: "POST /admin/v1/domains", Handle: s.addKey}}},
	}
}

// OptedOut reports for each NHS number whether the patient had opted out by the given time.
type OptedOut func(ctx context.Context, env *service.Env, before time.Time, numbers []fhir.Number) ([]bool, error)

type server struct {
	vertebrav1.UnsafeDeidentifyServer
	env      *service.Env
	domains  domains
	optedOut OptedOut
}

// parse parses a request, finds its domain and authorises the caller. An unknown domain (400) is reported before a
// missing scope (403).
func (s *server) parse(ctx context.Context, op Operation, body []byte, c service.Call) (Request, *Domain, error) {
	q, err := ParseRequest(op, body)
	if err != nil {
		return q, nil, err
	}
	domain, err := s.domains.domain(ctx, q.Domain)
	if err != nil {
		return q, nil, err
	}
	return q, domain, Allow(op, q.Domain, c.Caller())
}

// Pseudonymise implements vertebrav1.DeidentifyServer.
func (s *server) Pseudonymise(ctx context.Context, r *vertebrav1.PseudonymiseRequest) (*httpbody.HttpBody, error) {
	pseudonymise := service.Operation{Name: "Pseudonymise", Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, pseudonymise, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		q, domain, err := s.parse(ctx, OpPseudonymise, r.GetBody().GetData(), c)
		if err != nil {
			return fhir.Response{}, err
		}
		numbers, err := q.Numbers()
		if err != nil {
			return fhir.Response{}, err
		}
		if q.Purpose != "" {
			c.Audit().SetReason(q.Purpose)
		}
		var patients []fhir.Number
		var places []int
		for i, number := range numbers {
			if number != "" {
				c.Audit().AddPatient(record.Subject(number))
				patients, places = append(patients, number), append(places, i)
			}
		}
		optedOut, err := s.optOutsIn(ctx, q.Domain, patients)
		if err != nil {
			return fhir.Response{}, err
		}
		withheld := map[int]bool{}
		for i, out := range optedOut {
			withheld[places[i]] = out
		}
		return Pseudonymise(domain, q, withheld)
	})
}

// optOutsIn reports for each patient whether they have opted out. It returns nil for a domain that serves direct care, to
// which opt-outs do not apply. The request's purpose cannot decide that, because the client writes it.
func (s *server) optOutsIn(ctx context.Context, domain string, patients []fhir.Number) ([]bool, error) {
	if len(patients) == 0 {
		return nil, nil
	}
	key, forCare := directCareKey(domain), false
	err := s.env.Store.Within(keysAge)(ctx, key.Subject, func(r record.Reader) (err error) {
		_, forCare, err = r.Get(key)
		return err
	})
	if err != nil {
		return nil, err
	}
	if forCare {
		return nil, nil
	}
	return s.optedOut(ctx, s.env, s.env.Now(), patients)
}

// Reidentify implements vertebrav1.DeidentifyServer. It records the request before it responds.
func (s *server) Reidentify(ctx context.Context, r *vertebrav1.ReidentifyRequest) (*httpbody.HttpBody, error) {
	reidentify := service.Operation{Name: "Reidentify", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, reidentify, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		q, domain, err := s.parse(ctx, OpReidentify, r.GetBody().GetData(), c)
		if err != nil {
			return fhir.Response{}, err
		}
		resp, err := Reidentify(domain, q)
		if err != nil {
			return fhir.Response{}, err
		}
		for _, number := range domain.People(q) {
			c.Audit().AddPatient(record.Subject(number))
		}
		request := c.Request().ID(r.GetBody().GetData())
		return c.Write(ctx, AuditSubject(q.Domain), request,
			func(tx *txn.Tx) (fhir.Response, error) { return resp, Audit(tx, q, c.Caller(), request, s.env.Now()) },
			func(record.Reader, record.Outcome) (fhir.Response, error) { return resp, nil })
	})
}
