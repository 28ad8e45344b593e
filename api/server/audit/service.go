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
	Archive Archive
	Exports service.Extracts
}

// New returns the access record service, which shows patients the accesses to their record.
func (s Sources) New(env *service.Env) service.Module {
	return service.Module{
		Name: "audit",
		API: service.API{
			Prefix: prefix, ContentTypes: []string{"application/fhir+json"},
			Proto: service.Bind[vertebrav1.AccessRecordServer](&server{env: env, archive: s.Archive, extracts: s.Exports},
				vertebrav1.RegisterAccessRecordServer, vertebrav1.RegisterAccessRecordHandlerServer),
		},
		Access: service.Access{Policy: table, Allow: func(_ string, caller access.Caller) error {
			if table.Line("FindAccesses").Admits(caller) && caller.Proved() {
				return nil
			}
			return words.Forbidden("Only a patient may ask who looked at their own record")
		}},
		Errors:  service.ErrorFormat{Codes: words},
		Storage: service.Storage{Queries: map[string]index.QueryMaker{QueryBlocks: MakeBlocks, QueryBlocksBefore: MakeBlocks}},
	}
}

// Archive queries the audit entries stored in the cluster.
type Archive interface {
	// Numbers returns all NHS numbers under which a patient's accesses may be recorded.
	Numbers(ctx context.Context, person record.Subject) ([]record.Subject, error)
	// Newest yields the entries that match q for each number in turn, newest blocks first, until yield returns false.
	// If it runs out of time, the results are complete only after since. Otherwise since is zero.
	Newest(ctx context.Context, q Question, numbers []record.Subject, yield func(*Record) bool) (since time.Time, err error)
}

type server struct {
	vertebrav1.UnsafeAccessRecordServer
	env      *service.Env
	archive  Archive
	extracts service.Extracts
}

// FindAccesses implements vertebrav1.AccessRecordServer.
func (s *server) FindAccesses(ctx context.Context, r *vertebrav1.FindAccessesRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "FindAccesses"}, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		parameters := service.Parameters(r)
		q, err := ParseOwn(parameters, c.Caller(), s.env.Now())
		if err != nil {
			return fhir.Answer{}, err
		}
		c.Audit().AddPatient(q.Person)
		numbers, err := s.archive.Numbers(ctx, q.Person)
		if err != nil {
			return fhir.Answer{}, err
		}
		told := NewPersonView(numbers)
		since, err := s.archive.Newest(ctx, q, numbers, told.Add)
		if err != nil {
			return fhir.Answer{}, err
		}
		extracts, looked, err := s.extracts(ctx, s.env, numbers, later(q.From, since), q.To)
		if err != nil {
			return fhir.Answer{}, err
		}
		for _, e := range extracts {
			told.AddExtract(e, q.Person)
		}
		if since = later(since, looked); !since.IsZero() {
			told.Continue(since, q.Person, parameters["date"])
		}
		return told.Answer()
	})
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
