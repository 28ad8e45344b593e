package operations

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/mirror"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// signalsPrefix is the path of the signal service.
const signalsPrefix = "/multicast-notification-service"

// The content types of request bodies.
const (
	contentTypeFHIR       = "application/fhir+json"
	contentTypeJSON       = "application/json"
	contentTypeCloudEvent = "application/cloudevents+json"
)

// New returns the signal service (MNS). Its errors are plain JSON, except for unknown methods and paths.
func (c SignalsConfig) New(env *service.Env) service.Module {
	s := &signalsServer{env: env, config: c}
	return service.Module{
		Name: "events",
		API: service.API{Prefix: signalsPrefix, Proto: service.Bind[vertebrav1.EventSignalsServer](s,
			vertebrav1.RegisterEventSignalsServer, vertebrav1.RegisterEventSignalsHandlerServer)},
		Access: service.Access{Policy: events.AccessPolicy()},
		Storage: service.Storage{Mirrors: map[record.Table]func() mirror.Mirror{
			record.PatientLists: func() mirror.Mirror { return &events.DeletedLists{} },
		}},
		Errors: service.ErrorFormat{
			Codes: fhir.SpineCodes, Unrouted: withoutID(fhir.SpineCodes),
			Mappings: []service.ErrorMapping{{Name: "events.SignalError", Is: service.Is[*events.SignalError], Issue: issueOf}},
			Render: func(f service.Failure) (body []byte, contentType string) {
				refusal := events.NewSignalError(f.Status, f.Text)
				return refusal.JSON(), refusal.ContentType()
			},
		},
	}
}

// issueOf converts a client error to an issue with the same status.
func issueOf(err error) *fhir.Issue {
	var refusal *events.SignalError
	errors.As(err, &refusal)
	return &fhir.Issue{Status: refusal.Status, Severity: "error", Type: "processing", Detail: refusal.Detail}
}

// SignalsConfig configures the signal service.
type SignalsConfig struct {
	// CorrelationIDOptional generates a missing correlation ID instead of rejecting the request.
	CorrelationIDOptional bool
	Owner                 Owner
	IsWithheld            WithheldFunc
}

type signalsServer struct {
	vertebrav1.UnsafeEventSignalsServer
	env    *service.Env
	config SignalsConfig
}

// subscribers requires the subscriber's scope. anyCaller leaves authorisation to the operation.
func subscribers(caller access.Caller) error { return events.MaySubscribe(caller) }
func anyCaller(access.Caller) error          { return nil }

// serve checks the token, the IDs, the permission and the content type, in that order, and then calls the handler.
func (s *signalsServer) serve(ctx context.Context, o service.Operation, may func(access.Caller) error, types []string, resp func(context.Context, service.Call) (fhir.Response, error)) (*httpbody.HttpBody, error) {
	o.NoCorrelationID = true
	o.Admit = func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
		caller, err := identify()
		var refusal *access.AuthError
		if errors.As(err, &refusal) {
			return access.Caller{}, events.InvalidToken()
		}
		if err != nil {
			return access.Caller{}, err
		}
		if s.config.CorrelationIDOptional && header.Get("X-Correlation-ID") == "" {
			s.env.Server.Correlate(ctx)
		} else if !fhir.IsUUID(header.Get("X-Correlation-ID")) {
			return access.Caller{}, events.BadHeader("X-Correlation-ID")
		}
		if id := header.Get("X-Request-ID"); id != "" && !fhir.IsUUID(id) {
			return access.Caller{}, events.BadHeader("X-Request-ID")
		}
		if err := may(caller); err != nil {
			return access.Caller{}, err
		}
		if o.Body != nil && !slices.Contains(types, typeOf(o.Body, header.Get)) {
			return access.Caller{}, fhir.SpineCodes.UnsupportedType(types[0])
		}
		return caller, nil
	}
	return s.env.Server.Serve(ctx, o, resp)
}

// typeOf returns the media type of a body. A gRPC request has it in the body's message.
func typeOf(body *httpbody.HttpBody, header func(string) string) string {
	return fhir.MediaType(cmp.Or(body.GetContentType(), header("Content-Type")))
}

// write runs a deduplicated transaction.
func write(ctx context.Context, c service.Call, subject record.Subject, request record.RequestID, rule service.WriteFunc) (fhir.Response, error) {
	return c.Write(ctx, subject, request, rule, func(_ record.Reader, o record.Outcome) (fhir.Response, error) {
		return events.ReplaySignals(o), nil
	})
}

// warn adds the warnings about a subscription that has been stored. A failed look-up omits that about the mailbox.
func (s *signalsServer) warn(ctx context.Context, q events.SignalRequest, resp fhir.Response) fhir.Response {
	if mailbox := q.Mailbox(); mailbox != "" && resp.Status != 0 {
		isUnknown := func(age time.Duration) bool {
			ods, err := s.config.Owner(ctx, s.env.Store.Within(age), mailbox)
			return err == nil && ods == ""
		}
		if isUnknown(settingsAge) && isUnknown(0) { // only a miss needs a round trip, because the mailbox may be new
			resp = validate.Warn(resp, `unknown-mailbox="channel.endpoint"`)
		}
	}
	return q.Warn(resp)
}

// parse parses a request that creates or replaces a subscription.
func (s *signalsServer) parse(c service.Call, body *httpbody.HttpBody, create bool) (events.SignalRequest, error) {
	q, err := events.ParseSignalRequest(body.GetData(), create)
	if err == nil && !s.env.Sandbox {
		err = q.CheckEndpoint()
	}
	if err != nil {
		return q, err
	}
	ods, extension := c.Request().Header("Nhsd-End-User-Organisation-Ods"), c.Request().Header("Nhsd-End-User-Organisation")
	q, err = q.ForOrganisation(c.Caller(), ods, extension, s.env.Server.Strict())
	if q.Organisation() != "" {
		c.Request().OnBehalfOf(q.Organisation())
	}
	return q, err
}

// SubscribeSignals implements vertebrav1.EventSignalsServer.
func (s *signalsServer) SubscribeSignals(ctx context.Context, r *vertebrav1.SubscribeSignalsRequest) (*httpbody.HttpBody, error) {
	subscribe := service.Operation{Name: "SubscribeSignals", Writes: true, Body: r.GetBody()}
	return s.serve(ctx, subscribe, subscribers, []string{contentTypeFHIR}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		q, err := s.parse(c, r.GetBody(), true)
		if err != nil {
			return fhir.Response{}, err
		}
		id, err := events.NewOrganisationID(s.env.Random)
		if err != nil {
			return fhir.Response{}, err
		}
		now, request := s.env.Now(), c.Request().ID(r.GetBody().GetData())
		resp, err := write(ctx, c, events.RegistrySubject, request, func(tx *txn.Tx) (fhir.Response, error) {
			return events.SubscribeSignals(tx, q, id, c.Caller(), request, now)
		})
		return s.warn(ctx, q, resp), err
	})
}

// ListSignals implements vertebrav1.EventSignalsServer.
func (s *signalsServer) ListSignals(ctx context.Context, r *vertebrav1.ListSignalsRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "ListSignals"}, subscribers, nil, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		from, err := events.ParsePageToken(service.Parameters(r)["continue_from"])
		if err != nil {
			return fhir.Response{}, err
		}
		isSilent, err := s.silence(ctx, c)
		if err != nil {
			return fhir.Response{}, err
		}
		return c.Read(ctx, events.RegistrySubject, func(v record.Reader) (fhir.Response, error) {
			return events.List(v, c.Caller().Application, from, signalsPrefix, isSilent)
		})
	})
}

// silence returns a function that reports whether one of the caller's subscriptions gets no signals. The sandbox
// pretends that a queue does, as the national test suites expect.
func (s *signalsServer) silence(ctx context.Context, c service.Call) (func(events.Subscription) bool, error) {
	withheld, err := s.config.IsWithheld(ctx, events.Subscription{Service: events.Signals, Owner: c.Caller().Application})
	return func(of events.Subscription) bool { return withheld || of.IsForQueue() && !s.env.Sandbox }, err
}

// ReadSignals implements vertebrav1.EventSignalsServer.
func (s *signalsServer) ReadSignals(ctx context.Context, r *vertebrav1.SubscriptionRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "ReadSignals"}, subscribers, nil, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		isSilent, err := s.silence(ctx, c)
		if err != nil {
			return fhir.Response{}, err
		}
		return c.Read(ctx, events.RegistrySubject, func(v record.Reader) (fhir.Response, error) {
			return events.ReadSignals(v, r.GetId(), c.Caller(), isSilent)
		})
	})
}

// ReplaceSignals implements vertebrav1.EventSignalsServer.
func (s *signalsServer) ReplaceSignals(ctx context.Context, r *vertebrav1.ReplaceSignalsRequest) (*httpbody.HttpBody, error) {
	replace := service.Operation{Name: "ReplaceSignals", Writes: true, Body: r.GetBody()}
	return s.serve(ctx, replace, subscribers, []string{contentTypeFHIR}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		if err := events.CheckSignalsID(r.GetId()); err != nil {
			return fhir.Response{}, err
		}
		q, err := s.parse(c, r.GetBody(), false)
		if err != nil {
			return fhir.Response{}, err
		}
		now, request := s.env.Now(), c.Request().ResourceID(r.GetId(), r.GetBody().GetData())
		resp, err := write(ctx, c, events.RegistrySubject, request, func(tx *txn.Tx) (fhir.Response, error) {
			return events.ReplaceSignals(tx, q, r.GetId(), c.Caller(), request, now)
		})
		return s.warn(ctx, q, resp), err
	})
}

// UnsubscribeSignals implements vertebrav1.EventSignalsServer.
func (s *signalsServer) UnsubscribeSignals(ctx context.Context, r *vertebrav1.SubscriptionRequest) (*httpbody.HttpBody, error) {
	unsubscribe := service.Operation{Name: "UnsubscribeSignals", Writes: true}
	return s.serve(ctx, unsubscribe, subscribers, nil, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		request := c.Request().ResourceID(r.GetId(), nil)
		return write(ctx, c, events.RegistrySubject, request, func(tx *txn.Tx) (fhir.Response, error) {
			return events.UnsubscribeSignals(tx, r.GetId(), c.Caller(), request)
		})
	})
}

// ListEventTypes implements vertebrav1.EventSignalsServer.
func (s *signalsServer) ListEventTypes(ctx context.Context, _ *vertebrav1.ListEventTypesRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "ListEventTypes"}, anyCaller, nil, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		return c.Read(ctx, events.RegistrySubject, events.EventTypes)
	})
}

// PublishSignal implements vertebrav1.EventSignalsServer. The content type tells version 1 apart.
func (s *signalsServer) PublishSignal(ctx context.Context, r *vertebrav1.PublishSignalRequest) (*httpbody.HttpBody, error) {
	types := []string{contentTypeCloudEvent, contentTypeJSON}
	publish := service.Operation{Name: "PublishSignal", Writes: true, Body: r.GetBody()}
	return s.serve(ctx, publish, anyCaller, types, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		parse := events.ParseCloudEvent
		if typeOf(r.GetBody(), c.Request().Header) == contentTypeJSON {
			parse = events.ParseV1Signal
		}
		event, err := parse(r.GetBody().GetData())
		if err == nil {
			err = events.MayPublish(c.Caller(), event.Type)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		request := c.Request().ID(r.GetBody().GetData())
		return write(ctx, c, events.SignalSubject(event), request, func(tx *txn.Tx) (fhir.Response, error) {
			return events.PublishSignal(tx, event, request), nil
		})
	})
}
