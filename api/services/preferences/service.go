package preferences

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// New returns the national data opt-out service.
func New(env *service.Env) service.Module {
	s := &server{env: env}
	return service.Module{
		Name:    "preferences",
		Records: recordTypes(),
		API: service.API{
			Prefix:       prefix,
			ContentTypes: []string{"application/fhir+json", "application/json+fhir"}, // the second is for older clients
			Proto: service.Bind[vertebrav1.PreferencesServer](s,
				vertebrav1.RegisterPreferencesServer, vertebrav1.RegisterPreferencesHandlerServer),
		},
		Access: service.Access{Policy: policy, Allow: Allow},
		Errors: service.ErrorFormat{Codes: errorCodes},
		Hooks: service.Hooks{
			Inbox: service.Inbox{
				Mailbox: UpholdMailbox, Workflows: []string{UpholdWorkflow}, NeedsReferences: true, Receive: s.checkOptOuts,
			},
			Steps: []service.StepHandler{updateStep.Handler(shareUpdate)},
		},
	}
}

type server struct {
	vertebrav1.UnsafePreferencesServer
	env *service.Env
}

// FindConsent implements vertebrav1.PreferencesServer. Among the Consents under the patient's NHS numbers, it prefers
// an opt-out, and then the one under the requested number.
func (s *server) FindConsent(ctx context.Context, r *vertebrav1.FindConsentRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "FindConsent"}, func(ctx context.Context, c service.Call) (found fhir.Response, err error) {
		search, err := ParseSearch(service.Parameters(r))
		if err != nil {
			return fhir.Response{}, err
		}
		bundleID, err := service.NewUUID(s.env.Random)
		if err != nil {
			return fhir.Response{}, err
		}
		if search.person == "" {
			return read(ctx, c, search.Subject(), func(r record.Reader) (fhir.Response, error) { return Find(r, search, bundleID) })
		}
		if err := checkOwn(ctx, c, search.person); err != nil {
			return fhir.Response{}, err
		}
		best := -1
		err = people.ViewFunc(c.View).Search(ctx, search.person, func(r record.Reader, of people.Holder) error {
			c.Redact(consentRule, of)
			rank, err := search.Under(of.Number).rank(r)
			if err == nil && rank > best {
				best = rank
				found, err = Find(r, search.Under(of.Number), bundleID)
			}
			return err
		})
		return found, err
	})
}

// ReadConsent implements vertebrav1.PreferencesServer.
func (s *server) ReadConsent(ctx context.Context, r *vertebrav1.ReadConsentRequest) (*httpbody.HttpBody, error) {
	return s.readID(ctx, "ReadConsent", r.GetId(), Read)
}

// ReadConsentHistory implements vertebrav1.PreferencesServer.
func (s *server) ReadConsentHistory(ctx context.Context, r *vertebrav1.ReadConsentRequest) (*httpbody.HttpBody, error) {
	query := url.Values{paging.AfterParameter: {r.GetAfter()}}
	return s.readID(ctx, "ReadConsentHistory", r.GetId(), func(r record.Reader, id ID) (fhir.Response, error) {
		bundleID, err := service.NewUUID(s.env.Random)
		if err != nil {
			return fhir.Response{}, err
		}
		list := paging.List{Name: []string{"ReadConsentHistory", string(id)},
			Invalid: fhir.GenericError(400, "invalid", "_after must come from a next link")}
		page, err := s.env.Pager.Parse(ctx, list, query, maxVersions)
		if err != nil {
			return fhir.Response{}, err
		}
		before, _ := strconv.ParseUint(page.Position, 10, 64) // 0 on the first page
		return History(r, id, bundleID, before, func(before uint64) ([]fhir.Link, error) {
			return page.NextLink(ctx, location(id)+"/_history", paging.Cursor{Position: strconv.FormatUint(before, 10)})
		})
	})
}

// ReadConsentVersion implements vertebrav1.PreferencesServer.
func (s *server) ReadConsentVersion(ctx context.Context, r *vertebrav1.ReadConsentVersionRequest) (*httpbody.HttpBody, error) {
	return s.readID(ctx, "ReadConsentVersion", r.GetId(), func(v record.Reader, id ID) (fhir.Response, error) { return ReadVersion(v, id, r.GetVersion()) })
}

// readID handles a read by ID.
func (s *server) readID(ctx context.Context, name, path string, rule func(record.Reader, ID) (fhir.Response, error)) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: name}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		id, err := ParseID(path)
		if err != nil {
			return fhir.Response{}, err
		}
		return read(ctx, c, id.Subject(), func(r record.Reader) (fhir.Response, error) { return rule(r, id) })
	})
}

func read(ctx context.Context, c service.Call, subject record.Subject, rule func(record.Reader) (fhir.Response, error)) (fhir.Response, error) {
	return c.Read(ctx, subject, func(r record.Reader) (fhir.Response, error) {
		if err := checkOwnID(ctx, c, r, subject); err != nil {
			return fhir.Response{}, err
		}
		resp, err := rule(r)
		if err == nil {
			err = redact(ctx, c, r, subject, false)
		}
		return resp, err
	})
}

// redact applies the patient's redaction to the response, because a Consent can contain free text.
// wrote is set if the response repeats the request.
func redact(ctx context.Context, c service.Call, r record.Reader, subject record.Subject, wrote bool) error {
	person := fhir.Number(subject)
	if strings.HasPrefix(string(subject), idPrefix) { // a preference's id
		alias, _, err := r.Get(record.Key{Subject: subject, Table: record.PreferenceIDs})
		person = fhir.Number(alias.Body)
		if err != nil {
			return err
		}
	}
	if person == "" {
		return nil
	}
	holder, err := people.ViewFunc(c.View).WithView(r, person).Survivor(ctx, person)
	if wrote {
		holder.Restrictions = holder.Restrictions.ForParty()
	}
	c.Redact(consentRule, holder)
	return err
}

// CreateConsent implements vertebrav1.PreferencesServer.
func (s *server) CreateConsent(ctx context.Context, r *vertebrav1.CreateConsentRequest) (*httpbody.HttpBody, error) {
	create := service.Operation{Name: "CreateConsent", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, create, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		creation, err := ParseCreate(r.GetBody().GetData())
		if err != nil {
			return fhir.Response{}, err
		}
		id, err := NewID(s.env.Random, creation.Subject())
		if err != nil {
			return fhir.Response{}, err
		}
		if err := s.admit(ctx, c, creation.person); err != nil {
			return fhir.Response{}, err
		}
		request := c.Request().ID(r.GetBody().GetData())
		return ordering.Run(ctx, s.env, c, request, func(ch *ordering.Change) (fhir.Response, error) {
			elsewhere := false
			if creation.Shares() { // an opt-out depends on no other number
				if elsewhere, err = hasOptedOut(ctx, ch, creation.person); err != nil {
					return fhir.Response{}, err
				}
			}
			return ch.Write(ctx, creation.person, func(tx *txn.Tx) (fhir.Response, error) {
				return Create(tx, creation, elsewhere, id, request, s.env.Now())
			}, Replay)
		})
	})
}

// UpdateConsent implements vertebrav1.PreferencesServer.
func (s *server) UpdateConsent(ctx context.Context, r *vertebrav1.UpdateConsentRequest) (*httpbody.HttpBody, error) {
	replace := service.Operation{Name: "UpdateConsent", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, replace, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		update, err := ParseUpdate(r.GetId(), c.Request().Header("If-Match"), r.GetBody().GetData())
		if err != nil {
			return fhir.Response{}, err
		}
		if err := s.admit(ctx, c, update.person); err != nil {
			return fhir.Response{}, err
		}
		request := c.Request().ID(r.GetBody().GetData())
		return ordering.Run(ctx, s.env, c, request, func(ch *ordering.Change) (fhir.Response, error) {
			return s.update(ctx, c, ch, update, request)
		})
	})
}

// admit checks that the caller may change a patient's Consent, and redacts the response.
func (s *server) admit(ctx context.Context, c service.Call, n fhir.Number) error {
	if err := checkOwn(ctx, c, n); err != nil {
		return err
	}
	if err := service.RejectInvalidated(ctx, s.env.Store, n, issues.InvalidatedResource()); err != nil {
		return err
	}
	person := record.Subject(n)
	return s.env.Store.View(ctx, person, func(r record.Reader) error { return redact(ctx, c, r, person, true) })
}
