package deidentify

import (
	"context"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// Service declares pseudonyms. Permissions depend on the domain, which the body names.
func Service() service.OldService {
	return service.OldService{
		Name: "deidentify", Prefix: "/de-id/v1", Words: words, Types: []string{contentType}, Access: table,
		Errors: []service.ErrorMapping{
			service.Corrupt("deidentify.ErrCorruptKeys", ErrCorruptKeys),
			service.Fault("deidentify.ErrBadDomain", ErrBadDomain),
			service.Fault("deidentify.ErrUnknownDomain", ErrUnknownDomain),
			service.Fault("deidentify.ErrTooManyKeys", ErrTooManyKeys),
		},
	}
}

// Serve returns the service's operations. The domains that are named are made at first use, all others by an operator.
// optedOut reports of each number whether the person had opted out of research and planning before a time.
func Serve(e *service.Env, named []string, optedOut OptedOut) vertebrav1.DeidentifyServer {
	return &server{env: e, domains: domains{env: e, named: named}, optedOut: optedOut}
}

// OptedOut says of each number whether its person had opted out of research and planning before a time.
type OptedOut func(ctx context.Context, env *service.Env, before time.Time, numbers []fhir.Number) ([]bool, error)

type server struct {
	vertebrav1.UnsafeDeidentifyServer
	env      *service.Env
	domains  domains
	optedOut OptedOut
}

// parse reads a request and finds its domain. That there is such a domain is asked before what the caller may do in it, as
// the contract has the one 400 and the other 403.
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
	return s.env.Server.Serve(ctx, pseudonymise, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		q, domain, err := s.parse(ctx, OpPseudonymise, r.GetBody().GetData(), c)
		if err != nil {
			return fhir.Answer{}, err
		}
		numbers, err := q.Numbers()
		if err != nil {
			return fhir.Answer{}, err
		}
		for _, number := range numbers { // a call for a person's pseudonym is one about the person
			c.Audit().AddPatient(record.Subject(number))
		}
		if q.IsRelease() && numbers != nil {
			gone, err := s.optedOut(ctx, s.env, s.env.Now(), numbers)
			if err != nil {
				return fhir.Answer{}, err
			}
			q = q.Without(gone)
		}
		return Pseudonymise(domain, q)
	})
}

// Reidentify implements vertebrav1.DeidentifyServer. The caller is written down before anything is answered.
func (s *server) Reidentify(ctx context.Context, r *vertebrav1.ReidentifyRequest) (*httpbody.HttpBody, error) {
	reidentify := service.Operation{Name: "Reidentify", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, reidentify, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		q, domain, err := s.parse(ctx, OpReidentify, r.GetBody().GetData(), c)
		if err != nil {
			return fhir.Answer{}, err
		}
		answer, err := Reidentify(domain, q)
		if err != nil {
			return fhir.Answer{}, err
		}
		for _, number := range domain.People(q) {
			c.Audit().AddPatient(record.Subject(number))
		}
		request := c.Request().ID(r.GetBody().GetData())
		return c.OldDecide(ctx, AuditSubject(q.Domain), request,
			func(record.Reader) (fhir.Decision, error) {
				m, err := Audit(q, c.Caller(), request, s.env.Now())
				return fhir.Decision{Mutation: m, Answer: answer}, err
			},
			func(record.Reader, record.Outcome) (fhir.Answer, error) { return answer, nil })
	})
}
