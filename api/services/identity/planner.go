package identity

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// planner checks a request against the patients' records, and builds its operation. It writes nothing.
type planner struct {
	*server
	store service.Store
	in    *parameters
	op    operation
	// For a preview: what the user should know, and the elements in which two Patients differ.
	warnings, differences []string
	// seen holds each number that the plan has read.
	seen []number
}

// number is the state of one NHS number when an operation is planned.
type number struct {
	people.Holder
	patient              []byte
	version, lockVersion uint64
	decision             people.Decision
	listVersion          uint64
	notDuplicate         []fhir.Number
	// lostNewIdentity means that a restore has lost the new identity of this former one.
	lostNewIdentity bool
}

// person holds all numbers of a patient, starting with the one that the request names.
type person []number

// survivor returns the surviving number. It is the zero value if the merges form a cycle.
func (p person) survivor() number {
	if at := slices.IndexFunc(p, func(n number) bool { return n.Into == "" }); at >= 0 {
		return p[at]
	}
	return number{}
}

func (p person) has(n fhir.Number) bool {
	return slices.ContainsFunc(p, func(own number) bool { return own.Number == n })
}

// differsFrom reports whether the back office has recorded that any number of p and any number of other belong to two
// people. It reads the notes of both, because an erasure deletes those of one.
func (p person) differsFrom(other person) bool {
	names := func(a, b person) bool {
		return slices.ContainsFunc(a, func(n number) bool { return slices.ContainsFunc(n.notDuplicate, b.has) })
	}
	return names(p, other) || names(other, p)
}

// strictest returns the strictest confidentiality of the numbers. That of an erased one protects no patient.
func (p person) strictest() (s people.Security) {
	for _, n := range p {
		if n.decision.Kind != people.DecidedErasure {
			s = s.Stricter(n.Security)
		}
	}
	return s
}

// read reads all numbers of n's patient, and adds their locks to the plan. name is the parameter, for errors.
func (p *planner) read(ctx context.Context, n fhir.Number, name string) (all person, err error) {
	err = people.ViewFunc(p.store.View).Each(ctx, n, func(r record.Reader, h people.Holder) error {
		l, version, lockErr := locks.Get(r, lockKey(record.Subject(h.Number)))
		patient, _, patientErr := r.Get(people.Key(h.Number))
		decision, decisionErr := people.DecisionOf(r, h.Number)
		list, listErr := people.MergeListOf(r, h.Number)
		others, othersErr := people.NotDuplicates(r, h.Number)
		lost, lostErr := lacksNewIdentity(r, h.Number)
		if l.Operation != "" {
			return busy()
		}
		all = append(all, number{
			h, bytes.Clone(patient.Body), patient.Version, version, decision, list.Version, others, lost,
		})
		p.seen = append(p.seen, all[len(all)-1])
		if !slices.Contains(p.op.numbers(), h.Number) {
			p.op.Locks = append(p.op.Locks, plannedLock{h.Number, version})
		}
		return cmp.Or(lockErr, patientErr, decisionErr, listErr, othersErr, lostErr)
	})
	switch err = ignoreCircle(err); {
	case err != nil:
	case !all[0].Known:
		err = rest.Error(404, "not-found", "No patient has the NHS number in "+name)
	case p.repeatsNewIdentity(all):
	case all[0].decision.IsFinal():
		err = rest.BusinessRule("The NHS number in " + name + " has been invalidated for good")
	case all.survivor().decision.Kind == people.DecidedErasure && p.op.Kind != kindUnmerge:
		err = rest.BusinessRule("The NHS number in " + name + " is merged into one that has been erased")
	}
	return all, err
}

// readValid is like read, but requires a surviving record that has not been invalidated.
func (p *planner) readValid(ctx context.Context, n fhir.Number, name string) (person, error) {
	all, err := p.read(ctx, n, name)
	survivor := all.survivor()
	isValid := survivor.Known && !survivor.Invalidated
	if err == nil && !isValid && !p.repeatsNewIdentity(all) {
		err = rest.BusinessRule("The NHS number in " + name + " has been invalidated, or leads to no valid record")
	}
	return all, err
}

// repeatsNewIdentity reports whether the operation replaces a new identity that a restore has lost.
func (p *planner) repeatsNewIdentity(all person) bool {
	return p.op.Kind == kindNewIdentity && all.survivor().lostNewIdentity
}

// mergedAlready returns the error for a merged number where an operation needs a surviving one.
func mergedAlready(name string) error {
	return rest.BusinessRule("The NHS number in " + name + " is merged into another: name the surviving number, or unmerge it")
}

// details validates the demographics that will replace those of a stored Patient. sent may be nil. Only an unmerge may
// correct a death.
func (p *planner) details(ctx context.Context, sent *fhir.Value, stored []byte) (json.RawMessage, error) {
	if sent == nil {
		return nil, nil
	}
	now := p.env.Now()
	details, err := p.Patients.CheckDetails(sent, now)
	if err != nil {
		return nil, err
	}
	death, died := people.DeathOf(stored), details.Get("deceasedDateTime").Str()
	withdraws := details.Get("deceasedBoolean") != nil
	if !withdraws {
		death.Date = cmp.Or(died, death.Date)
	} else {
		death.Date = ""
	}
	born := details.Get("birthDate").Str()
	birthFault, deathFault := people.CheckLifeDates(cmp.Or(born, fhir.StringField(stored, "birthDate")), death.Date, now)
	switch {
	case (died != "" || withdraws) && p.op.Kind != kindUnmerge:
		return nil, rest.Invalid("Only an unmerge can correct a death")
	case (died != "" || withdraws) && death.Formal:
		return nil, rest.BusinessRule("A registered death changes only through its registration")
	case born+died != "" && (birthFault != people.DatePossible || deathFault != people.DatePossible):
		return nil, rest.Invalid("The dates of birth and death must be in the past, and in that order")
	}
	text := details.JSON()
	if practice := people.CurrentPractice(text, now); practice != "" {
		closed, err := p.isClosed(ctx, practice)
		if err == nil && closed {
			err = rest.BusinessRule("The practice has closed")
		}
		return text, err
	}
	return text, nil
}

func (p *planner) isClosed(ctx context.Context, practice string) (bool, error) {
	o, _, err := directory.Lookup(ctx, p.store.Within(directory.MaxAge), practice)
	return o.Inactive(p.env.Now()), err
}

// maxCounted limits the records of one kind that a preview counts under one number.
const maxCounted = 1000

// preview returns the response that describes a planned operation.
func (p *planner) preview(ctx context.Context, c service.Call) (fhir.Response, error) {
	all := []*fhir.Value{
		outcome("This is a preview, and nothing has changed", p.warnings...), parameter("status", "valueCode", "preview"),
	}
	for _, element := range p.differences {
		all = append(all, parameter("difference", "valueString", element))
	}
	for _, n := range p.op.numbers() {
		err := p.store.View(ctx, record.Subject(n), func(r record.Reader) error {
			counts, err := p.countRecords(r, n)
			all = append(all, counts...)
			if err != nil || p.op.Kind != kindMerge || n != p.op.Other {
				return err
			}
			result, err := p.previewTarget(r, c)
			all = append(all, parameter("result", "resource", result))
			return err
		})
		if err != nil {
			return fhir.Response{}, err
		}
	}
	return parametersResponse(200, append(all, parameter(stateParameter, "valueString", p.state()))...), nil
}

// countRecords returns a parameter for each kind of record under a number. A very restricted patient has none.
func (p *planner) countRecords(r record.Reader, n fhir.Number) (all []*fhir.Value, err error) {
	if p.op.Security == people.VeryRestricted || p.op.Kind != kindMerge && p.op.Kind != kindNewIdentity {
		return nil, nil
	}
	for _, kind := range p.Records {
		if kind.Table == record.Demographics || kind.Table == people.MergeListTable {
			continue
		}
		count := 0
		for rec, err := range r.Scan(record.Subject(n), kind.Table) {
			if err != nil {
				return nil, err
			}
			if isContent(rec) {
				count++
			}
			if count == maxCounted {
				break
			}
		}
		if count > 0 {
			all = append(all, parameter("records", "part", fhir.Array(numberParameter("patient-identifier", n),
				parameter("kind", "valueString", kind.Description), parameter("count", "valueInteger", count))))
		}
	}
	return all, nil
}

// previewTarget returns the target of a merge as it would be afterwards, by running its changes without applying them.
func (p *planner) previewTarget(r record.Reader, c service.Call) (*fhir.Value, error) {
	for _, change := range [...]func(*txn.Tx, time.Time) error{
		func(tx *txn.Tx, now time.Time) error { return p.Patients.SetSecurity(tx, p.op.Security, now) },
		func(tx *txn.Tx, now time.Time) error {
			return p.Patients.Correct(tx, decodeOptional(p.op.OtherDetails), false, now)
		},
	} {
		m, err := txn.Run(r, record.Subject(p.op.Other), func(tx *txn.Tx) error { return change(tx, p.env.Now()) })
		if err != nil {
			return nil, err
		}
		r = pendingReader{r, m.Writes}
	}
	return p.visiblePatient(r, c, p.op.Other)
}

// pendingReader is a reader whose Get sees writes that have not been applied.
type pendingReader struct {
	record.Reader
	writes []record.Write
}

// Get implements record.Reader.
func (r pendingReader) Get(key record.Key) (record.Record, bool, error) {
	for _, w := range r.writes {
		if w.Key == key {
			return record.Record{Key: key, Version: w.Version, Attributes: w.Attributes, Body: w.Body}, w.Version != 0, nil
		}
	}
	return r.Reader.Get(key)
}

// requireAsPlanned rejects the transaction if its number is no longer valid, or is not merged as the plan expects.
func requireAsPlanned(tx *txn.Tx, into fhir.Number) error {
	h, err := people.HolderOf(tx, fhir.Number(tx.Subject()))
	if err == nil && (h.Invalidated || h.Into != into) {
		return changed()
	}
	return err
}

// requireDeath rejects the transaction if its patient has died, or had the death withdrawn, since the plan was made.
func (op operation) requireDeath(tx *txn.Tx) error {
	patient, _, err := tx.Get(people.Key(fhir.Number(tx.Subject())))
	if err == nil && people.DeathOf(patient.Body).Dead != op.Dead {
		return changed()
	}
	return err
}

// requireSameNumbers rejects the transaction if a load has merged another number into its patient.
func (op operation) requireSameNumbers(tx *txn.Tx) error {
	list, err := people.MergeListOf(tx, op.Number)
	if err == nil && list.Version != op.ListVersion {
		return changed()
	}
	return err
}
