package registration

import (
	"cmp"
	"context"
	"io"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/ordering"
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
	// CheckAddress validates a new home address and returns its normal form.
	CheckAddress func(address *fhir.Value, now time.Time) (*fhir.Value, error)
	// ChangePractice updates the Patient of a transaction. address may be nil.
	ChangePractice func(tx *txn.Tx, practice string, address *fhir.Value, now time.Time, random io.Reader) error
	// Mailboxes returns the IDs of an organisation's mailboxes that receive a workflow.
	Mailboxes func(ctx context.Context, view people.ViewFunc, organisation, workflow string) ([]string, error)
	// Receiving returns the organisations that have a mailbox for a workflow, given a view of the control group.
	Receiving func(r record.Reader, workflow string) ([]string, error)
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
		Name:    "registration",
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
		Storage: service.Storage{Queries: map[string]index.QueryMaker{queryName: makeQuery, tallyName: makeTally}},
		Hooks: service.Hooks{
			Advise: s.adviseOnListings,

			Tasks:  map[record.Table]service.Task{tasks.ID: s.onDue},
			Timers: map[record.Table]service.Timer{record.RegistrationNotices: deleteRecord},
			Steps:  []service.StepHandler{replaceStep.Handler(cancelReplaced), practiceStep.Handler(s.applyChange)},
			Notify: notify, NotifyWorkflow: workflow,
		},
	}
}

type server struct {
	vertebrav1.UnsafePracticeRegistrationServer
	Config
	env   *service.Env
	walks walks
}

func (s *server) tasksURL() string { return s.env.Server.BaseURL() + prefix + "/Task" }

// CreateRegistrationTask implements vertebrav1.PracticeRegistrationServer.
func (s *server) CreateRegistrationTask(ctx context.Context,
	r *vertebrav1.CreateResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "CreateRegistrationTask", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		request := c.Request().ID(op.Body.Data)
		return ordering.Run(ctx, s.env, c, request, func(ch *ordering.Change) (fhir.Response, error) {
			return s.apply(ctx, c, ch, op.Body.Data, request)
		})
	})
}

// storeUnder returns the number under which to write a Task that belongs under one of the patient's numbers.
func (a applicant) storeUnder(own record.Subject) record.Subject {
	if a.merged {
		return own
	}
	return record.Subject(a.Number)
}

// apply stores a new application, and cancels the patient's open one.
func (s *server) apply(ctx context.Context, c service.Call, ch *ordering.Change, body []byte,
	request record.RequestID) (none fhir.Response, err error) {
	now, a := s.env.Now(), applicant{tasks: taskSet{}, change: ch}
	draft, n, err := s.parseApplication(body, now)
	if err != nil {
		return none, err
	}
	c.Audit().AddPatient(record.Subject(n))
	if draft.partyOf(c.Caller()) == 0 {
		return none, rest.Forbidden("Only the patient, a proxy or the practice may apply")
	}
	draft.attribute(c.Caller())
	if a.Patient, err = rest.Resolve(ctx, c.Store().View, c.Caller(), n, ch.Visit(a.read)); err != nil {
		return none, err
	}
	if !taskRule.Allows(visibility.Read, a.Security) {
		return none, rest.Forbidden("This patient cannot register through this service")
	}
	under := a.storeUnder(record.Subject(n))
	id, err := alias.NewIDInSlot(s.env.Random, taskRule.Type, "", under)
	if err != nil {
		return none, err
	}
	practice := draft.organisation("owner")
	warning, badPractice := s.checkPractice(ctx, practice) // reported by the transaction, which a retry skips
	resp, err := s.write(ctx, a, under, request, func(tx *txn.Tx, a applicant) (task, error) {
		err := a.checkAlive()
		if err == nil && people.CurrentPractice(a.body, now) == practice {
			err = rest.BusinessRule("The patient is already registered with this practice")
		}
		if err = cmp.Or(err, badPractice, a.tasks.checkLimits(now)); err != nil {
			return task{}, err
		}
		if a.merged {
			ch.Steps = a.replaceSteps(under)
			scheduleSweep(tx, now.Add(followUpDelay))
		} else {
			tx.Put(record.Write{Key: guardKey(under)})
		}
		a.tasks.cancelApplications(tx, a.Number, reasonReplaced, now)
		rest.Signal{
			ID: id.ID, Source: "uk.nhs.register-with-a-gp-surgery-service", Type: "gpreg-change-gp-req-1",
			URL: s.tasksURL() + "/" + id.ID, Filtering: fhir.Object("generalpractitioner", practice),
		}.Emit(tx, now)
		return a.create(tx, id, draft.resource, rest.OrganisationOf(c.Caller()), now)
	})
	if err != nil {
		return none, err
	}
	return validate.Warn(resp, warning), nil
}

// write runs a change to the Tasks under one of a patient's numbers, and responds with the Task that it returns.
func (s *server) write(ctx context.Context, known applicant, under record.Subject,
	request record.RequestID, change func(*txn.Tx, applicant) (task, error)) (fhir.Response, error) {
	respond := func(id string, version uint64, body []byte) fhir.Response {
		response := fhir.Response{Status: 200, Version: version, Body: body}
		if version == 1 {
			response.Status, response.Header = 201, map[string]string{"Location": s.tasksURL() + "/" + id}
		}
		return response
	}
	return known.change.Write(ctx, fhir.Number(under), func(tx *txn.Tx) (fhir.Response, error) {
		a, err := known.reread(tx)
		if err != nil {
			return fhir.Response{}, err
		}
		t, err := change(tx, a)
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

// find returns the patient who has the Task with an ID, and how the caller is a party to that Task. The successor of a
// closed organisation takes its place. ch is nil for a read.
func (s *server) find(ctx context.Context, view people.ViewFunc, ch *ordering.Change, caller access.Caller,
	id string) (applicant, party, error) {
	n, err := rest.Locate(ctx, view, idName(id))
	if err != nil {
		return applicant{}, 0, err
	}
	a, err := loadApplicant(ctx, view, ch, caller, n)
	t, found := a.tasks[id]
	if err != nil || !found || !isVisible(a.Holder) {
		return a, 0, cmp.Or(err, rest.NotFound(taskRule.Type))
	}
	by := t.partyOf(caller)
	if by == 0 {
		var successors [len(roles)]string
		recent := s.env.Store.Within(directory.MaxAge)
		for i := 0; i < len(roles) && err == nil; i++ {
			successors[i], err = directory.Recipient(ctx, recent, t.organisation(roles[i]), s.env.Now())
		}
		by = partyAmong(rest.OrganisationOf(caller), successors[0], successors[1])
	}
	if err == nil && (a.OtherPatient || by == 0) {
		err = rest.Forbidden("The caller is not a party to this Task")
	}
	return a, by, err
}

func isVisible(h people.Holder) bool {
	return !h.Invalidated && taskRule.Allows(visibility.Read, h.Security)
}

// ReadRegistrationTask implements vertebrav1.PracticeRegistrationServer.
func (s *server) ReadRegistrationTask(ctx context.Context,
	r *vertebrav1.ReadResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ReadRegistrationTask"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		a, _, err := s.find(ctx, c.View, nil, c.Caller(), r.GetId())
		if err != nil {
			return fhir.Response{}, err
		}
		t := a.tasks[r.GetId()].shownFor(a.Number)
		return fhir.Response{Status: 200, Version: t.version, Body: t.resource.JSON()}, nil
	})
}

// UpdateRegistrationTask implements vertebrav1.PracticeRegistrationServer.
func (s *server) UpdateRegistrationTask(ctx context.Context,
	r *vertebrav1.UpdateResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "UpdateRegistrationTask", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		change, err := parseStatusChange(op.Body.Data)
		if err == nil {
			change.version, err = rest.IfMatch(c.Request())
		}
		if err != nil {
			return none, err
		}
		request := c.Request().ResourceID(r.GetId(), op.Body.Data)
		return ordering.Run(ctx, s.env, c, request, func(ch *ordering.Change) (fhir.Response, error) {
			return s.update(ctx, c, ch, r.GetId(), change, request)
		})
	})
}

// update changes the status of a Task.
func (s *server) update(ctx context.Context, c service.Call, ch *ordering.Change, id string, change statusChange,
	request record.RequestID) (none fhir.Response, err error) {
	a, by, err := s.find(ctx, c.Store().View, ch, c.Caller(), id)
	if err != nil {
		return none, err
	}
	now, under := s.env.Now(), a.storeUnder(a.tasks[id].under)
	completes := a.tasks[id].kind() == application && change.status == completed
	var prepared completion
	if completes {
		if prepared, err = s.prepareCompletion(ctx, a, a.tasks[id], under, now); err != nil {
			return none, err
		}
	}
	return s.write(ctx, a, under, request, func(tx *txn.Tx, a applicant) (task, error) {
		t := a.tasks[id]
		err := change.check(t, by)
		if err == nil && completes {
			t, err = s.complete(tx, a, t, prepared, now)
		}
		if err != nil {
			return t, err
		}
		return t.withStatus(change.status, change.reason).save(tx, a.Number, rest.OrganisationOf(c.Caller()), now), nil
	})
}
