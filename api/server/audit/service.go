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

// Service declares the access record service, which shows patients the accesses to their record.
func Service() service.OldService {
	return service.OldService{
		Name: "audit", Prefix: prefix, Words: words, Types: []string{"application/fhir+json"}, Access: table,
		Allow: func(_ string, caller access.Caller) error {
			if table.Line("FindAccesses").Admits(caller) && caller.Proved() {
				return nil
			}
			return words.Forbidden("Only a patient may ask who looked at their own record")
		},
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

// Serve returns the service's implementation.
func Serve(e *service.Env, all Archive, extracts service.Extracts) vertebrav1.AccessRecordServer {
	return &server{env: e, archive: all, extracts: extracts}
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
