package identity

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// change serves a request that starts an operation, previews it, or repeats an earlier request.
func (s *server) change(ctx context.Context, name string, r *vertebrav1.IdentityRequest,
	plan func(*planner, context.Context) error) (*httpbody.HttpBody, error) {
	request := service.Operation{Name: name, Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, request, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		in, err := parseParameters(request.Body.Data)
		if err != nil {
			return none, err
		}
		preview, previewed := in.flag("preview"), in.text(stateParameter)
		p := &planner{server: s, store: c.Store(), in: in}
		p.op.By = attribution{User: c.Caller().User, Reason: in.reason(!preview), At: s.env.Now().UTC()}
		p.op.Application = c.Caller().Application
		if preview {
			c.Audit().SetReason("Preview. " + p.op.By.Reason)
			if err := plan(p, ctx); err != nil {
				return none, err
			}
			return p.preview(ctx, c)
		}
		c.Audit().SetReason(p.op.By.Reason)
		id, err := s.operationID(c, request.Body.Data)
		if err != nil {
			return none, err
		}
		if err = plan(p, ctx); err == nil {
			err = p.requireState(previewed)
		}
		stored, err := p.start(ctx, id, err)
		if err != nil {
			return none, err
		}
		return s.respond(ctx, c, id, s.driveFor(ctx, p.store, id, stored))
	})
}

// operationID returns the ID of a request's operation, which a retry by the same user shares.
func (s *server) operationID(c service.Call, body []byte) (string, error) {
	request := c.Request().ID(body)
	if request.IsZero() {
		return service.NewUUID(s.env.Random)
	}
	sum := sha256.Sum256(append(request[:], c.Caller().User...))
	return service.NewUUID(bytes.NewReader(sum[:]))
}

// start stores the planned operation, unless planning failed. If the ID has an operation, it returns that instead: the
// plan of a retry may fail because of what the first attempt did.
func (p *planner) start(ctx context.Context, id string, failed error) (operation, error) {
	stored, err := job.Load(ctx, p.store, operations, operationKey(id))
	switch {
	case err != nil:
		return operation{}, err
	case stored.Version != 0:
		return stored.State, nil
	case failed != nil:
		return operation{}, failed
	}
	stored.State = p.op
	if err = p.save(ctx, p.store, stored); errors.Is(err, job.ErrSuperseded) { // by a concurrent retry
		err = nil
	}
	return p.op, err
}

// detach returns a context that ends with ctx, but belongs to no request. The patients that are read through it are not
// added to the request's audit entry, which must not name both identities of a patient.
func detach(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := time.Minute
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline) * 3 / 4 // leaves time to respond
	}
	detached, cancel := context.WithTimeout(context.Background(), limit)
	stop := context.AfterFunc(ctx, cancel)
	return detached, func() { stop(); cancel() }
}

// driveFor works on an operation while its request lasts, and returns its last stored state. It drops an error, because
// the operation's task resumes it and reports any that persists.
func (s *server) driveFor(ctx context.Context, store service.Store, id string, stored operation) operation {
	ctx, cancel := detach(ctx)
	defer cancel()
	if op, _ := s.drive(ctx, store, id); op.Kind != "" {
		return op
	}
	return stored
}

// ReadIdentityOperation implements vertebrav1.IdentityServer.
func (s *server) ReadIdentityOperation(ctx context.Context, r *vertebrav1.ReadResourceRequest) (*httpbody.HttpBody, error) {
	request := service.Operation{Name: "ReadIdentityOperation"}
	return s.env.Server.Serve(ctx, request, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		if !fhir.IsUUID(r.GetId()) {
			return none, rest.NotFound("operation")
		}
		stored, err := job.Load(ctx, c.Store(), operations, operationKey(r.GetId()))
		if err != nil {
			return none, err
		}
		op := stored.State
		if stored.Version == 0 || op.By.User != c.Caller().User || op.Application != c.Caller().Application {
			return none, rest.NotFound("operation")
		}
		c.Audit().SetReason(op.By.Reason)
		return s.respond(ctx, c, r.GetId(), op)
	})
}

// respond returns the status of an operation, with its result if it has finished.
func (s *server) respond(ctx context.Context, c service.Call, id string, op operation) (none fhir.Response, err error) {
	for _, l := range op.Locks {
		c.Audit().AddPatient(record.Subject(l.Number))
	}
	url := s.env.Server.BaseURL() + prefix + "/_operations/" + id
	status := func(code int, name, text string, more ...*fhir.Value) fhir.Response {
		more = append(more, parameter("decided", "valueInstant", rest.Instant(op.By.At)))
		resp := parametersResponse(code, append([]*fhir.Value{
			outcome(text), parameter("status", "valueCode", name), parameter("operation", "valueUrl", url),
		}, more...)...)
		resp.Header = map[string]string{"Content-Location": url}
		return resp
	}
	switch {
	case !op.Finished:
		return status(202, "in-progress", "The operation is in progress, and will finish without another request"), nil
	case op.Rejection != nil:
		return none, op.Rejection
	}
	var result *fhir.Value
	if n := op.resultNumber(); n != "" {
		ctx, cancel := detach(ctx)
		defer cancel()
		err = c.Store().View(ctx, record.Subject(n), func(r record.Reader) (err error) {
			result, err = s.visiblePatient(r, c, n)
			return err
		})
	}
	return status(200, "completed", "The operation is complete",
		numberParameter("new-patient-identifier", op.New), parameter("result", "resource", result)), err
}

// visiblePatient returns a Patient as the caller may see it, or nil if it has been merged or invalidated.
func (s *server) visiblePatient(r record.Reader, c service.Call, n fhir.Number) (*fhir.Value, error) {
	resp, err := s.Patients.Read(r, c.Caller(), n)
	if service.Is[*fhir.Issue](err) || service.Is[*people.SupersededError](err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return rest.Decode(resp.Body)
}

// outcome returns the parameter that describes a successful response.
func outcome(information string, warnings ...string) *fhir.Value {
	issues := fhir.Array(fhir.Object("severity", "information", "code", "informational", "diagnostics", information))
	for _, text := range warnings {
		issues.Items = append(issues.Items, fhir.Object("severity", "warning", "code", "business-rule", "diagnostics", text))
	}
	return parameter("outcome", "resource", fhir.Object("resourceType", "OperationOutcome", "issue", issues))
}

// lookUp serves a request that only reads the notes about a patient. It is a POST, to keep the NHS number and the reason
// out of the URL.
func (s *server) lookUp(ctx context.Context, name string, r *vertebrav1.IdentityRequest,
	read func(context.Context, people.ViewFunc, fhir.Number, *parameters) ([]*fhir.Value, error)) (*httpbody.HttpBody, error) {
	request := service.Operation{Name: name, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, request, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		in, err := parseParameters(request.Body.Data)
		if err != nil {
			return none, err
		}
		c.Audit().SetReason(in.reason(true))
		found, err := read(ctx, c.Store().View, in.number("patient"), in)
		return parametersResponse(200, found...), err
	})
}
