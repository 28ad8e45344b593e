package operations

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/service"
	"vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/index"
	"vertebra/storage/record"
)

// Config configures the electronic prescription service.
type Config struct {
	// Signatures determines how the signatures of orders are checked.
	Signatures message.Signatures
	// Index has the former names of patients.
	Index matching.Index
	// Version is the software version in the CapabilityStatement.
	Version string
	// HasPrescribers reports whether an application is registered for prescribing.
	HasPrescribers func(context.Context) (bool, error)
}

// New returns the electronic prescription service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{env: env, signatures: c.Signatures, index: c.Index, version: c.Version, hasPrescribers: c.HasPrescribers}
	s.signatures.OnUnknown = s.reportUnknown
	return service.Module{
		Name:    "prescriptions",
		Records: s.recordTypes(),
		API: service.API{
			Prefix: prefix, Paths: paths(), Capability: capabilities(),
			Proto: service.Bind[vertebrav1.PrescriptionsServer](s,
				vertebrav1.RegisterPrescriptionsServer, vertebrav1.RegisterPrescriptionsHandlerServer),
		},
		Access: service.Access{Policy: message.Policy()},
		// The handlers convert these errors to responses, so one that reaches the server is a bug.
		Errors: service.ErrorFormat{Unrouted: unrouted, Meta: message.OutcomeMeta, Mappings: []service.ErrorMapping{
			{Name: "prescriptions.Refusal", Is: service.Is[prescriptions.Refusal], Fault: true},
			{Name: "prescriptions.HeldError", Is: service.Is[*prescriptions.HeldError], Fault: true},
			service.Fault("prescriptions.ErrIDFormat", prescriptions.ErrIDFormat),
			service.Fault("prescriptions.ErrIDCheck", prescriptions.ErrIDCheck),
		}},
		Storage: service.Storage{
			Queries: map[string]index.QueryMaker{
				prescriptions.QueryReady: prescriptions.MakeReady, prescriptions.QueryPrescribed: prescriptions.MakePrescribed,
			},
			Checks: map[record.Table]func(record.Record) []string{record.Prescriptions: prescriptions.AuditRecord},
			Backfills: []service.Backfill{
				ProductLotBackfill(PacksBackfill),
				ProductLotBackfill("numeric-lots"),
				timersBackfill(),
				visibleBackfill(),
			},
		},
		Hooks: service.Hooks{
			Timers: map[record.Table]service.Timer{
				record.Prescriptions:        prescriptions.Due,
				record.PrescriptionReleases: prescriptions.Due,
				record.PrescriptionUpdates:  prescriptions.Due,
			},
			Notify: notify, Advise: s.adviseOnAuthorities,
		},
	}
}

type server struct {
	vertebrav1.UnsafePrescriptionsServer
	env        *service.Env
	signatures message.Signatures
	index      matching.Index
	version    string
	// wanted is set once a prescriber has been turned away because the node lacks CAs or CRLs.
	wanted atomic.Bool
	// unknown holds the cards of the orders that were rejected because the node lacks their CA or their CRL.
	unknown unknownCards
	// hasPrescribers is Config.HasPrescribers.
	hasPrescribers func(context.Context) (bool, error)
}

// ProcessMessage implements vertebrav1.PrescriptionsServer.
func (s *server) ProcessMessage(ctx context.Context, r *vertebrav1.ProcessMessageRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "ProcessMessage", Writes: true}, r.GetBody(), func(ctx context.Context, p *call) (fhir.Response, error) {
		b, unreadable := message.ReadBundle(p.body)
		if err := message.Permit(b.Event.Use(), p.Caller()); err != nil {
			return fhir.Response{}, err
		}
		if unreadable != nil {
			return fhir.Response{}, unreadable
		}
		switch b.Event {
		case message.OrderEvent:
			if err := s.checkReady(); err != nil {
				return fhir.Response{}, err
			}
			var result prescriptions.Result
			national := service.NewNationalCheck(s.env, p.Call)
			order, err := message.ParseOrder(b, s.signatures, s.env.Now())
			if err == nil {
				err = national.Apply(ctx, b.NationalFaults(), message.RejectNational)
			}
			if err == nil {
				p.logSenderMismatch(ctx, order.By)
				err = s.checkNomination(ctx, order.Nominated)
			}
			var arrived arrival
			if err == nil {
				arrived, err = s.checkArrival(ctx, b)
				order.Rejection, order.Ownership = arrived.rejection, arrived.ownership
				order.Application = p.Caller().Application
			}
			if err == nil {
				result, err = p.orderRules(order.Person).Order(ctx, &order, p.request())
			}
			response, err := p.done(result, err)
			response = validate.Warn(response, arrived.warning)
			return national.Finish(withWarning(response, b, cmp.Or(result.At, s.env.Now())), err)
		case message.UpdateEvent:
			return p.cancel(ctx, b)
		case message.DispenseEvent:
			var result prescriptions.Result
			notification, err := message.ParseDispense(b)
			if err == nil {
				p.logSenderMismatch(ctx, notification.By)
				result, err = p.rules().Notify(ctx, &notification, p.request())
			}
			return p.done(result, err)
		}
		return fhir.Response{}, b.UnknownEvent()
	})
}

// checkNomination rejects an order for a closed pharmacy, which would never release it. The patient, not the directory,
// chooses its replacement.
func (s *server) checkNomination(ctx context.Context, pharmacy string) error {
	if pharmacy == "" {
		return nil
	}
	o, _, err := directory.Lookup(ctx, s.env.Store.Within(directory.MaxAge), pharmacy)
	if err == nil && o.Inactive(s.env.Now()) {
		return message.PharmacyClosed()
	}
	return err
}

// PrepareOrder implements vertebrav1.PrescriptionsServer.
func (s *server) PrepareOrder(ctx context.Context, r *vertebrav1.PrepareOrderRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "PrepareOrder"}, r.GetBody(), func(ctx context.Context, p *call) (fhir.Response, error) {
		if err := message.Permit(message.Preparing, p.Caller()); err != nil {
			return fhir.Response{}, err
		}
		if err := s.checkReady(); err != nil {
			return fhir.Response{}, err
		}
		b, err := message.ReadBundle(p.body)
		if err != nil {
			return fhir.Response{}, err
		}
		digest, err := message.Prepare(b, s.env.Now())
		if err != nil {
			return fhir.Response{}, err
		}
		arrived, err := s.checkArrival(ctx, b)
		if err = cmp.Or(err, arrived.rejection); err != nil {
			return fhir.Response{}, err
		}
		response, err := p.checked(ctx, b, b.NationalFaults(), digest)
		return validate.Warn(response, arrived.warning), err
	})
}

// VerifySignature implements vertebrav1.PrescriptionsServer.
func (s *server) VerifySignature(ctx context.Context, r *vertebrav1.VerifySignatureRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "VerifySignature"}, r.GetBody(), func(ctx context.Context, p *call) (fhir.Response, error) {
		if err := message.Permit(message.Tracking, p.Caller()); err != nil {
			return fhir.Response{}, err
		}
		originals := func(id prescriptions.ID) (message.Original, error) { return p.originals(ctx, id) }
		return respond(p.server.signatures.Verification(p.body, originals))
	})
}

// ValidateMessage implements vertebrav1.PrescriptionsServer.
func (s *server) ValidateMessage(ctx context.Context, r *vertebrav1.ValidateMessageRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "ValidateMessage"}, r.GetBody(), func(ctx context.Context, p *call) (fhir.Response, error) {
		if err := message.Validate(p.body, s.env.Now()); err != nil {
			return p.reject(err)
		}
		b, _ := message.ReadBundle(p.body) // only an order can have a warning
		// The patient is not compared, because this operation needs no right to prescribe.
		if !s.env.Sandbox && b.Warning(s.env.Now()) != "" {
			return fhir.Response{}, message.ValidityEnded()
		}
		faults := b.NationalFaults()
		return p.checked(ctx, b, faults, message.ValidationOutcome(faults, s.env.Now()))
	})
}

// checked responds with a body to a valid message that is not stored, unless its national faults reject it.
func (p *call) checked(ctx context.Context, b *message.Bundle, faults validate.Faults, body []byte) (fhir.Response, error) {
	national := service.NewNationalCheck(p.server.env, p.Call)
	response, err := respond(body, national.Apply(ctx, faults, message.RejectNational))
	return national.Finish(withWarning(response, b, p.server.env.Now()), err)
}

// DescribePrescriptions implements vertebrav1.PrescriptionsServer.
func (s *server) DescribePrescriptions(ctx context.Context, _ *vertebrav1.DescribePrescriptionsRequest) (*httpbody.HttpBody, error) {
	anybody := func(access.Headers, func() (access.Caller, error)) (access.Caller, error) {
		return access.Caller{}, nil
	}
	describe := service.Operation{Name: "DescribePrescriptions", Admit: admittingBy(anybody)}
	return s.serve(ctx, describe, nil, func(_ context.Context, p *call) (fhir.Response, error) {
		return respond(s.metadata(), nil)
	})
}

// SendTask implements vertebrav1.PrescriptionsServer.
func (s *server) SendTask(ctx context.Context, r *vertebrav1.SendTaskRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "SendTask", Writes: true}, r.GetBody(), func(ctx context.Context, p *call) (fhir.Response, error) {
		if fhir.StringField(p.body, "resourceType") == "Bundle" { // status updates are also sent here
			return p.report(ctx)
		}
		if err := message.Permit(message.Dispensing, p.Caller()); err != nil {
			return fhir.Response{}, err
		}
		var result prescriptions.Result
		back, withdrawal, err := message.ParseTask(p.body)
		switch {
		case err != nil:
		case back != nil:
			p.logSenderMismatch(ctx, back.By)
			back.Sender = p.Caller().Organisation
			result, err = p.rules().Return(ctx, back, p.request())
		default:
			p.logSenderMismatch(ctx, withdrawal.By)
			withdrawal.Sender = p.Caller().Organisation
			result, err = p.rules().Withdraw(ctx, withdrawal, p.request())
		}
		return p.done(result, err)
	})
}

// SendClaim implements vertebrav1.PrescriptionsServer.
func (s *server) SendClaim(ctx context.Context, r *vertebrav1.SendClaimRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "SendClaim", Writes: true}, r.GetBody(), func(ctx context.Context, p *call) (fhir.Response, error) {
		if err := message.Permit(message.Dispensing, p.Caller()); err != nil {
			return fhir.Response{}, err
		}
		var result prescriptions.Result
		claim, err := message.ParseClaim(p.body)
		if err == nil {
			p.logSenderMismatch(ctx, claim.By)
			result, err = p.rules().Claim(ctx, &claim, p.request())
		}
		return p.done(result, err)
	})
}

// call holds the state of one request.
type call struct {
	service.Call
	server     *server
	operation  string
	body       []byte
	store      service.Store
	redactions redactions
}

// serve handles a request. Unless the operation has its own admission check, it uses message.Admit.
func (s *server) serve(ctx context.Context, o service.Operation, body *httpbody.HttpBody, resp func(context.Context, *call) (fhir.Response, error)) (*httpbody.HttpBody, error) {
	o.Body = body
	if o.Admit == nil {
		// Over gRPC the content type is a field of the body.
		o.Admit = func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
			contentType := body.GetContentType()
			if contentType == "" {
				contentType = header.Get("Content-Type")
			}
			return message.Admit(message.Headers{
				RequestID: header.Get(headerRequestID), CorrelationID: header.Get(headerCorrelationID),
				SessionRole: header.Get("Nhsd-Session-Urid"), ContentType: contentType, HasBody: body != nil,
			}, identify)
		}
	}
	return s.env.Server.Serve(ctx, o, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		return resp(ctx, &call{Call: c, server: s, operation: o.Name, body: body.GetData(), store: c.Store()})
	})
}

const (
	headerRequestID     = "X-Request-Id"
	headerCorrelationID = "X-Correlation-Id"
)

// admittingBy returns an admission check that validates the request IDs, and identifies the caller with by.
func admittingBy(by func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error)) service.Admission {
	return func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
		ids := message.Headers{RequestID: header.Get(headerRequestID), CorrelationID: header.Get(headerCorrelationID)}
		return message.Admit(ids, func() (access.Caller, error) { return by(header, identify) })
	}
}

// rules returns the prescription rules, bound to the request's store.
func (p *call) rules() prescriptions.Service {
	return prescriptions.Service{Shards: shards{p.store, p.server.env.Cluster, p.server.env}, SurvivingNumber: p.survivingNumber}
}

// orderRules is like rules, for an order under the given NHS number. When the rules follow that number's merges, it does
// the check of [service.RejectInvalidated] with the same reads.
func (p *call) orderRules(number record.Subject) prescriptions.Service {
	rules := p.rules()
	rules.SurvivingNumber = func(ctx context.Context, person record.Subject) (record.Subject, error) {
		holder, err := p.survivor(ctx, person)
		if err != nil {
			return person, err
		}
		if holder.Invalidated && person == number {
			return person, message.NumberInvalidated()
		}
		return record.Subject(holder.Number), nil
	}
	return rules
}

// request returns the ID by which a retry is recognised.
func (p *call) request() record.RequestID { return p.Request().ID(p.body) }

// done returns the response of an operation without a result: an OperationOutcome with the time of the change.
func (p *call) done(result prescriptions.Result, err error) (fhir.Response, error) {
	if err != nil {
		return p.reject(err)
	}
	at := result.At
	if at.IsZero() { // nothing changed
		at = p.server.env.Now()
	}
	return respond(message.SuccessOutcome(at), nil)
}

// reject converts a rejection to its response, and returns other errors unchanged.
func (p *call) reject(err error) (fhir.Response, error) {
	var held *prescriptions.HeldError
	if errors.As(err, &held) {
		return message.HeldResponse(held.Holder, p.server.env.Now()), nil
	}
	if issue, ok := message.IssueFor(err); ok {
		return fhir.Response{}, issue
	}
	return fhir.Response{}, err
}

// withWarning adds the warning, if any, about a message that arrived at the given time to a successful response.
func withWarning(response fhir.Response, b *message.Bundle, arrived time.Time) fhir.Response {
	if response.Status != 200 {
		return response
	}
	return validate.Warn(response, b.Warning(arrived))
}

// respond returns a 200 response with the service's content type, unless err is set.
func respond(body []byte, err error) (fhir.Response, error) {
	if err != nil {
		return fhir.Response{}, err
	}
	return fhir.Response{Status: 200, Body: body, ContentType: message.ContentType}, nil
}
