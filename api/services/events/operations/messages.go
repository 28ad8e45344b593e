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
	"vertebra/api/framework/access"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// messagesPrefix is where the service of messages answers; publishPath is where they are published, behind it.
const (
	messagesPrefix = "/nems/STU3"
	publishPath    = "/Events/1/$process-message"
)

// followAge is how long after a change of what operators set, such as whose a system is, a node may go by the old.
const followAge = time.Second

// contentTypeXML is what answers in XML are in.
const contentTypeXML = events.FormXML + "; charset=utf-8"

// Messages declares the service of messages.
func Messages() service.OldService {
	return service.OldService{
		Name: "events", Prefix: messagesPrefix, Words: fhir.SpineWordsSTU3, Untyped: true,
		Types:    []string{events.FormXML, "application/xml+fhir", events.FormJSON, "application/json+fhir"},
		Access:   events.Rules(),
		Unrouted: withoutID(fhir.SpineWordsSTU3), Seed: seedSystems,
		Timers: map[record.Table]service.OldTimer{record.EventParts: events.DuePart, record.EventStages: events.DueTestSignal},
		Form:   inFormAskedFor, Capability: capability.Details{Formats: []string{"json", "xml"}},
		Large: map[string]int{publishPath: events.MaxMessageBytes},
		Errors: []service.ErrorMapping{
			service.Corrupt("events.ErrCorrupt", events.ErrCorrupt),
			service.Corrupt("events.ErrCorruptMessage", events.ErrCorruptMessage),
			service.Corrupt("fact.ErrCorrupt", fact.ErrCorrupt),
			{Name: "events.ErrBadHook", Is: service.Equals(events.ErrBadHook), Issue: func(error) *fhir.Issue {
				return issues.WithStatus(400, "value", "There is no such webhook, or cannot be")
			}},
		},
	}
}

// withoutID refuses a path that ends where an id should be.
func withoutID(words fhir.Words) func(string, string, []string, func() (access.Caller, error)) error {
	return func(_, path string, _ []string, _ func() (access.Caller, error)) error {
		if strings.HasSuffix(path, "/") {
			return words.NotFound("The requested resource is not available")
		}
		return nil
	}
}

// inFormAskedFor puts an answer into the form that the client names, or else that of what it sent.
func inFormAskedFor(sent service.RequestInfo, json []byte) (body []byte, contentType string) {
	if formAskedFor(sent) != events.FormXML {
		return json, ""
	}
	if body, form := events.InForm(events.FormXML, json); form == events.FormXML {
		return body, contentTypeXML
	}
	return json, ""
}

func formAskedFor(sent service.RequestInfo) string {
	if query, err := url.ParseQuery(sent.Query); err == nil {
		switch named := query.Get("_format"); {
		case strings.Contains(named, "xml"):
			return events.FormXML
		case strings.Contains(named, "json"):
			return events.FormJSON
		}
	}
	form, best := "", 0.0
	for _, part := range strings.Split(strings.Join(sent.Header("Accept"), ","), ",") {
		weight := 1.0
		if _, q, ok := strings.Cut(part, "q="); ok {
			weight, _ = strconv.ParseFloat(strings.TrimSpace(q), 64) // a bad one weighs nothing
		}
		if named := events.FormNamed(part); named != "" && weight > best {
			form, best = named, weight
		}
	}
	if form != "" {
		return form
	}
	contentType := strings.Join(sent.Header("Content-Type"), "")
	if sent.Body != nil {
		return cmp.Or(events.FormNamed(cmp.Or(sent.Body.GetContentType(), contentType)), events.FormOf(sent.Body.GetData()))
	}
	return cmp.Or(events.FormNamed(contentType), events.FormJSON)
}

// Owner returns the ODS code of a mailbox's owner, as the shards show it; "" of a mailbox that there is not.
type Owner func(ctx context.Context, in people.ViewFunc, mailbox string) (ods string, err error)

// ServeMessages returns the operations of the event message service. Every published message is passed to the keepers.
// optionalServiceType reports whether every node can deliver to a subscription that has no serviceType.
func ServeMessages(e *service.Env, owner Owner, keepers func() []service.PublishHook, optionalServiceType func() bool) vertebrav1.EventMessagesServer {
	return &messagesServer{env: e, owner: owner, keepers: keepers, optionalServiceType: optionalServiceType}
}

type messagesServer struct {
	vertebrav1.UnsafeEventMessagesServer
	env     *service.Env
	owner   Owner
	keepers func() []service.PublishHook

	optionalServiceType func() bool
}

// serve has a call answered whose headers fit the interaction.
func (s *messagesServer) serve(ctx context.Context, o service.Operation, i events.Interaction, answer func(context.Context, service.Call) (fhir.Answer, error)) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, o, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		err := events.CheckHeaders(i, c.Request().Header, c.Caller(), func(asid string) (ods string, err error) {
			err = s.env.Store.Within(followAge)(ctx, events.SystemKey(asid).Subject, func(r record.Reader) error {
				ods, err = events.Organisation(r, asid)
				return err
			})
			return ods, err
		})
		if err != nil {
			return fhir.Answer{}, err
		}
		return answer(ctx, c)
	})
}

// CreateSubscription implements vertebrav1.EventMessagesServer. A subscription about a person is kept in the person's shard.
func (s *messagesServer) CreateSubscription(ctx context.Context, r *vertebrav1.CreateSubscriptionRequest) (*httpbody.HttpBody, error) {
	body := r.GetBody()
	create := service.Operation{Name: "CreateSubscription", Writes: true, Body: body}
	return s.serve(ctx, create, events.CreateInteraction, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		q, err := events.ParseRequest(body.GetData(), c.Caller())
		if err != nil {
			return fhir.Answer{}, err
		}
		if err := q.Criteria.RequireServiceType(); err != nil && !s.optionalServiceType() {
			return fhir.Answer{}, err
		}
		if err := s.checkOwner(ctx, q); err != nil {
			return fhir.Answer{}, err
		}
		if q.Criteria.NeedsAreas() {
			if err := s.env.Store.View(ctx, events.AreasSubject, q.WarnIfAreaUnknown); err != nil {
				return fhir.Answer{}, err
			}
		}
		var stages events.Stages
		err = s.env.Store.Within(followAge)(ctx, events.Register, func(r record.Reader) error {
			stages, err = events.ReadStages(r)
			return err
		})
		if err != nil {
			return fhir.Answer{}, err
		}
		id, err := q.Draw(s.env.Random)
		if err != nil {
			return fhir.Answer{}, err
		}
		now, request := s.env.Now(), c.Request().ID(body.GetData())
		return c.OldDecide(ctx, q.Place(), request,
			func(r record.Reader) (fhir.Decision, error) {
				return events.Subscribe(r, q, id, messagesPrefix, request, stages, now)
			},
			func(_ record.Reader, o record.Outcome) (fhir.Answer, error) {
				return events.ReplaySubscribe(o, messagesPrefix), nil
			})
	})
}

// checkOwner looks at whose the mailbox of a subscription is. Where this node's knowledge speaks against the request it is asked
// again where it is certain, since the mailbox may be new.
func (s *messagesServer) checkOwner(ctx context.Context, q events.Request) (refusal error) {
	for _, age := range [...]time.Duration{followAge, 0} {
		ods, err := s.owner(ctx, s.env.Store.Within(age), q.Mailbox())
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
	return s.serve(ctx, read, events.ReadInteraction, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		return c.Read(ctx, events.Place(r.GetId()), func(v record.Reader) (fhir.Answer, error) {
			return events.ReadSubscription(v, r.GetId(), c.Caller(), s.env.Now())
		})
	})
}

// DeleteSubscription implements vertebrav1.EventMessagesServer.
func (s *messagesServer) DeleteSubscription(ctx context.Context, r *vertebrav1.SubscriptionRequest) (*httpbody.HttpBody, error) {
	remove := service.Operation{Name: "DeleteSubscription", Writes: true}
	return s.serve(ctx, remove, events.DeleteInteraction, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		request := c.Request().ResourceID(r.GetId(), nil)
		return c.OldDecide(ctx, events.Place(r.GetId()), request,
			func(v record.Reader) (fhir.Decision, error) {
				return events.Unsubscribe(v, r.GetId(), c.Caller(), request)
			},
			func(record.Reader, record.Outcome) (fhir.Answer, error) { return fhir.Answer{Status: 200}, nil })
	})
}

// PublishMessage implements vertebrav1.EventMessagesServer. It keeps the parts of a large message, then makes the event that
// names them. What a call that ends in between leaves behind is swept with the parts of its age.
func (s *messagesServer) PublishMessage(ctx context.Context, r *vertebrav1.PublishMessageRequest) (*httpbody.HttpBody, error) {
	body := r.GetBody()
	publish := service.Operation{Name: "PublishMessage", Writes: true, Body: body}
	return s.serve(ctx, publish, events.PublishInteraction, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		p, err := events.ParseMessage(body.GetData(), c.Caller())
		if err != nil {
			return fhir.Answer{}, err
		}
		if err := p.CheckInteraction(c.Request().Header("InteractionID")); err != nil {
			return fhir.Answer{}, err
		}
		if err := p.CheckContent(); err != nil {
			return fhir.Answer{}, err
		}
		id, err := service.NewUUID(s.env.Random)
		if err != nil {
			return fhir.Answer{}, err
		}
		subject, request := record.Subject(p.Person), c.Request().ID(body.GetData())
		for _, keeper := range s.keepers() {
			if err := keeper(ctx, c, service.Published{Event: p.Event, Person: p.Person, Withdraws: p.Withdraws, Bundle: p.Bundle, Request: request}); err != nil {
				return fhir.Answer{}, err
			}
		}
		for _, piece := range p.Pieces(id, s.env.Now()) {
			if err := s.env.Store.OldChange(ctx, subject, func(record.Reader) (record.Mutation, error) { return piece, nil }); err != nil {
				return fhir.Answer{}, err
			}
		}
		return c.OldDecide(ctx, subject, request,
			func(record.Reader) (fhir.Decision, error) { return events.Publish(p, id, request), nil },
			func(record.Reader, record.Outcome) (fhir.Answer, error) { return fhir.Answer{Status: 202}, nil })
	})
}
