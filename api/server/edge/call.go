package edge

import (
	"context"
	"errors"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/storage/record"
)

var _ service.Call = (*call)(nil)

// Caller implements service.Call.
func (c *call) Caller() access.Caller { return c.caller }

// ActFor implements service.Request.
func (c *call) ActFor(organisation string) { c.caller.Organisation = organisation }

// OnBehalfOf implements service.Request.
func (c *call) OnBehalfOf(organisation string) { c.behalf = organisation }

// Header implements service.Request.
func (c *call) Header(name string) string { return c.root().header(name) }

// ID implements service.Request.
func (c *call) ID(body []byte) record.RequestID { return c.requestID("", body) }

// ResourceID implements service.Request.
func (c *call) ResourceID(thing string, body []byte) record.RequestID {
	return c.requestID(thing, body)
}

// View implements service.Call. It never uses a batch's shared view, which an enclosing read may hold.
func (c *call) View(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
	c.addSubject(subject)
	view, err := c.edge.cluster.View(ctx, subject, c.freshness)
	if err != nil {
		return err
	}
	defer view.Close()
	c.observe(view.Position(), view.Age())
	return look(view)
}

// PartID implements service.Request.
func (c *call) PartID(part int, body []byte) record.RequestID {
	return service.NewRequestID(c.caller.Application, c.method, c.path, c.header(headerRequestID)+"/"+strconv.Itoa(part),
		c.asSent(body))
}

// Path implements service.Request.
func (c *call) Path() string { return c.path }

// Search implements service.Call. The response gets the positions of the shards in which matches are read. Those of all
// that were searched would make its header grow with the cluster.
func (c *call) Search(ctx context.Context, q *index.Query) (service.SearchResult, error) {
	found, err := c.edge.cluster.Search(ctx, q, c.freshness)
	if err == nil && !found.TooMany {
		c.observe(base.Position{}, found.Age)
	}
	open := found.View
	found.View = func(ctx context.Context, subject record.Subject) (backend.View, error) {
		view, err := open(ctx, subject)
		if err != nil {
			return nil, err
		}
		c.observe(view.Position(), 0)
		return view, nil
	}
	found.TooMany = found.TooMany || errors.Is(err, base.ErrTooBroad)
	return searchResult(found), err
}

// Read implements service.Call.
func (c *call) Read(ctx context.Context, subject record.Subject, rule func(record.Reader) (fhir.Response, error)) (fhir.Response, error) {
	return c.ReadPatient(ctx, fhir.Number(subject), func(r record.Reader, _ access.Caller, _ fhir.Number) (fhir.Response, error) { return rule(r) })
}

// ReadPatient implements service.Call.
func (c *call) ReadPatient(ctx context.Context, n fhir.Number, rule func(record.Reader, access.Caller, fhir.Number) (fhir.Response, error)) (fhir.Response, error) {
	for range people.MaxHops {
		view, done, err := c.edge.open(ctx, c, record.Subject(n))
		if err != nil {
			return fhir.Response{}, err
		}
		resp, err := rule(view, c.caller, n)
		done()
		by, superseded := supersededBy(err)
		if !superseded {
			return resp, err
		}
		n = by
	}
	return fhir.Response{}, people.ErrCircle
}

// Write implements service.Call.
func (c *call) Write(ctx context.Context, subject record.Subject, request record.RequestID, fn service.WriteFunc,
	replay service.ReplayFunc) (fhir.Response, error) {
	for range people.MaxHops {
		var response fhir.Response
		c.addSubject(subject)
		decided, err := c.edge.cluster.Update(ctx, subject, request, c.edge.Rule(subject, func(tx *txn.Tx) (err error) {
			response, err = fn(tx)
			return err
		}))
		if by, superseded := supersededBy(err); superseded {
			subject = record.Subject(by)
			continue
		}
		if err != nil {
			return fhir.Response{}, err
		}
		c.observe(decided.Position, 0)
		if decided.Replay == nil {
			return response, nil
		}
		return c.edge.replay(ctx, decided, replay)
	}
	return fhir.Response{}, people.ErrCircle
}

// Store implements service.Call.
func (c *call) Store() service.Store { return &store{edge: c.edge, call: c} }

// Request implements service.Call.
func (c *call) Request() service.Request { return c }

// Audit implements service.Call and service.HTTPCall.
func (x *Exchange) Audit() service.AuditEntry { return x }

// AddPatient implements service.AuditEntry.
func (x *Exchange) AddPatient(subject record.Subject) { x.addConcerned(subject) }

// AddNamedPatients implements service.AuditEntry.
func (x *Exchange) AddNamedPatients() {
	for _, person := range x.named() {
		x.addSubject(person)
	}
}

// SetReason implements service.AuditEntry.
func (x *Exchange) SetReason(reason string) { x.reason = reason }
