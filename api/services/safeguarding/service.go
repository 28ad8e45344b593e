package safeguarding

import (
	"context"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// New returns the safeguarding service.
func New(env *service.Env) service.Module {
	return service.Module{
		Name:    "safeguarding",
		Records: recordTypes(),
		API: service.API{
			Prefix:       "/cpis/FHIR/R4",
			ContentTypes: []string{service.PlainJSON, "application/fhir+json"},
			Proto: service.Bind[vertebrav1.SafeguardingServer](&server{env: env},
				vertebrav1.RegisterSafeguardingServer, vertebrav1.RegisterSafeguardingHandlerServer),
		},
		Access: service.Access{Policy: policy, Allow: allow},
		Errors: service.ErrorFormat{Codes: codes},
		Hooks:  service.Hooks{Notify: notify, NotifyWorkflow: noticeWorkflow},
	}
}

type server struct {
	vertebrav1.UnsafeSafeguardingServer
	env *service.Env
}

// StorePlan implements vertebrav1.SafeguardingServer.
func (s *server) StorePlan(ctx context.Context, r *vertebrav1.StorePlanRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "StorePlan", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		body := r.GetBody().GetData()
		plan, err := parsePlan(r.GetNhsNumber(), r.GetPlanType(), body, c.Caller())
		if err != nil {
			return fhir.Response{}, err
		}
		if err := service.RejectInvalidated(ctx, s.env.Store, plan.NHSNumber, numberUnknown()); err != nil {
			return fhir.Response{}, err
		}
		request := c.Request().ID(body)
		return ordering.Run(ctx, s.env, c, request, func(ch *ordering.Change) (fhir.Response, error) {
			plan.Replaces = map[fhir.Number]uint64{}
			err := ch.Each(ctx, plan.NHSNumber, func(r record.Reader, of people.Holder) error {
				if of.Number == plan.NHSNumber {
					return nil
				}
				other, found, err := r.Get(plan.key(of.Number))
				if found {
					plan.Replaces[of.Number] = other.Version
				}
				return err
			})
			if err != nil {
				return fhir.Response{}, err
			}
			return ch.Write(ctx, plan.NHSNumber,
				func(tx *txn.Tx) (fhir.Response, error) { return storePlan(tx, plan, request) },
				func(record.Reader, record.Outcome) (fhir.Response, error) {
					return service.JSONResponse(200, plan.shown())
				})
		})
	})
}

// FindPlans implements vertebrav1.SafeguardingServer. It counts as a write, because it may record an access.
func (s *server) FindPlans(ctx context.Context, r *vertebrav1.FindPlansRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "FindPlans", Writes: true}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		organisation, _, allowed := c.Caller().ActsFor(c.Request().Header("Nhsd-End-User-Organisation-Ods"), "")
		if !allowed {
			return fhir.Response{}, codes.Forbidden(access.OtherOrganisation)
		}
		query, err := parseQuery(service.Parameters(r), organisation)
		if err != nil {
			return fhir.Response{}, err
		}
		c.Request().ActFor(organisation)
		var numbers []fhir.Number
		patient, err := people.Resolve(ctx, c.View, c.Caller(), query.person, func(r record.Reader, of people.Holder) error {
			numbers = append(numbers, of.Number)
			if !query.unscheduled {
				return nil
			}
			plans, err := planTable.All(r, record.Subject(of.Number))
			for _, p := range plans {
				query.stored = append(query.stored, p.key(of.Number))
			}
			return err
		})
		if err == nil && len(numbers) > 1 {
			query.replaced, err = replacedPlans(ctx, c.View, query.person)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		if patient.Restrictions.OfFormerIdentity() {
			return result{}.response()
		}
		request, now := c.Request().ID(query.fingerprint()), s.env.Now()
		responses := make([]fhir.Response, len(numbers))
		for i, n := range numbers {
			query, request := query, request
			query.person = n
			if i > 0 {
				request = service.RequestFor(request, record.Subject(n))
			}
			if query.unscheduled {
				responses[i], err = c.Write(ctx, record.Subject(n), request,
					func(tx *txn.Tx) (fhir.Response, error) { return recordAccess(tx, query, request, now) },
					func(r record.Reader, _ record.Outcome) (fhir.Response, error) { return readPlans(r, query, now) })
			} else {
				responses[i], err = c.Read(ctx, record.Subject(n),
					func(r record.Reader) (fhir.Response, error) { return readPlans(r, query, now) })
			}
			if err != nil {
				return fhir.Response{}, err
			}
		}
		return mergeResponses(responses)
	})
}
