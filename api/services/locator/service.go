package locator

import (
	"cmp"
	"context"
	"slices"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// Config configures the service.
type Config struct {
	// Records lists the record types of the other services.
	Records service.Catalogue
	// Histories lists the types of line that can be loaded although the locator cannot read them.
	Histories []History
}

// History describes a type of line in a generated history.
type History struct {
	// Type is the line's resourceType.
	Type string
	// If set, Scope is required in addition to access.LoadScope.
	Scope string
	// If set, Counterpart is the operation whose rate limit applies.
	Counterpart service.Counterpart
	Load        func(env *service.Env, line []byte) (service.LoadSpec, error)
}

// New returns the service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{env: env, histories: c.Histories}
	for _, t := range c.Records {
		for _, kind := range t.Kinds {
			s.kinds = append(s.kinds, Kind{RecordKind: kind, Service: t.Service})
		}
	}
	slices.SortFunc(s.kinds, func(a, b Kind) int { return cmp.Compare(a.Kind, b.Kind) }) // the order of responses
	for i := range s.kinds {
		if s.kinds[i].Kind == vertebrav1.Kind_KIND_PATIENT {
			s.patients = &s.kinds[i]
		}
	}
	return service.Module{
		Name:   "locator",
		API:    service.API{Proto: service.Bind[vertebrav1.LocatorServer](s, vertebrav1.RegisterLocatorServer, nil)},
		Access: service.Access{Policy: table},
	}
}

// table is the access policy. Reads and patches follow the policies of their counterparts in the owning services, and
// loading requires its own scope.
var table = access.Policy{
	batched("Get"), batched("GetMany"), batched("Write"), batched("Stream"), batched("PatchPerson"),
	{Operation: "Leaders", Worker: access.Open, Application: access.Open, Privileged: access.Open},
	{Operation: "PutPerson", Worker: access.Open, Application: access.Open, Privileged: access.Open, Scopes: []string{access.LoadScope}},
	{Operation: "PreviewPerson", Worker: access.Open, Application: access.Open, Privileged: access.Open, Scopes: []string{access.LoadScope}},
}

func batched(operation string) access.Rule {
	return access.Rule{Operation: operation, Worker: access.Conditional, Application: access.Conditional, Privileged: access.Conditional, Patient: access.Conditional, CheckedByService: true}
}

type server struct {
	vertebrav1.UnsafeLocatorServer
	env       *service.Env
	kinds     []Kind
	histories []History
	// patients is the kind of Patient records.
	patients *Kind
}

// Get implements vertebrav1.LocatorServer.
func (s *server) Get(ctx context.Context, r *vertebrav1.GetRequest) (*vertebrav1.GetResponse, error) {
	task := func(access.Caller) service.BatchTask { return s.get(r.GetSelection()) }
	held, err := s.env.Batches.One(ctx, "Get", false, r.GetFreshness(), task)
	if err != nil {
		return nil, err
	}
	return &vertebrav1.GetResponse{Held: held}, nil
}

// GetMany implements vertebrav1.LocatorServer.
func (s *server) GetMany(ctx context.Context, r *vertebrav1.GetManyRequest) (*vertebrav1.GetManyResponse, error) {
	results, err := s.env.Batches.All(ctx, "GetMany", service.Batch{
		Freshness: r.GetFreshness(), Size: len(r.GetSelections()),
		Task: func(_ access.Caller, i int) service.BatchTask { return s.get(r.GetSelections()[i]) },
	})
	if err != nil {
		return nil, err
	}
	return &vertebrav1.GetManyResponse{Results: results}, nil
}

// Write implements vertebrav1.LocatorServer.
func (s *server) Write(ctx context.Context, r *vertebrav1.WriteRequest) (*vertebrav1.WriteResponse, error) {
	name, task := "unknown", func(access.Caller) service.BatchTask { return unknown }
	switch w := r.GetWrite().(type) {
	case *vertebrav1.WriteRequest_PutPerson:
		name, task = "PutPerson", func(caller access.Caller) service.BatchTask { return s.put(caller, w.PutPerson) }
	case *vertebrav1.WriteRequest_PatchPerson:
		name, task = "PatchPerson", func(access.Caller) service.BatchTask { return s.patch(w.PatchPerson) }
	}
	held, err := s.env.Batches.One(ctx, name, true, nil, task)
	if err != nil {
		return nil, err
	}
	return &vertebrav1.WriteResponse{Held: held}, nil
}

// Stream implements vertebrav1.LocatorServer.
func (s *server) Stream(stream vertebrav1.Locator_StreamServer) error {
	next := func() (service.Batch, error) {
		r, err := stream.Recv()
		return service.Batch{
			Freshness: r.GetFreshness(), Size: len(r.GetOperations()),
			Task: func(caller access.Caller, i int) service.BatchTask { return s.operation(caller, r.GetOperations()[i]) },
			Response: func(results []*vertebrav1.Result, position *vertebrav1.Position) any {
				return &vertebrav1.StreamResponse{Id: r.GetId(), Results: results, Position: position}
			},
		}, err
	}
	return s.env.Batches.Stream(stream.Context(), next, stream.SendMsg)
}

// Leaders implements vertebrav1.LocatorServer.
func (s *server) Leaders(ctx context.Context, _ *vertebrav1.LeadersRequest) (*vertebrav1.LeadersResponse, error) {
	return s.env.Batches.Leaders(ctx)
}

// unknown is the task for an empty or unknown operation.
var unknown = service.BatchTask{Name: "unknown", Err: service.ErrNoOperation}

// operation is the task for one operation of a stream.
func (s *server) operation(caller access.Caller, o *vertebrav1.Operation) service.BatchTask {
	switch o := o.GetOperation().(type) {
	case *vertebrav1.Operation_Get:
		return s.get(o.Get)
	case *vertebrav1.Operation_PutPerson:
		return s.put(caller, o.PutPerson)
	case *vertebrav1.Operation_PatchPerson:
		return s.patch(o.PatchPerson)
	case *vertebrav1.Operation_PreviewPerson:
		return s.preview(caller, o.PreviewPerson.GetPut())
	}
	return unknown
}
