package registration

import (
	"cmp"
	"context"
	"io"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
)

const prefix = "/register-with-a-gp-surgery/FHIR/R4"

// Config holds what registration needs from the other services.
type Config struct {
	// Since is the cluster version that introduced the service.
	Since int
	// CheckAddress validates a new home address and returns its normal form.
	CheckAddress func(address *fhir.Value, now time.Time) (*fhir.Value, error)
	// ChangePractice updates the Patient of a transaction. address may be nil.
	ChangePractice func(tx *txn.Tx, practice string, address *fhir.Value, now time.Time, random io.Reader) error
	// Mailboxes returns the IDs of an organisation's mailboxes that receive a workflow.
	Mailboxes func(ctx context.Context, view people.ViewFunc, organisation, workflow string) ([]string, error)
}

// New returns the registration service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{Config: c, env: env}
	rule := func(operation string) access.Rule {
		return access.Rule{
			Operation: operation, APIs: []string{"register-with-a-gp-surgery"}, Patient: access.OwnRecord, Proxy: true,
			Worker: access.Conditional, Application: access.Conditional, Privileged: access.Conditional,
		}
	}
	return service.Module{
		Name: "registration", Since: c.Since,
		Records: s.recordTypes(),
		API: service.API{
			Prefix: prefix, ContentTypes: rest.ContentTypes(),
			Proto: service.Bind[vertebrav1.PracticeRegistrationServer](s,
				vertebrav1.RegisterPracticeRegistrationServer, vertebrav1.RegisterPracticeRegistrationHandlerServer),
		},
		Access: rest.Access(access.Policy{
			rule("CreateRegistrationTask"), rule("ReadRegistrationTask"),
			rule("UpdateRegistrationTask"), rule("SearchRegistrationTasks"),
		}),
		Errors:  service.ErrorFormat{Codes: fhir.SpineCodes},
		Storage: service.Storage{Queries: map[string]index.QueryMaker{queryName: makeQuery}},
		Hooks: service.Hooks{
			Tasks:      map[record.Table]service.Task{tasks.ID: s.onDue},
			Timers:     map[record.Table]service.Timer{record.RegistrationNotices: deleteRecord},
			OnMutation: cancelAtDeath, Notify: notify, NotifyWorkflow: workflow,
		},
	}
}

type server struct {
	vertebrav1.UnsafePracticeRegistrationServer
	Config
	env *service.Env
}

func (s *server) tasksURL() string { return s.env.Server.BaseURL() + prefix + "/Task" }

// CreateRegistrationTask implements vertebrav1.PracticeRegistrationServer.
func (s *server) CreateRegistrationTask(ctx context.Context,
	r *vertebrav1.CreateResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "CreateRegistrationTask", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		return s.apply(ctx, c, op.Body.Data)
	})
}

// apply stores a new application, and cancels the patient's open one.
func (s *server) apply(ctx context.Context, c service.Call, body []byte) (none fhir.Response, err error) {
	now, known := s.env.Now(), taskSet{}
	draft, n, err := s.parseApplication(body, now)
	if err != nil {
		return none, err
	}
	c.Audit().AddPatient(record.Subject(n))
	if draft.partyOf(c.Caller()) == 0 {
		return none, rest.Forbidden("Only the patient, a proxy or the practice may apply")
	}
	p, err := rest.Resolve(ctx, c.Store().View, c.Caller(), n, known.add)
	if err != nil {
		return none, err
	}
	if !taskRule.Allows(visibility.Read, p.Security) {
		return none, rest.Forbidden("This patient cannot register through this service")
	}
	id, err := alias.NewIDInSlot(s.env.Random, taskRule.Type, "", record.Subject(p.Number))
	if err != nil {
		return none, err
	}
	practice := draft.organisation("owner")
	badPractice := s.checkPractice(ctx, practice) // reported by the transaction, which a retry skips
	return s.write(ctx, c, p, known, c.Request().ID(body), func(tx *txn.Tx, all taskSet) (task, error) {
		current, err := livingPatient(tx)
		if err == nil && people.CurrentPractice(current, now) == practice {
			err = rest.BusinessRule("The patient is already registered with this practice")
		}
		if err = cmp.Or(err, badPractice, all.checkLimits(now)); err != nil {
			return task{}, err
		}
		tx.Put(record.Write{Key: guardKey(tx.Subject())})
		all.cancelApplications(tx, "The patient has made a new application", now)
		rest.Signal{
			ID: id.ID, Source: "uk.nhs.register-with-a-gp-surgery-service", Type: "gpreg-change-gp-req-1",
			URL: s.tasksURL() + "/" + id.ID,
		}.Emit(tx, now)
		return all.create(tx, id, draft.resource, rest.OrganisationOf(c.Caller()), now)
	})
}

// checkPractice rejects a practice that has closed or could not be notified of an application.
func (s *server) checkPractice(ctx context.Context, code string) error {
	practice, _, err := directory.Lookup(ctx, s.env.Store.View, code)
	if err != nil {
		return err
	}
	if practice.Inactive(s.env.Now()) {
		return rest.BusinessRule("The practice is inactive")
	}
	ids, err := s.Mailboxes(ctx, s.env.Store.View, code, workflow)
	if err == nil && len(ids) == 0 {
		return rest.BusinessRule("The practice has no mailbox that receives the workflow " + workflow)
	}
	return err
}

// write runs a change to a patient's Tasks, and responds with the Task that it returns. known holds the Tasks that were
// read when the patient was resolved.
func (s *server) write(ctx context.Context, c service.Call, p people.Patient, known taskSet, request record.RequestID,
	change func(*txn.Tx, taskSet) (task, error)) (fhir.Response, error) {
	respond := func(id string, version uint64, body []byte) fhir.Response {
		response := fhir.Response{Status: 200, Version: version, Body: body}
		if version == 1 {
			response.Status, response.Header = 201, map[string]string{"Location": s.tasksURL() + "/" + id}
		}
		return response
	}
	return c.Write(ctx, record.Subject(p.Number), request, func(tx *txn.Tx) (fhir.Response, error) {
		all, err := known.refreshed(tx)
		if err = cmp.Or(err, rest.RequireUnchanged(tx, p.Holder)); err != nil {
			return fhir.Response{}, err
		}
		t, err := change(tx, all)
		if err != nil {
			return fhir.Response{}, err
		}
		response := respond(t.id, t.version, t.resource.JSON())
		tx.SetOutcome(request,
			record.Outcome{Status: uint16(response.Status), Version: t.version, Subject: tx.Subject(), Note: []byte(t.id)})
		return response, nil
	}, func(r record.Reader, o record.Outcome) (fhir.Response, error) {
		body, err := rest.Version(r, tasks.Key(o.Subject, string(o.Note)), o.Version)
		return respond(string(o.Note), o.Version, body), err
	})
}

// find returns the patient who has the Task with an ID, and all their Tasks, if the caller is a party to that Task.
func find(ctx context.Context, view people.ViewFunc, caller access.Caller, id string) (people.Patient, taskSet, error) {
	n, err := rest.Locate(ctx, view, idName(id))
	if err != nil {
		return people.Patient{}, nil, err
	}
	all := taskSet{}
	p, err := people.Resolve(ctx, view, caller, n, all.add)
	switch t, found := all[id]; {
	case err != nil:
	case !found || !isVisible(p.Holder):
		err = rest.NotFound(taskRule.Type)
	case p.OtherPatient || t.partyOf(caller) == 0:
		err = rest.Forbidden("The caller is not a party to this Task")
	}
	return p, all, err
}

func isVisible(h people.Holder) bool {
	return !h.Invalidated && taskRule.Allows(visibility.Read, h.Security)
}

// ReadRegistrationTask implements vertebrav1.PracticeRegistrationServer.
func (s *server) ReadRegistrationTask(ctx context.Context,
	r *vertebrav1.ReadResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ReadRegistrationTask"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		_, all, err := find(ctx, c.View, c.Caller(), r.GetId())
		if err != nil {
			return fhir.Response{}, err
		}
		t := all[r.GetId()]
		return fhir.Response{Status: 200, Version: t.version, Body: t.resource.JSON()}, nil
	})
}

// UpdateRegistrationTask implements vertebrav1.PracticeRegistrationServer.
func (s *server) UpdateRegistrationTask(ctx context.Context,
	r *vertebrav1.UpdateResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "UpdateRegistrationTask", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		id, caller, now := r.GetId(), c.Caller(), s.env.Now()
		change, err := parseStatusChange(op.Body.Data)
		if err == nil {
			change.version, err = rest.IfMatch(c.Request())
		}
		if err != nil {
			return none, err
		}
		p, known, err := find(ctx, c.Store().View, caller, id)
		if err != nil {
			return none, err
		}
		transferID, err := alias.NewIDInSlot(s.env.Random, taskRule.Type, "", record.Subject(p.Number))
		if err != nil {
			return none, err
		}
		request := c.Request().ResourceID(id, op.Body.Data)
		return s.write(ctx, c, p, known, request, func(tx *txn.Tx, all taskSet) (task, error) {
			t := all[id]
			err := change.check(t, t.partyOf(caller))
			if err == nil && t.kind() == application && change.status == completed {
				t, err = s.complete(tx, all, t, transferID, now)
			}
			if err != nil {
				return t, err
			}
			return t.withStatus(change.status, change.reason).save(tx, rest.OrganisationOf(caller), now), nil
		})
	})
}
