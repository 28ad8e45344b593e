package safeguarding

import (
	"context"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// Service declares child protection.
func Service() service.Service {
	return service.Service{
		Name: "safeguarding", Prefix: "/cpis/FHIR/R4", Words: words, Types: []string{contentType, "application/fhir+json"},
		Access: table, Allow: Allow, Notices: NoticeWorkflow, Told: Told,
		Errors: []service.Row{service.Corrupt("safeguarding.ErrCorruptPlan", ErrCorruptPlan)},
	}
}

// Serve returns the service's operations.
func Serve(e service.Edge) vertebrav1.SafeguardingServer { return &server{edge: e} }

type server struct {
	vertebrav1.UnsafeSafeguardingServer
	edge service.Edge
}

// StorePlan implements vertebrav1.SafeguardingServer.
func (s *server) StorePlan(ctx context.Context, r *vertebrav1.StorePlanRequest) (*httpbody.HttpBody, error) {
	store := service.Operation{Name: "StorePlan", Writes: true, Body: service.Body(r.GetBody())}
	return s.edge.Serve(ctx, store, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		body := r.GetBody().GetData()
		plan, err := ParsePlan(r.GetNhsNumber(), r.GetPlanType(), body, c.Caller())
		if err != nil {
			return fhir.Answer{}, err
		}
		if err := c.Assigned(ctx, plan.NHSNumber, numberUnknown()); err != nil {
			return fhir.Answer{}, err
		}
		request := c.Request(body)
		return c.Decide(ctx, plan.Subject(), request,
			func(r record.Reader) (fhir.Decision, error) { return Store(r, plan, request) },
			func(record.Reader, record.Outcome) (fhir.Answer, error) { return ReplayStore(plan) })
	})
}

// FindPlans implements vertebrav1.SafeguardingServer. In unscheduled care to ask is to write, and is limited as writes are. A
// plan counts under whichever of the person's numbers it is held, and its authority is told of the number that it knows.
func (s *server) FindPlans(ctx context.Context, r *vertebrav1.FindPlansRequest) (*httpbody.HttpBody, error) {
	find := service.Operation{Name: "FindPlans", Writes: true}
	return s.edge.Serve(ctx, find, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		organisation, _, its := c.Caller().ActsFor(c.Header("Nhsd-End-User-Organisation-Ods"), "")
		if !its {
			return fhir.Answer{}, words.Forbidden(access.OtherOrganisation)
		}
		query, err := ParseQuery(service.Parameters(r), organisation)
		if err != nil {
			return fhir.Answer{}, err
		}
		c.ActFor(organisation) // as the authority is told, and the next callers
		numbers, err := people.Shards(c.Look).Numbers(ctx, query.person)
		if err != nil {
			return fhir.Answer{}, err
		}
		// The query is part of what a retry is known by: a path alone is everybody's.
		request, now := c.Request(query.Bytes()), s.edge.Now()
		answers := make([]fhir.Answer, len(numbers))
		for i, n := range numbers {
			query, request := query.Under(n), request
			if i > 0 {
				request = service.RequestFor(request, record.Subject(n))
			}
			if query.Unscheduled() {
				answers[i], err = c.Decide(ctx, query.Subject(), request,
					func(r record.Reader) (fhir.Decision, error) { return Ask(r, query, request, now) },
					func(r record.Reader, _ record.Outcome) (fhir.Answer, error) { return Again(r, query, now) })
			} else {
				answers[i], err = c.Read(ctx, query.Subject(), func(r record.Reader) (fhir.Answer, error) { return Look(r, query, now) })
			}
			if err != nil {
				return fhir.Answer{}, err
			}
		}
		return Together(answers)
	})
}
