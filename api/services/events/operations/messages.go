package operations

import (
	"cmp"
	"context"
	"net/url"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/capability"
	"vertebra/api/fhir/issues"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// The path of the message service, and its path for publishing.
const (
	messagesPrefix = "/nems/STU3"
	publishPath    = "/Events/1/$process-message"
)

// settingsAge is how stale a node's copy of the operators' settings may be.
const settingsAge = time.Second

const contentTypeXML = events.FormatXML + "; charset=utf-8"

// MessagesConfig configures the event message service (NEMS).
type MessagesConfig struct {
	Owner Owner
	// PublishHooks returns the hooks that receive every published message.
	PublishHooks func() []service.PublishHook
	IsWithheld   WithheldFunc
}

// WithheldFunc reports whether a subscription's owner has lost the right to its notifications.
type WithheldFunc func(context.Context, events.Subscription) (bool, error)

// New returns the event message service.
func (c MessagesConfig) New(env *service.Env) service.Module {
	s := &messagesServer{env: env, config: c}
	return service.Module{
		Name:    "events",
		Records: events.RecordTypes(),
		API: service.API{
			Prefix: messagesPrefix, Encode: encodeResponse, ContentTypeOptional: true,
			ContentTypes: []string{events.FormatXML, "application/xml+fhir", events.FormatJSON, "application/json+fhir"},
			BodyLimits:   map[string]int{publishPath: events.MaxMessageBytes},
			Capability:   capability.Details{Formats: []string{"json", "xml"}},
			Proto: service.Bind[vertebrav1.EventMessagesServer](s,
				vertebrav1.RegisterEventMessagesServer, vertebrav1.RegisterEventMessagesHandlerServer),
		},
		Access: service.Access{Policy: events.AccessPolicy()},
		Errors: service.ErrorFormat{
			Codes: fhir.SpineCodesSTU3, Unrouted: withoutID(fhir.SpineCodesSTU3),
			Mappings: []service.ErrorMapping{
				service.Corrupt("events.ErrCorruptMessage", events.ErrCorruptMessage),
				service.Corrupt("fact.ErrCorrupt", fact.ErrCorrupt),
				{Name: "events.ErrBadHook", Is: service.Equals(events.ErrBadHook), Issue: func(error) *fhir.Issue {
					return issues.WithStatus(400, "value", "There is no such webhook, or cannot be").
						WithDetail("there is no such webhook: vertebra events webhook list shows their IDs")
				}},
			},
		},
		Hooks: service.Hooks{Seed: seedSystems, Timers: map[record.Table]service.Timer{
			record.EventParts: events.DuePart, record.EventStages: events.DueTestSignal,
		}},
	}
}

// withoutID returns an Unrouted hook that gives 404 for a path with an empty ID.
func withoutID(words fhir.ErrorCodes) func(string, string, []string, func() (access.Caller, error)) error {
	return func(_, path string, _ []string, _ func() (access.Caller, error)) error {
		if strings.HasSuffix(path, "/") {
			return words.NotFound("The requested resource is not available")
		}
		return nil
	}
}

// encodeResponse converts a response to the format in _format or Accept, or else to that of the request body.
func encodeResponse(sent service.RequestInfo, json []byte) (body []byte, contentType string) {
	if responseFormat(sent) != events.FormatXML {
		return json, ""
	}
	if body, form := events.Convert(events.FormatXML, json); form == events.FormatXML {
		return body, contentTypeXML
	}
	return json, ""
}

func responseFormat(sent service.RequestInfo) string {
	if query, err := url.ParseQuery(sent.Query); err == nil {
		switch named := query.Get("_format"); {
		case strings.Contains(named, "xml"):
			return events.FormatXML
		case strings.Contains(named, "json"):
			return events.FormatJSON
		}
	}
	form, best := "", 0.0
	for _, part := range strings.Split(strings.Join(sent.Header("Accept"), ","), ",") {
		weight := 1.0
		if _, q, ok := strings.Cut(part, "q="); ok {
			weight, _ = strconv.ParseFloat(strings.TrimSpace(q), 64) // an invalid weight is 0
		}
		if named := events.FormatOfContentType(part); named != "" && weight > best {
			form, best = named, weight
		}
	}
	if form != "" {
		return form
	}
	contentType := strings.Join(sent.Header("Content-Type"), "")
	if sent.Body != nil {
		return cmp.Or(events.FormatOfContentType(cmp.Or(sent.Body.GetContentType(), contentType)), events.DetectFormat(sent.Body.GetData()))
	}
	return cmp.Or(events.FormatOfContentType(contentType), events.FormatJSON)
}

// Owner returns the ODS code of a mailbox's owner, or "" if it is not registered.
type Owner func(ctx context.Context, in people.ViewFunc, mailbox string) (ods string, err error)

type messagesServer struct {
	vertebrav1.UnsafeEventMessagesServer
	env    *service.Env
	config MessagesConfig
}

// serve checks the interaction's headers before it calls the handler.
func (s *messagesServer) serve(ctx context.Context, o service.Operation, i events.Interaction, resp func(context.Context, service.Call) (fhir.Response, error)) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, o, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		err := events.CheckHeaders(i, c.Request().Header, c.Caller(), func(asid string) (ods string, err error) {
			err = s.env.Store.Permissions(settingsAge)(ctx, events.SystemKey(asid).Subject, func(r record.Reader) error {
				ods, err = events.Organisation(r, asid)
				return err
			})
			return ods, err
		})
		if err != nil {
			return fhir.Response{}, err
		}
		return resp(ctx, c)
	})
}

// CreateSubscription implements vertebrav1.EventMessagesServer.
func (s *messagesServer) CreateSubscription(ctx context.Context, r *vertebrav1.CreateSubscriptionRequest) (*httpbody.HttpBody, error) {
	body := r.GetBody()
	create := service.Operation{Name: "CreateSubscription", Writes: true, Body: body}
	return s.serve(ctx, create, events.CreateInteraction, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		q, err := events.ParseRequest(body.GetData(), c.Caller())
		if err != nil {
			return fhir.Response{}, err
		}
		if err := s.checkOwner(ctx, q); err != nil {
			return fhir.Response{}, err
		}
		if q.Criteria.NeedsAreas() {
			if err := s.env.Store.View(ctx, events.AreasSubject, q.WarnIfAreaUnknown); err != nil {
				return fhir.Response{}, err
			}
		}
		var stages events.Stages
		err = s.env.Store.Within(settingsAge)(ctx, events.RegistrySubject, func(r record.Reader) error {
			stages, err = events.ReadStages(r)
			return err
		})
		if err != nil {
			return fhir.Response{}, err
		}
		id, err := q.NewID(s.env.Random)
		if err != nil {
			return fhir.Response{}, err
		}
		now, request := s.env.Now(), c.Request().ID(body.GetData())
		return c.Write(ctx, q.Subject(), request,
			func(tx *txn.Tx) (fhir.Response, error) {
				return events.Subscribe(tx, q, id, messagesPrefix, request, stages, now)
			},
			func(_ record.Reader, o record.Outcome) (fhir.Response, error) {
				return events.ReplaySubscribe(o, messagesPrefix), nil
			})
	})
}

// checkOwner checks the owner of the subscription's mailbox. It confirms a failure with a linearizable read, because
// the mailbox may be new.
func (s *messagesServer) checkOwner(ctx context.Context, q events.Request) (refusal error) {
	for _, age := range [...]time.Duration{settingsAge, 0} {
		ods, err := s.config.Owner(ctx, s.env.Store.Permissions(age), q.Mailbox())
		if err != nil {
			return err
		}
		if refusal = q.CheckOwner(ods); refusal == nil {
			return nil
		}
	}
	return refusal
}

// ReadSubscription implements vertebrav1.EventMessagesServer.
func (s *messagesServer) ReadSubscription(ctx context.Context, r *vertebrav1.SubscriptionRequest) (*httpbody.HttpBody, error) {
	read := service.Operation{Name: "ReadSubscription"}
	return s.serve(ctx, read, events.ReadInteraction, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		return c.Read(ctx, events.SubjectOf(r.GetId()), func(v record.Reader) (fhir.Response, error) {
			isWithheld := func(of events.Subscription) (bool, error) { return s.config.IsWithheld(ctx, of) }
			return events.ReadSubscription(v, r.GetId(), c.Caller(), s.env.Now(), isWithheld)
		})
	})
}

// DeleteSubscription implements vertebrav1.EventMessagesServer.
func (s *messagesServer) DeleteSubscription(ctx context.Context, r *vertebrav1.SubscriptionRequest) (*httpbody.HttpBody, error) {
	remove := service.Operation{Name: "DeleteSubscription", Writes: true}
	return s.serve(ctx, remove, events.DeleteInteraction, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		request := c.Request().ResourceID(r.GetId(), nil)
		return c.Write(ctx, events.SubjectOf(r.GetId()), request,
			func(tx *txn.Tx) (fhir.Response, error) {
				return events.Unsubscribe(tx, r.GetId(), c.Caller(), request)
			},
			func(record.Reader, record.Outcome) (fhir.Response, error) { return fhir.Response{Status: 200}, nil })
	})
}

// PublishMessage implements vertebrav1.EventMessagesServer. It stores the parts of a large message before it emits the
// event. Parts that a failed request leaves behind expire like any others.
func (s *messagesServer) PublishMessage(ctx context.Context, r *vertebrav1.PublishMessageRequest) (*httpbody.HttpBody, error) {
	body := r.GetBody()
	publish := service.Operation{Name: "PublishMessage", Writes: true, Body: body}
	return s.serve(ctx, publish, events.PublishInteraction, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		p, err := events.ParseMessage(body.GetData(), c.Caller())
		if err != nil {
			return fhir.Response{}, err
		}
		if err := p.CheckInteraction(c.Request().Header("InteractionID")); err != nil {
			return fhir.Response{}, err
		}
		if err := p.CheckContent(); err != nil {
			return fhir.Response{}, err
		}
		id, err := service.NewUUID(s.env.Random)
		if err != nil {
			return fhir.Response{}, err
		}
		subject, request := record.Subject(p.Person), c.Request().ID(body.GetData())
		published := service.PublishedMessage{
			Event: p.Event, Person: p.Person, Withdraws: p.Withdraws, Updates: p.Updates, Bundle: p.Bundle, Request: request,
		}
		var warnings string
		for _, hook := range s.config.PublishHooks() {
			warning, err := hook(ctx, c, published)
			if err != nil {
				return fhir.Response{}, err
			}
			warnings = cmp.Or(warnings, warning) // only one hook keeps each kind of message
		}
		for _, piece := range p.Pieces(id, s.env.Now()) {
			put := func(tx *txn.Tx) error {
				tx.Put(piece)
				return nil
			}
			if err := s.env.Store.Update(service.Preparing(ctx), subject, txn.Repeatable(put)); err != nil {
				return fhir.Response{}, err
			}
		}
		resp, err := c.Write(ctx, subject, request,
			func(tx *txn.Tx) (fhir.Response, error) { return events.Publish(tx, p, id, request), nil },
			func(record.Reader, record.Outcome) (fhir.Response, error) { return fhir.Response{Status: 202}, nil })
		return validate.Warn(resp, warnings), err
	})
}
