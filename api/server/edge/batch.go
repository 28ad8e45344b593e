package edge

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// batches implements service.Batches.
type batches struct {
	*served
	idle atomic.Int64 // see crew
}

// operation is one of the service's, and what is begun for its calls.
func (s *batches) operation(name string, writing bool) operation {
	op := operation{s.Name, name, reads}
	if writing {
		op.effect = writes
	}
	return op
}

// begin identifies the caller of a batch or of a stream, and prepares what is done for them.
// Its operations are then written down, each with its people. The context has the call's
// exchange.
func (s *batches) begin(ctx context.Context, prepare func(access.Caller) error) *Failure {
	x := exchangeOf(ctx)
	return s.edge.guard(ctx, x, s.operation("Identify", false), func(ctx context.Context) error {
		caller, flow, err := s.enter(ctx, classRead, x)
		if err != nil {
			return err
		}
		defer s.edge.gate.leave(classRead, flow)
		if err := prepare(caller); err != nil {
			return err
		}
		x.batched = true
		return nil
	})
}

// enter identifies the caller of a call and takes a place for it, which it waits for. The
// caller is identified within the gate, in the place of the last caller with the same credentials.
func (s *batches) enter(ctx context.Context, class class, x *Exchange) (access.Caller, *flow, error) {
	from, gate := x.sentWith(), s.edge.gate
	flow, err := gate.queue(ctx, class, s.edge.known.application(from))
	if err != nil {
		return access.Caller{}, nil, err
	}
	var caller access.Caller
	err = service.RecoverPanic(func() (err error) { // a panic must give the place back
		caller, err = s.identify(ctx, x)
		return err
	})
	if err == nil && caller.Application == flow.name {
		return caller, flow, nil
	}
	gate.leave(class, flow)
	if err != nil {
		return access.Caller{}, nil, err
	}
	s.edge.known.saw(from, &caller)
	flow, err = gate.queue(ctx, class, caller.Application)
	return caller, flow, err
}

// identify identifies the caller, and refuses a user with roles whose call names none of them.
func (s *batches) identify(ctx context.Context, x *Exchange) (access.Caller, error) {
	from := x.sentWith()
	caller, err := whoCalls(ctx, s.edge.access, from.lookup)
	if err != nil {
		return access.Caller{}, err
	}
	x.identified(&caller)
	if caller.Roleless {
		err = issues.InvalidHeader(from.header(headerSessionURID), "NHSD-Session-URID")
	}
	return caller, err
}

// freshnessAsked reads a Freshness message; its rules are those of freshnessOf.
func freshnessAsked(f *vertebrav1.Freshness) (cluster.Freshness, error) {
	position, err := cluster.ParsePosition(f.GetAtLeast().GetToken())
	if err != nil {
		return cluster.Freshness{}, err
	}
	asked := cluster.Freshness{Position: position}
	switch age := f.GetMaxAge().AsDuration(); {
	case age > 0:
		asked.Level, asked.MaxAge = cluster.Bounded, min(age, maxAgeMost)
	case f.GetMaxAge() == nil && !position.IsZero():
		asked.Level = cluster.Positioned
	}
	return asked, nil
}

// task is one operation of a batch, ready to run.
type task struct {
	service.BatchTask
	call *call
	// decision is set where the task is one decision: those of a batch are taken together.
	decision *decision
	// background is set if the task is part of a load, which gives way to requests.
	background bool
}

// task is one without an exchange: that of its call, or one of a batch's, is given to it.
func (s *batches) task(caller access.Caller, f cluster.Freshness, of service.BatchTask) task {
	t := task{BatchTask: of, call: &call{edge: s.edge, operation: s.operation(of.Name, of.Writes), caller: caller}}
	if !of.Writes {
		t.call.freshness = f
	}
	if l := of.Loading; of.Refused == nil && l != nil && l.Rule != nil && !l.Alone {
		t.decision = s.loads(l)
	}
	return t
}

// loads is the decision that loads a resource.
func (s *batches) loads(l *service.Loading) *decision {
	d := &decision{}
	d.Ask = Ask{Subject: l.Subject, Rule: s.edge.Rule(l.Subject, func(tx *txn.Tx) (err error) {
		d.answer, err = l.Rule(tx)
		return err
	})}
	return d
}

// in has the task done in an exchange.
func (t *task) in(x *Exchange) {
	t.call.Exchange = x
	x.identified(&t.call.caller)
}

// newTaskExchange is the exchange of one operation, apart from the call that it came in.
func newTaskExchange(name string) *Exchange {
	return &Exchange{carrier: silence{}, method: "LOCATOR", path: name}
}

// run does the task by itself.
func (s *batches) run(ctx context.Context, t *task) (number string, records []*vertebrav1.Record, err error) {
	switch {
	case t.Refused != nil:
		return "", nil, t.Refused
	case t.Do != nil:
		return t.Do(ctx, t.call)
	}
	var answer fhir.Answer
	l := t.Loading
	if l.Rule == nil {
		answer, err = l.Do(ctx, t.call)
		answer.Body = nil // the client that loads has it
		return string(t.Subject), t.loaded(answer), err
	}
	decision := s.loads(l)
	once := func() error {
		decided, err := s.edge.cluster.Decide(ctx, t.Subject, record.RequestID{}, decision.Rule)
		if errors.Is(err, cluster.ErrOutcomeUnknown) && ctx.Err() == nil { // once more, as decideAll does
			decided, err = s.edge.cluster.Decide(ctx, t.Subject, record.RequestID{}, decision.Rule)
		}
		answer, err = decision.result(t.call, decided, err)
		return err
	}
	if l.Around != nil {
		err = l.Around(ctx, once)
	} else {
		err = once()
	}
	return string(t.Subject), t.loaded(answer), err
}

// loaded is what a task is answered with that loads a resource.
func (t *task) loaded(answer fhir.Answer) []*vertebrav1.Record {
	return []*vertebrav1.Record{{Kind: t.Kind, Json: answer.Body, Version: answer.Version}}
}

// One implements service.Batches.
func (s *batches) One(ctx context.Context, name string, writing bool, f *vertebrav1.Freshness, of func(access.Caller) service.BatchTask) (found *vertebrav1.Held, err error) {
	s.edge.scheduler.NoteRequest()
	op := s.operation(name, writing)
	x := newTaskExchange(name)
	x.origin = exchangeOf(ctx)
	failure := s.edge.guard(ctx, x, op, func(ctx context.Context) error {
		freshness, unreadable := freshnessAsked(f)
		class := op.class(freshness)
		caller, flow, err := s.enter(ctx, class, x)
		if err != nil {
			return err
		}
		defer s.edge.gate.leave(class, flow)
		if unreadable != nil {
			return unreadable
		}
		if err := s.edge.rates.take(ctx, x, op, caller.Application); err != nil {
			return err
		}
		t := s.task(caller, freshness, of(caller))
		t.in(x)
		x.about(t.Subject)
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

// do runs one task. It waits for a place where a single call would be refused:
// the stream's client is held back by its unanswered batches.
func (s *batches) do(ctx context.Context, t *task) (*vertebrav1.Held, *Failure) {
	var number string
	var records []*vertebrav1.Record
	failure := s.edge.guard(ctx, t.call.Exchange, t.call.operation, func(ctx context.Context) (err error) {
		class := t.call.operation.class(t.call.freshness)
		flow, err := s.edge.gate.queue(ctx, class, t.call.caller.Application)
		if err != nil {
			return err
		}
		defer s.edge.gate.leave(class, flow)
		if err := s.edge.rates.take(ctx, t.call.Exchange, t.call.operation, t.call.caller.Application); err != nil {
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

// positionMessage is nil for no position.
func positionMessage(p cluster.Position) *vertebrav1.Position {
	if p.IsZero() {
		return nil
	}
	return &vertebrav1.Position{Token: p.String()}
}

// result is a task's answer or error as a message.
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
func (s *batches) Leaders(ctx context.Context) (leaders []*vertebrav1.Leader, err error) {
	x, op := exchangeOf(ctx), s.operation("Leaders", false)
	failure := s.edge.guard(ctx, x, op, func(ctx context.Context) error {
		caller, flow, err := s.enter(ctx, classRead, x)
		if err != nil {
			return err
		}
		defer s.edge.gate.leave(classRead, flow)
		if err := s.edge.allows(op, caller); err != nil {
			return err
		}
		for _, led := range s.edge.cluster.Leaders() {
			leaders = append(leaders, &vertebrav1.Leader{FirstSlot: uint32(led.First), LastSlot: uint32(led.Last), Address: led.GRPC})
		}
		return nil
	})
	if failure != nil {
		return nil, failure
	}
	return leaders, nil
}
