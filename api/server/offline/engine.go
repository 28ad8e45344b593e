package offline

import (
	"context"
	"errors"
	"maps"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/edge"
	"vertebra/index"
	"vertebra/storage/record"
)

// Seed is a valid line of a patient file.
type Seed interface {
	// Subject returns the patient's NHS number.
	Subject() record.Subject
	// Merges returns the NHS number into which the line merges the patient, if any.
	Merges() (into record.Subject, merged bool)
	// Append appends the encoding that Rules.Decode accepts.
	Append(b []byte) []byte
	// Store loads the patient, running each transaction through update.
	Store(update func(record.Subject, txn.Func) error) error
}

// Rules holds the functions that an Engine needs beyond the services' declarations.
type Rules struct {
	// Parse parses a line, and Decode reverses Seed.Append.
	Parse, Decode func([]byte, time.Time) (Seed, error)
	// Read reads a Patient, or returns a *people.SupersededError.
	Read func(record.Reader, access.Caller, fhir.Number) (fhir.Response, error)
	// NeedChecks reports which of the Patients, given with their search documents, may have duplicates among them.
	NeedChecks func(patients [][]byte, documents []index.Document) []bool
	// RequestCheck schedules a duplicate check of the transaction's patient.
	RequestCheck func(*txn.Tx, time.Time) error
	// AddDuplicates adds to the possible duplicates of the transaction's patient.
	AddDuplicates func(*txn.Tx, []fhir.Number, time.Time) error
	// Records lists the types of line that can be loaded besides patients.
	Records []RecordRule
}

// maxTaskRounds limits how often tasks may schedule further tasks. The cluster runs any that remain.
const maxTaskRounds = 32

// Engine holds the records of a group of patients. Only Parse and OtherType may be called concurrently.
type Engine struct {
	rules      Rules
	cluster    memoryCluster
	edge       *edge.Edge
	tasks      map[record.Table]service.Task
	mappings   []service.ErrorMapping
	otherTypes map[string]bool
	// records has the completed Rules.Records by type, and clinical their tables. env is what they load with.
	records  map[string]RecordRule
	clinical map[record.Table]bool
	env      *service.Env
}

// New returns an empty engine whose clock stays at now. mount constructs the services for a cluster.
func New(now time.Time, rules Rules, mount func(edge.Cluster) (*edge.Edge, edge.Services)) (*Engine, error) {
	c := memoryCluster{&state{now: now, records: map[record.Subject][]Version{}}}
	server, services := mount(c)
	e := &Engine{
		rules:      rules,
		cluster:    c,
		edge:       server,
		tasks:      map[record.Table]service.Task{},
		mappings:   services.Errors(),
		otherTypes: map[string]bool{},
		records:    map[string]RecordRule{},
		clinical:   map[record.Table]bool{},
	}
	server.Mount(func(env *service.Env) service.Module {
		e.env = env
		return service.Module{}
	})
	for _, s := range services {
		e.addRecordRules(s.Module)
		maps.Copy(e.tasks, s.Hooks.Tasks)
		for _, t := range s.Records {
			for _, kind := range t.Kinds {
				if kind.Load != nil && kind.Person == nil {
					e.otherTypes[kind.Type] = true
				}
			}
		}
	}
	return e, server.Install(edge.Endpoints{Services: services}, nil)
}

// issueOf returns the issue with which a node reports an error, or nil if there is no error.
func (e *Engine) issueOf(err error) *fhir.Issue {
	if err == nil {
		return nil
	}
	for _, m := range e.mappings {
		if m.Is(err) && !m.Fault {
			return m.Issue(err)
		}
	}
	return issues.UnknownError("none")
}

// Parse finds the patient of a line, or returns the issue with which a node rejects it. The result aliases text.
func (e *Engine) Parse(text []byte) (line Line, rejection *fhir.Issue) {
	rule, isRecord := e.records[fhir.StringField(text, "resourceType")]
	rejection = e.issueOf(service.RecoverPanic(func() (err error) {
		if isRecord {
			line, err = rule.line(e.env, text)
		} else if line.seed, err = e.rules.Parse(text, e.cluster.now); err == nil {
			line.Subject = line.seed.Subject()
			if into, merges := line.seed.Merges(); merges {
				line.Survivor = into
			}
		}
		return err
	}))
	return line, rejection
}

// OtherType returns a line's resource type, and reports whether only a node can load that type.
func (e *Engine) OtherType(line []byte) (string, bool) {
	resourceType := fhir.StringField(line, "resourceType")
	_, loadable := e.records[resourceType]
	return resourceType, e.otherTypes[resourceType] && !loadable
}

// Load loads an encoded Line, which it does not retain, and runs the tasks that follow from it. It returns the issue
// with which a node would reject the line, if any.
func (e *Engine) Load(ctx context.Context, encoded []byte) (rejection *fhir.Issue, _ error) {
	if IsRecord(encoded) {
		rejection = e.loadRecord(ctx, encoded[1:])
		return rejection, e.runDue(ctx)
	}
	seed, err := e.rules.Decode(encoded[1:], e.cluster.now)
	if err != nil {
		return nil, err
	}
	rejection = e.issueOf(seed.Store(e.update))
	return rejection, e.runDue(ctx)
}

func (e *Engine) update(subject record.Subject, fn txn.Func) error {
	return e.cluster.run(e.edge.Rule(subject, fn))
}

// runDue runs the tasks that are due. One that fails stays due, so the cluster retries it.
func (e *Engine) runDue(ctx context.Context) error {
	for round := 0; round < maxTaskRounds && len(e.cluster.due) > 0; round++ {
		due := e.cluster.due
		e.cluster.due = nil
		for _, key := range due {
			if v := e.cluster.find(key); v != nil && v.IsDue(e.cluster.now.UnixMicro()) && ctx.Err() == nil {
				_ = e.runTask(ctx, key)
			}
		}
	}
	return ctx.Err()
}

func (e *Engine) runTask(ctx context.Context, key record.Key) error {
	task, now := e.tasks[key.Table], e.cluster.now
	if task == nil {
		return errUnsupported
	}
	return service.RecoverPanic(func() error {
		job, err := task(e.cluster, key, now)
		if err != nil {
			return err
		}
		finish := job(ctx)
		return e.cluster.run(func(r record.Reader) (record.Mutation, error) { return finish.Rule(r, key, now) })
	})
}

// CheckMerge returns the issue of reading a merged number whose chain leads to no valid record, and otherwise nil.
func (e *Engine) CheckMerge(subject record.Subject) *fhir.Issue {
	n := fhir.Number(subject)
	for hop := range people.MaxHops {
		_, err := e.rules.Read(e.cluster, access.Caller{Mode: access.Application}, n)
		moved, merged := errors.AsType[*people.SupersededError](err)
		switch {
		case merged:
			n = moved.By
		case hop == 0:
			return nil
		default:
			return e.issueOf(err)
		}
	}
	return e.issueOf(people.ErrCircle)
}

// Add adds the records of a subject that the engine does not have.
func (e *Engine) Add(subject record.Subject, versions []Version) {
	e.cluster.set(subject, versions)
	e.cluster.forgetDocuments()
}

// CheckDuplicates flags the possible duplicates among the engine's patients.
func (e *Engine) CheckDuplicates(ctx context.Context) error {
	subjects := e.cluster.subjects
	patients, documents := make([][]byte, len(subjects)), make([]index.Document, len(subjects))
	for i, subject := range subjects {
		if v := e.cluster.find(people.Key(fhir.Number(subject))); v != nil {
			patients[i], documents[i] = v.Body, v.Document
		}
	}
	for i, needed := range e.rules.NeedChecks(patients, documents) {
		if !needed {
			continue
		}
		if err := errors.Join(ctx.Err(), e.runTask(ctx, record.Key{Subject: subjects[i], Table: record.Quality})); err != nil {
			return err
		}
	}
	return e.runDue(ctx)
}

// AddDuplicates flags a patient's near matches, which the engine need not have. It must follow CheckDuplicates, which
// would remove those that it cannot read.
func (e *Engine) AddDuplicates(subject record.Subject, others []fhir.Number) error {
	return e.update(subject, func(tx *txn.Tx) error { return e.rules.AddDuplicates(tx, others, e.cluster.now) })
}

// Resident returns the details for near matches of the Patient among a subject's records. They are empty if there is
// none, or no search can find it.
func (e *Engine) Resident(versions []Version) (matching.Resident, error) {
	for i := range versions {
		if v := &versions[i]; v.Key.Table == record.Demographics && len(v.Document) > 0 {
			return matching.ResidentOf(v.record(), e.cluster.now)
		}
	}
	return matching.Resident{}, nil
}

// PostponeChecks leaves the duplicate checks of the engine's patients to the cluster.
func (e *Engine) PostponeChecks() error {
	for _, subject := range e.cluster.subjects {
		if err := e.update(subject, func(tx *txn.Tx) error { return e.rules.RequestCheck(tx, e.cluster.now) }); err != nil {
			return err
		}
	}
	return nil
}

// TakeHistory returns the versions that have become history since the previous call.
func (e *Engine) TakeHistory() []Version {
	replaced := e.cluster.replaced
	e.cluster.replaced = nil
	return replaced
}

// Drain passes the newest versions of each subject's records to visit, and empties the engine.
func (e *Engine) Drain(visit func(record.Subject, []Version) error) error {
	defer e.cluster.reset()
	for _, subject := range e.cluster.subjects {
		if err := visit(subject, e.cluster.records[subject]); err != nil {
			return err
		}
	}
	return nil
}

// BirthDate returns the full birth date of the Patient among a subject's records. If there is none it returns "", and
// the subject can have no duplicates.
func BirthDate(versions []Version) string {
	for i := range versions {
		if versions[i].Key.Table == record.Demographics {
			if birth := fhir.StringField(versions[i].Body, "birthDate"); len(birth) == len(time.DateOnly) {
				return birth
			}
		}
	}
	return ""
}
