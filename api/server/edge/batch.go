package edge

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// batches implements service.Batches.
type batches struct {
	*serviceHost
	idle atomic.Int64 // idle workers in all pools
}

func (s *batches) operation(name string, writing bool) operation {
	op := operation{s.Name, name, reads}
	if writing {
		op.effect = writes
	}
	return op
}

// parseFreshness parses a Freshness message by the rules of freshnessOf.
func parseFreshness(f *vertebrav1.Freshness) (base.Freshness, error) {
	position, err := base.ParsePosition(f.GetAtLeast().GetToken())
	if err != nil {
		return base.Freshness{}, err
	}
	asked := base.Freshness{Position: position}
	switch age := f.GetMaxAge().AsDuration(); {
	case age > 0:
		asked.Level, asked.MaxAge = base.Bounded, min(age, maxStaleness)
	case f.GetMaxAge() == nil && !position.IsZero():
		asked.Level = base.Positioned
	}
	return asked, nil
}

// task is one operation of a batch, ready to run.
type task struct {
	service.BatchTask
	call *call
	// decision is set if the task is a single transaction, which can be proposed together with others.
	decision *loadTransaction
	// background is set if the task is part of a load, which gives way to requests.
	background bool
}

// task prepares an operation. The caller must attach an exchange.
func (s *batches) task(caller access.Caller, f base.Freshness, of service.BatchTask) task {
	t := task{BatchTask: of, call: &call{edge: s.edge, operation: s.operation(of.Name, of.Writes), caller: caller}}
	if !of.Writes {
		t.call.freshness = f
	}
	if l := of.Load; of.Err == nil && l != nil && l.Rule != nil && !l.Unbatched {
		t.decision = s.newLoad(l)
	}
	return t
}

// newLoad returns the transaction that loads a resource.
func (s *batches) newLoad(l *service.LoadSpec) *loadTransaction {
	d := &loadTransaction{}
	d.Transaction = Transaction{Subject: l.Subject, Rule: s.edge.Rule(l.Subject, txn.Repeatable(func(tx *txn.Tx) error {
		return d.run(tx, l.Rule)
	}))}
	return d
}

// in attaches an exchange to the task.
func (t *task) in(x *Exchange) {
	t.call.Exchange = x
	x.setCaller(&t.call.caller)
	x.describe(&t.BatchTask)
}

// inBatch attaches the exchange of an operation whose audit entry is written with the rest of its batch.
func (t *task) inBatch(origin *Exchange) {
	x := newTaskExchange(t.Name)
	x.origin, x.batched = origin, true
	t.in(x)
}

// reject makes the task fail without counting against any limit.
func (t *task) reject(err error) { t.Admit, t.Err, t.decision = nil, err, nil }

// describe adds a task's patient and request ID to the audit entry, whether or not the task runs.
func (x *Exchange) describe(t *service.BatchTask) {
	x.addSubject(t.Subject)
	x.body = t.Body
	// The header identifies a request with one operation, but not the operations of a batch.
	if x.batched || x.root().header(headerRequestID) == "" {
		x.auditRequestID = t.RequestID
	}
}

// newTaskExchange returns the exchange for one operation of a batch.
func newTaskExchange(name string) *Exchange {
	return &Exchange{carrier: noHeaders{}, method: "LOCATOR", path: name}
}

// run runs a single task.
func (s *batches) run(ctx context.Context, t *task) (number string, records []*vertebrav1.Record, err error) {
	switch {
	case t.Err != nil:
		return "", nil, t.Err
	case t.Do != nil:
		return t.Do(ctx, t.call)
	}
	var resp fhir.Response
	l := t.Load
	if l.Rule == nil {
		resp, err = l.Do(ctx, t.call)
		resp.Body = nil // the client already has the resource
		return string(t.Subject), t.loaded(resp), err
	}
	once := func() error {
		decision := s.newLoad(l)
		decided, err := s.edge.cluster.Update(ctx, t.Subject, record.RequestID{}, decision.Rule)
		resp, err = decision.result(t.call, decided, err)
		return err
	}
	if l.Around != nil {
		err = l.Around(ctx, once)
	} else {
		err = once()
	}
	return string(t.Subject), t.loaded(resp), err
}

// loaded returns the result of a load.
func (t *task) loaded(resp fhir.Response) []*vertebrav1.Record {
	return []*vertebrav1.Record{service.LoadedRecord(t.Kind, resp)}
}

// One implements service.Batches.
func (s *batches) One(ctx context.Context, name string, writing bool, f *vertebrav1.Freshness, of func(access.Caller) service.BatchTask) (found *vertebrav1.Held, err error) {
	s.edge.scheduler.NoteRequest()
	op := s.operation(name, writing)
	x := newTaskExchange(name)
	x.origin = exchangeOf(ctx)
	failure := s.edge.guard(ctx, x, op, func(ctx context.Context) error {
		freshness, unreadable := parseFreshness(f)
		class := op.class(freshness)
		s.edge.writes.note(class)
		caller, in, err := s.enter(ctx, class, x)
		if err == nil {
			defer in.leave()
			ctx = in.place.Context(ctx)
			err = unreadable
		}
		if err != nil {
			rejected := of(access.Caller{})
			x.describe(&rejected)
			return err
		}
		t := s.task(caller, freshness, of(caller))
		t.in(x)
		if err := s.admitTask(ctx, &t); err != nil {
			return err
		}
		number, records, err := s.run(ctx, &t)
		if err == nil {
			found = t.call.held(number, records)
		}
		return err
	})
	if failure != nil {
		return nil, failure
	}
	return found, nil
}

// do admits and runs one task. A load is admitted before its deadline begins.
func (s *batches) do(ctx context.Context, t *task) (*vertebrav1.Held, *Failure) {
	var number string
	var records []*vertebrav1.Record
	var in permit
	var err error
	defer in.leave()
	wanted := ticket{t.call.operation.class(t.call.freshness), t.call.caller.Application, 1}
	s.edge.writes.note(wanted.class)
	if t.background {
		in, err = s.edge.admit(ctx, wanted)
	}
	failure := s.edge.guard(ctx, t.call.Exchange, t.call.operation, func(ctx context.Context) error {
		if !t.background {
			in, err = s.edge.admit(ctx, wanted)
		}
		if err != nil {
			return err
		}
		ctx = in.place.Context(ctx)
		if err := s.admitTask(ctx, t); err != nil {
			return err
		}
		number, records, err = s.run(ctx, t)
		return err
	})
	if failure != nil {
		return nil, failure
	}
	return t.call.held(number, records), nil
}

// held returns the response message for records. For a read, it also notes their kinds for the audit entry.
func (c *call) held(number string, records []*vertebrav1.Record) *vertebrav1.Held {
	if c.operation.effect == reads {
		for _, r := range records {
			c.kinds = c.kinds.With(r.GetKind())
		}
	}
	message := &vertebrav1.Held{NhsNumber: number, Records: records, Position: positionMessage(c.position)}
	if age, known := c.age.now(); known {
		message.Age = durationpb.New(age)
	}
	return message
}

// positionMessage returns nil for the zero position.
func positionMessage(p base.Position) *vertebrav1.Position {
	if p.IsZero() {
		return nil
	}
	return &vertebrav1.Position{Token: p.String()}
}

// result converts a task's response or error to a message.
func result(found *vertebrav1.Held, f *Failure) *vertebrav1.Result {
	if f == nil {
		return &vertebrav1.Result{Result: &vertebrav1.Result_Held{Held: found}}
	}
	problem := &vertebrav1.Error{Code: int32(f.Code), HttpStatus: int32(f.Status), Outcome: f.outcome()}
	if f.RetryAfter > 0 {
		problem.RetryAfter = durationpb.New(f.RetryAfter.Round(time.Millisecond))
	}
	return &vertebrav1.Result{Result: &vertebrav1.Result_Error{Error: problem}}
}

// Leaders implements service.Batches.
func (s *batches) Leaders(ctx context.Context) (*vertebrav1.LeadersResponse, error) {
	resp := &vertebrav1.LeadersResponse{}
	x, op := exchangeOf(ctx), s.operation("Leaders", false)
	failure := s.edge.guard(ctx, x, op, func(ctx context.Context) error {
		caller, in, err := s.enter(ctx, classRead, x)
		if err != nil {
			return err
		}
		defer in.leave()
		if err := s.edge.allows(op, caller); err != nil {
			return err
		}
		for _, led := range s.edge.cluster.Leaders() {
			resp.Leaders = append(resp.Leaders,
				&vertebrav1.Leader{FirstSlot: uint32(led.First), LastSlot: uint32(led.Last), Address: led.GRPC})
		}
		for _, member := range s.edge.members() {
			if member.GRPC != "" {
				resp.Nodes = append(resp.Nodes, member.GRPC)
			}
		}
		return nil
	})
	if failure != nil {
		return nil, failure
	}
	return resp, nil
}
