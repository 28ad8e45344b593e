package audit

import (
	"context"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
)

// Sources holds the records from which the access record service builds its responses.
type Sources struct {
	Archive       Archive
	Exports       service.PastExportsFunc
	Prescriptions PrescriptionParties
}

// New returns the access record service, which shows patients the accesses to their record.
func (s Sources) New(env *service.Env) service.Module {
	return service.Module{
		Name: "audit",
		API: service.API{
			Prefix: prefix, ContentTypes: []string{"application/fhir+json"},
			Proto: service.Bind[vertebrav1.AccessRecordServer](
				&server{env: env, archive: s.Archive, extracts: s.Exports, prescriptions: s.Prescriptions},
				vertebrav1.RegisterAccessRecordServer, vertebrav1.RegisterAccessRecordHandlerServer),
		},
		Access: service.Access{Policy: table, Allow: func(_ string, caller access.Caller) error {
			if table.Rule("FindAccesses").Allows(caller) && caller.IdentityVerified() {
				return nil
			}
			return errorCodes.Forbidden("Only a patient may ask who looked at their own record")
		}},
		Errors:  service.ErrorFormat{Codes: errorCodes},
		Storage: service.Storage{Queries: map[string]index.QueryMaker{QueryBlocks: DecodeBlockSearch}},
	}
}

// Archive queries the audit entries stored in the cluster.
type Archive interface {
	// Numbers returns all NHS numbers under which a patient's accesses may be recorded.
	Numbers(ctx context.Context, person record.Subject) ([]record.Subject, error)
	// Newest yields the entries that match q for each number in turn, newest blocks first, until yield returns false.
	// If it runs out of time, the results are complete only after since. Otherwise since is zero. If q.Paged is
	// set, a false from yield means that the page ends before that entry. Newest then yields only entries that are
	// about as new or newer, and since is just before that entry.
	Newest(ctx context.Context, q Query, numbers []record.Subject, yield func(*Record) bool) (since time.Time, err error)
}

type server struct {
	vertebrav1.UnsafeAccessRecordServer
	env           *service.Env
	archive       Archive
	extracts      service.PastExportsFunc
	prescriptions PrescriptionParties
}

// FindAccesses implements vertebrav1.AccessRecordServer.
func (s *server) FindAccesses(ctx context.Context, r *vertebrav1.FindAccessesRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "FindAccesses"}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		page, parameters, err := s.parsePage(ctx, service.Parameters(r), c.Caller().Patient)
		if err != nil {
			return fhir.Response{}, err
		}
		q, err := parsePatientQuery(parameters, c.Caller(), s.env.Now())
		if err != nil {
			return fhir.Response{}, err
		}
		c.Audit().AddPatient(q.Person)
		numbers, err := s.archive.Numbers(ctx, q.Person)
		if err != nil {
			return fhir.Response{}, err
		}
		view := NewPersonView(numbers)
		if view.pharmacies, err = s.pharmaciesOf(ctx, c.Store().View, q.Person); err != nil {
			return fhir.Response{}, err
		}
		if page.Asked {
			if err := s.readPage(ctx, view, q, page); err != nil {
				return fhir.Response{}, err
			}
			return view.Response()
		}
		since, err := s.archive.Newest(ctx, q, numbers, view.Add)
		if err != nil {
			return fhir.Response{}, err
		}
		extracts, looked, err := s.extracts(ctx, s.env, numbers, later(q.From, since), q.To)
		if err != nil {
			return fhir.Response{}, err
		}
		for _, e := range extracts {
			view.AddExport(e, q.Person)
		}
		if since = later(since, looked); !since.IsZero() {
			view.Continue(since, q.Person, parameters["date"])
		}
		if err := view.linkOmitted(ctx, page); err != nil {
			return fhir.Response{}, err
		}
		return view.Response()
	})
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
