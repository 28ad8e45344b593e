package pointers

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/ignored"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// NewProducer returns the producer API, which also declares the storage and error mappings of both APIs.
func NewProducer(env *service.Env) service.Module {
	s := &producer{server: server{env}, firstInventory: sync.OnceValue(time.Now)}
	m := module(producerPrefix, "Record locator, producer", service.Bind[vertebrav1.PointerProducerServer](s,
		vertebrav1.RegisterPointerProducerServer, vertebrav1.RegisterPointerProducerHandlerServer))
	m.Errors.Mappings = []service.ErrorMapping{
		beingIndexedMapping(),
		service.IssueMapping[*RequestError]("pointers.RequestError"),
		service.Fault("pointers.ErrNoID", ErrNoID),
		service.Fault("pointers.ErrBadPermission", ErrBadPermission),
	}
	m.API.Capability.ConditionalCreate = []string{"DocumentReference"}
	m.Storage.Queries = map[string]index.QueryMaker{documentQuery: makeDocumentQuery, inventoryQuery: makeInventoryQuery}
	m.Storage.Backfills = []service.Backfill{labelBackfill(), newInventoryBackfill()}
	m.Hooks = service.Hooks{
		Seed: seedPermissions, Admin: s.adminCalls(), Steps: []service.StepHandler{supersedeStep.Handler(removeReplaced)},
	}
	return m
}

type producer struct {
	vertebrav1.UnsafePointerProducerServer
	server
	// hasInventory is set once the inventory is known to be complete. firstInventory returns the time at which a request
	// first waited for that.
	hasInventory   atomic.Bool
	firstInventory func() time.Time
}

// CreatePointer implements vertebrav1.PointerProducerServer.
func (s *producer) CreatePointer(ctx context.Context, r *vertebrav1.CreatePointerRequest) (*httpbody.HttpBody, error) {
	return s.place(ctx, "CreatePointer", ParseCreate, r.GetBody())
}

// UpsertPointer implements vertebrav1.PointerProducerServer.
func (s *producer) UpsertPointer(ctx context.Context, r *vertebrav1.UpsertPointerRequest) (*httpbody.HttpBody, error) {
	return s.place(ctx, "UpsertPointer", ParseUpsert, r.GetBody())
}

// place handles both kinds of create request.
func (s *producer) place(ctx context.Context, name string, parse func([]byte, Requester) (Draft, error), body *httpbody.HttpBody) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: name, Writes: true, Body: body}, func(ctx context.Context, c service.Call, q Requester) (fhir.Response, error) {
		if err := checkJSONBody(c, body); err != nil {
			return fhir.Response{}, err
		}
		draft, err := parse(body.GetData(), q)
		if err != nil {
			return fhir.Response{}, err
		}
		if draft, err = draft.checkNumbers(ctx, s.env.Store); err != nil {
			return fhir.Response{}, err
		}
		var cond *condition
		if query := c.Request().Header(headerCondition); query != "" && draft.ID == "" {
			cond = new(condition)
			if *cond, err = parseCondition(query, q); err != nil {
				return fhir.Response{}, err
			}
		}
		request := c.Request().ID(body.GetData())
		var resp fhir.Response
		if cond != nil || len(draft.relations) > 0 {
			resp, err = s.createInOrder(ctx, c, draft, q, request, cond)
		} else {
			resp, err = s.create(prefetch.With(ctx, draft.hint()), c, draft, q, request, nil)
		}
		if err != nil || resp.Status == 200 { // the condition matched, so nothing was stored
			return resp, err
		}
		return ignored.Warn(resp, draft.IgnoredFields(q.KeepDates)), nil
	})
}

// create stores a draft as a new pointer. precondition may be nil.
func (s *producer) create(ctx context.Context, c service.Call, d Draft, q Requester, request record.RequestID,
	precondition txn.Func) (fhir.Response, error) {
	p, err := NewPlacement(d, q, request, s.env.Random, s.env.Now())
	if err != nil {
		return fhir.Response{}, err
	}
	p.precondition = precondition
	p.Join(s.env.Cluster.SameShard)
	return runProcedure(ctx, c, p)
}

// UpdatePointer implements vertebrav1.PointerProducerServer.
func (s *producer) UpdatePointer(ctx context.Context, r *vertebrav1.UpdatePointerRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "UpdatePointer", Writes: true, Body: r.GetBody()}, func(ctx context.Context, c service.Call, q Requester) (fhir.Response, error) {
		body := r.GetBody().GetData()
		if err := checkJSONBody(c, r.GetBody()); err != nil {
			return fhir.Response{}, err
		}
		draft, err := ParseUpdate(r.GetId(), body, q)
		if err != nil {
			return fhir.Response{}, err
		}
		return draft.underOwner(ctx, c, func(d Draft) (fhir.Response, record.Subject, error) {
			ctx := prefetch.With(ctx, hintFor(d.ID))
			holder, err := s.env.Store.Within(0).Survivor(ctx, fhir.Number(d.Person))
			if err != nil && !errors.Is(err, people.ErrCircle) { // an update needs no surviving number
				return fhir.Response{}, "", err
			}
			update := NewUpdate(d, c.Request().ID(body), s.env.Now())
			update.hidden = holder.Restrictions.For(c.Caller())
			resp, err := runProcedure(ctx, c, update)
			return ignored.Warn(resp, d.IgnoredFields(!update.ignoresDate)), update.person, err
		})
	})
}

// DeletePointer implements vertebrav1.PointerProducerServer.
func (s *producer) DeletePointer(ctx context.Context, r *vertebrav1.DeletePointerRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "DeletePointer", Writes: true}, func(ctx context.Context, c service.Call, q Requester) (fhir.Response, error) {
		id, err := ProducerPath(r.GetId(), "deleted", q)
		if err != nil {
			return fhir.Response{}, err
		}
		return runProcedure(prefetch.With(ctx, deletionHint(id)), c, NewDeletion(id, c.Request().ResourceID(r.GetId(), nil)))
	})
}

// ReadOwnPointer implements vertebrav1.PointerProducerServer.
func (s *producer) ReadOwnPointer(ctx context.Context, r *vertebrav1.ReadPointerRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "ReadOwnPointer"}, func(ctx context.Context, c service.Call, q Requester) (fhir.Response, error) {
		id, err := ProducerPath(r.GetId(), "read", q)
		if err != nil {
			return fhir.Response{}, err
		}
		return s.read(ctx, c, id, func(r record.Reader, person record.Subject) (fhir.Response, error) { return ReadOwn(r, person, id) })
	})
}

// SearchOwnPointers implements vertebrav1.PointerProducerServer.
func (s *producer) SearchOwnPointers(ctx context.Context, r *vertebrav1.SearchOwnPointersRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "SearchOwnPointers"}, func(ctx context.Context, c service.Call, q Requester) (fhir.Response, error) {
		search, err := ParseSearch(Producer, service.Parameters(r), q)
		return s.find(ctx, c, search, err)
	})
}

// SearchOwnPointersByBody implements vertebrav1.PointerProducerServer.
func (s *producer) SearchOwnPointersByBody(ctx context.Context, r *vertebrav1.SearchByBodyRequest) (*httpbody.HttpBody, error) {
	return s.searchBody(ctx, "SearchOwnPointersByBody", Producer, r.GetBody())
}
