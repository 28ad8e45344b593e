package edge

import (
	"cmp"
	"context"

	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/cluster/base"
)

// The operations of a batch pass the same checks as separate requests:
//
//  1. The caller is authenticated for each batch, and again if the batch is slow, by [authenticate].
//  2. Each task authorises the caller with the policies of its counterparts, by [Edge.allows].
//  3. An authorised task counts against its own limits and those of its counterparts, by [rates.take].
//  4. Each task has an audit entry that names its patient, even if the whole batch is rejected.

// identifyOperation names the authentication of a batch or stream in metrics and the audit log.
const identifyOperation = "Identify"

// begin authenticates the caller of a batch or stream, and calls prepare. If that succeeds, the operations are audited
// instead of the enclosing request x. If hasOperations is set, that also holds when an authenticated caller is
// rejected, and auditRejection must then write the entries.
func (s *batches) begin(
	ctx context.Context, x *Exchange, hasOperations bool, prepare func(access.Caller) error,
) *Failure {
	return s.edge.guard(ctx, x, s.operation(identifyOperation, false), func(ctx context.Context) error {
		caller, in, err := s.enter(ctx, classRead, x)
		if err == nil {
			defer in.leave()
			err = prepare(caller)
		}
		x.batched = err == nil || hasOperations && x.caller != nil
		return err
	})
}

// enter waits for admission and authenticates the caller. Authentication is charged to the application that last used
// the same credentials.
func (s *batches) enter(ctx context.Context, class class, x *Exchange) (access.Caller, permit, error) {
	from := x.root()
	wanted := ticket{class: class, application: s.edge.credentials.application(from)}
	if class != classWrite {
		wanted.batched = 1 // the locator's reads always wait
	}
	in, err := s.edge.admit(ctx, wanted)
	if err != nil {
		return access.Caller{}, permit{}, err
	}
	var caller access.Caller
	err = service.RecoverPanic(func() (err error) { // a panic must not leak the permit
		caller, err = s.identify(forAuthentication(ctx, class), x)
		return err
	})
	if err != nil {
		in.leave()
		return access.Caller{}, permit{}, err
	}
	if caller.Application == wanted.application {
		return caller, in, nil
	}
	s.edge.credentials.remember(from, &caller)
	if in.place != nil && in.place.Move(caller.Application) {
		return caller, in, nil
	}
	in.leave()
	wanted.application = caller.Application
	in, err = s.edge.admit(ctx, wanted)
	return caller, in, err
}

// identify authenticates the caller, and rejects a proxy or a user who has roles but selected none of them.
func (s *batches) identify(ctx context.Context, x *Exchange) (access.Caller, error) {
	from := x.root()
	caller, err := authenticate(ctx, s.edge.access, from.lookup)
	if err != nil {
		return access.Caller{}, err
	}
	x.setCaller(&caller)
	if caller.IsProxy() { // one check of the role would not hold for a whole batch
		return caller, ErrNoAccess
	}
	if caller.Roleless {
		err = issues.InvalidHeader(from.header(headerSessionURID), "NHSD-Session-URID")
	}
	return caller, err
}

// identifyAgain checks that the credentials with which a request or stream began are still valid. It waits for
// admission like a read of the given freshness.
func (s *batches) identifyAgain(ctx context.Context, f base.Freshness) error {
	origin, class := exchangeOf(ctx), operation{effect: reads}.class(f)
	ctx, cancel := context.WithTimeout(ctx, s.edge.limits.Wait)
	defer cancel()
	caller, in, err := s.enter(ctx, class, &Exchange{auditState: auditState{origin: origin}})
	if err != nil {
		return err
	}
	in.leave()
	if !caller.Expires.Equal(origin.caller.Expires) { // the sandbox takes an expired token for its default caller's
		return access.InvalidToken()
	}
	return nil
}

// Authorise implements service.Batches.
func (s *batches) Authorise(of service.Counterpart, caller access.Caller) error {
	return s.edge.allows(operation{service: of.Service, name: of.Operation}, caller)
}

// admitTask authorises a task, and counts it against the rate limits.
func (s *batches) admitTask(ctx context.Context, t *task) error {
	if t.Admit == nil {
		return cmp.Or(t.Err, ErrNoAccess)
	}
	counterparts, err := t.Admit(ctx, t.call)
	if err != nil {
		return err
	}
	return s.edge.rates.take(ctx, t.call.Exchange, t.call.operation, t.call.caller.Application, counterparts...)
}

// rejectedTask returns one operation of a batch that is rejected as a whole. Operations beyond the limit of a batch are
// not examined.
func (s *batches) rejectedTask(caller access.Caller, b service.Batch, i int, err error) task {
	of := service.BatchTask{Name: "refused"}
	if i < s.edge.limits.BatchOperations {
		of = taskOf(b, access.Caller{}, i)
	}
	t := s.task(caller, base.Freshness{}, of)
	t.reject(err)
	return t
}

// auditRejection writes the audit entries of a batch that begin has rejected, if the caller is authenticated. It
// returns the failure to report.
func (s *batches) auditRejection(origin *Exchange, b service.Batch, failure *Failure) *Failure {
	if origin.caller == nil {
		return failure
	}
	calls := make([]*call, min(b.Size, s.edge.limits.BatchOperations))
	for i := range calls {
		t := s.rejectedTask(*origin.caller, b, i, failure)
		t.inBatch(origin)
		t.call.failed, calls[i] = failure, t.call
	}
	if err := s.edge.writeBatchAudit(calls); err != nil {
		return s.edge.failer.fail(err)
	}
	return failure
}
