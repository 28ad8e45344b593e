package immunisations

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxRecords limits the records under one NHS number, including deleted ones.
const maxRecords = 2000

// errNotCurrent means that the record is deleted, so that restoring it needs an alias placement.
var errNotCurrent = errors.New("immunisations: the record is not current")

// change is one write of a vaccination, with the data that its transactions need from other shards.
type change struct {
	*server
	call    service.Call
	request record.RequestID
	person  record.Subject
	// holder describes the surviving NHS number, and practice is the ODS code of the patient's practice.
	holder   people.Holder
	practice string
	// numbers lists all of the patient's NHS numbers.
	numbers []fhir.Number
	// signalID is empty for a change that sends no signal.
	signalID string
	// move is set if the change supplies the NHS number of an unidentified record.
	move move
	// restores is set for a PUT, whose body may come from a redacted read.
	restores bool
	// withholds is set if the draft must stay out of the patient's record; see vaccination.withheld.
	withholds bool
	// loads is set for a line of a load, which may be older than a client's change.
	loads bool
	// If set, published is the meta.lastUpdated of the message that the change stores, and withdrawers lists the
	// suppliers that may have withdrawn its dose.
	published   time.Time
	withdrawers []string
}

// begin prepares a call's change to the vaccinations under an NHS number or a placeholder.
func (s *server) begin(ctx context.Context, c service.Call, n fhir.Number, request record.RequestID) (*change, error) {
	c.Audit().AddPatient(record.Subject(n))
	ch, err := s.changeOf(ctx, n, request)
	if err != nil {
		return nil, err
	}
	ch.call = c
	return ch, nil
}

// changeOf is like begin, but the change belongs to no call. A change under a placeholder sends no signal.
func (s *server) changeOf(ctx context.Context, n fhir.Number, request record.RequestID) (*change, error) {
	if isPlaceholder(record.Subject(n)) {
		return &change{server: s, request: request, person: record.Subject(n)}, nil
	}
	signalID, err := service.NewUUID(s.env.Random)
	if err != nil {
		return nil, err
	}
	ch := &change{server: s, request: request, person: record.Subject(n), signalID: signalID}
	return ch, s.env.Store.Within(0).Each(ctx, n, func(r record.Reader, holder people.Holder) error {
		ch.numbers = append(ch.numbers, holder.Number)
		if holder.Into != "" {
			return nil
		}
		patient, _, err := r.Get(people.Key(holder.Number))
		ch.holder, ch.practice = holder, people.CurrentPractice(patient.Body, s.env.Now())
		return err
	})
}

// moveTo makes the change apply under a subject, and reports whether it did. It does so only for the same patient.
func (ch *change) moveTo(subject record.Subject) bool {
	if slices.Contains(ch.numbers, fhir.Number(subject)) {
		ch.person = subject
	}
	return ch.person == subject
}

// renumbered returns the draft with the change's NHS number, if it names another of the patient's. A record stays under
// the number that it was created for.
func (ch *change) renumbered(d draft) draft {
	if record.Subject(d.person) == ch.person || !slices.Contains(ch.numbers, d.person) {
		return d
	}
	d.person, d.resource = fhir.Number(ch.person), d.resource.Clone()
	for _, contained := range d.resource.Get("contained").List() {
		if contained.Get("resourceType").Str() == "Patient" {
			contained.Get("identifier").At(0).Set("value", fhir.NewString(string(d.person)))
		}
	}
	return d
}

// write stores the version that follows old. If d is nil, it marks the record as deleted.
func (ch *change) write(tx *txn.Tx, old vaccination, d *draft, status int) error {
	if ch.loads && old.changedByClient() {
		return undoesClientsChange()
	}
	next, action := old, "DELETE"
	next.loaded, next.withheld = ch.loads, ch.withholds
	next.deleted, next.supplier, next.move = d == nil, ch.call.Caller().Application, ch.move
	if d != nil {
		if err := ch.rejectWithdrawn(tx, ch.person, *d); err != nil {
			return err
		}
		if ch.restores && old.version != 0 {
			stored, err := old.resource()
			if err != nil {
				return err
			}
			hidden := ch.holder.Restrictions.For(ch.call.Caller())
			d = &draft{immunizationRule.Restore(hidden, stored, d.resource), d.person, d.vaccine}
		}
		next.version = tx.NextVersion(next.record.Key, next.version)
		next.identifier, next.vaccine = identifierOf(d.resource).name().ID, d.vaccine
		next.occurrence = d.resource.Get("occurrenceDateTime").Str()
		next.record.Body = d.stamped(old.id(), next.version).JSON()
		action = "UPDATE"
		if old.version == 0 {
			action = "CREATE"
		}
	}
	return ch.store(tx, next, action, status)
}

// store writes a record with its signal and the outcome of the request.
func (ch *change) store(tx *txn.Tx, next vaccination, action string, status int) error {
	tx.SetOutcome(ch.request,
		record.Outcome{Status: uint16(status), Version: next.version, Subject: ch.person, Note: []byte(next.id())})
	var due []record.Posting
	if next.owner != "" {
		due = append(due, record.Due(ch.env.Now().Add(moveRetry)))
	}
	vaccinations.Put(tx, next.record.Key, next, due...)
	if ch.signalID == "" {
		return nil
	}

	var practice any // null for none
	if ch.practice != "" {
		practice = ch.practice
	}
	facts := gjson.GetManyBytes(next.record.Body, `contained.#(resourceType=="Patient").birthDate`, `performer.#(actor.type=="Organization").actor.identifier.value`)
	born, _, _ := calendar.ParseDays(facts[0].Str) // already validated
	age := calendar.Age(born, next.day(), calendar.Years)
	signal, err := json.Marshal(map[string]any{
		"specversion": "1.0", "id": ch.signalID, "source": "uk.nhs.vaccinations-data-flow-management", "type": "imms-vaccination-record-change-1",
		"time": next.occurred().UTC().Format(time.RFC3339), "subject": string(ch.person), "dataref": ch.url(next.id()),
		"filtering": map[string]any{
			"generalpractitioner": practice, "sourceorganisation": fhir.Truncate(facts[1].Str), "sourceapplication": next.supplier,
			"subjectage": age, "immunisationtype": next.vaccine, "action": action,
		},
	})
	tx.Emit(fact.Fact{Kind: fact.Signal, Subject: ch.person, Detail: signal}.Event())
	return err
}

// stamped returns the resource as it is stored.
func (d draft) stamped(id string, version uint64) *fhir.Value {
	resource := d.resource.Clone()
	meta := cmp.Or(resource.Get("meta"), fhir.NewObject())
	meta.SetFirst("versionId", fhir.NewString(strconv.FormatUint(version, 10)))
	resource.Delete("resourceType")
	resource.SetFirst("meta", meta)
	resource.SetFirst("id", fhir.NewString(id))
	resource.SetFirst("resourceType", fhir.NewString("Immunization"))
	return resource
}

// response builds the response to a change, or to its retry, from the outcome.
func (s *server) response(o record.Outcome) fhir.Response {
	a := fhir.Response{Status: int(o.Status)}
	if a.Status != 204 {
		a.Version, a.Header = o.Version, map[string]string{"E-Tag": strconv.FormatUint(o.Version, 10)}
	}
	if a.Status == 201 {
		a.Header["Location"] = s.url(string(o.Note))
	}
	return a
}

// transact runs a transaction on the patient, and returns its response.
func (ch *change) transact(ctx context.Context, fn txn.Func) (fhir.Response, error) {
	return ch.call.Write(ctx, ch.person, ch.request, func(tx *txn.Tx) (fhir.Response, error) {
		if err := fn(tx); err != nil || tx.Pending().IsZero() {
			return fhir.Response{Status: 200}, err
		}
		return ch.response(tx.Pending().Outcome), nil
	}, func(_ record.Reader, o record.Outcome) (fhir.Response, error) { return ch.response(o), nil })
}

// duplicate is the error for an identifier that a current record already has.
type duplicate struct {
	*fhir.Issue
	// person is the subject of that record.
	person record.Subject
}

// Unwrap returns the issue.
func (d duplicate) Unwrap() error { return d.Issue }

// place makes a draft the current record of its identifier. It restores this patient's deleted record with that
// identifier if there is one, and creates a record otherwise. A PUT, whose status is 200, restores the record with the
// draft's id. If set, check may reject restoring the record.
func (ch *change) place(ctx context.Context, d draft, status int, check func(old vaccination) error) (fhir.Response, error) {
	if ch.holder.Invalidated {
		return fhir.Response{}, invalidatedNumber()
	}
	id := idName(d.resource.Get("id").Str())
	if !fhir.IsUUID(id.ID) || !id.InSlotOf(ch.person) {
		var err error
		if id, err = alias.NewIDInSlot(ch.env.Random, id.Kind, "", ch.person); err != nil {
			return fhir.Response{}, err
		}
	}
	var outcome record.Outcome
	identifier := identifierOf(d.resource)
	making := alias.CreateSpec{Name: identifier.name(), Person: ch.person, Request: ch.request}
	making.Exists = func(tx *txn.Tx, n alias.Name, person record.Subject) (bool, error) {
		s, err := loadByIdentifier(tx, person, n)
		return s.current(), err
	}
	making.Create = func(tx *txn.Tx, n alias.Name, attempt alias.Attempt) error {
		old, err := loadByIdentifier(tx, ch.person, n)
		if restored := d.resource.Get("id").Str(); err == nil && status == 200 && old.deleted && old.id() != restored {
			// A record that moved here from a placeholder has taken over the identifier since.
			if old, err = load(tx, vaccinations.Key(ch.person, restored)); err == nil {
				ch.link(tx, n, restored)
			}
		}
		switch {
		case err != nil:
		case status == 200 && old.owner != "":
			err = errMoved
		case old.record.Version == 0, old.deleted && old.owner != "":
			old = vaccination{record: record.Record{Key: vaccinations.Key(ch.person, id.ID)}}
			err = ch.register(tx, id, n)
		case old.deleted && check != nil:
			err = check(old)
		}
		old.attempt = attempt
		if err == nil {
			err = ch.write(tx, old, &d, status)
		}
		outcome = tx.Pending().Outcome
		return err
	}
	placement, err := alias.NewPlacement(making, ch.env.Random, ch.env.Now())
	if err != nil {
		return fhir.Response{}, err
	}
	placement.Join(ch.env.Cluster.SameShard)
	if err := ch.call.Store().RunProcedure(ctx, placement); err != nil && !placement.Ended() {
		return fhir.Response{}, err
	}
	replay, err := placement.Result()
	if taken := new(alias.TakenError); errors.As(err, &taken) {
		text := fmt.Sprintf("The provided identifier: %s#%s is duplicated", fhir.Truncate(identifier.system), fhir.Truncate(identifier.value))
		return fhir.Response{}, duplicate{newIssue(422, "duplicate", text), taken.Person}
	}
	return ch.response(*cmp.Or(replay, &outcome)), err
}

func invalidatedNumber() error { return invariant(numberPath + " is not a valid NHS number") }

func tooManyRecords() error {
	return newIssue(422, "too-costly", fmt.Sprintf("The person has %d Immunization records, which is the limit", maxRecords))
}

// count increments the number of the patient's records, which is the version of an empty record, and returns it.
func (ch *change) count(tx *txn.Tx) uint64 {
	return tx.Put(record.Write{Key: identifierKey(ch.person, alias.Name{})})
}

// link maps a supplier's identifier to the ID of one of the patient's records.
func (ch *change) link(tx *txn.Tx, identifier alias.Name, id string) {
	tx.Put(record.Write{Key: identifierKey(ch.person, identifier), Body: []byte(id)})
}

// register counts a new record, and maps its ID and its identifier to it.
func (ch *change) register(tx *txn.Tx, id, identifier alias.Name) error {
	if ch.count(tx) > maxRecords {
		return tooManyRecords()
	}
	ch.link(tx, identifier, id.ID)
	tx.Require(vaccinations.Key(ch.person, id.ID), 0)
	err := alias.Add(tx, id, ch.person)
	if errors.Is(err, alias.ErrContended) { // only a load can supply an ID that is in use
		return newIssue(422, "duplicate", "The id "+id.ID+" is that of a record with another identifier")
	}
	return err
}

// put creates or replaces the record with the draft's identifier, and skips the write if nothing changes. If set,
// replaces can reject the replacement.
func (ch *change) put(ctx context.Context, d draft, replaces func(old vaccination) error) (fhir.Response, error) {
	resp, err := ch.place(ctx, d, 201, replaces)
	if taken := (duplicate{}); !errors.As(err, &taken) || !ch.moveTo(taken.person) {
		return resp, err
	}
	d = ch.renumbered(d)
	return ch.transact(ctx, func(tx *txn.Tx) error {
		old, err := loadByIdentifier(tx, ch.person, identifierOf(d.resource).name())
		if err == nil && (!old.current() || old.owner != "") {
			err = alias.ErrContended // deleted or moved between the two transactions
		}
		if err == nil && replaces != nil {
			err = replaces(old)
		}
		if err != nil {
			return err
		}
		resource, err := old.resource()
		if err != nil || fhir.Equal(resource, d.stamped(old.id(), old.version)) {
			return err
		}
		return ch.write(tx, old, &d, 200)
	})
}

// remove deletes the record that find returns, and then releases its identifier.
func (ch *change) remove(ctx context.Context, find func(*txn.Tx) (vaccination, error)) (fhir.Response, error) {
	var gone vaccination
	resp, err := ch.transact(ctx, func(tx *txn.Tx) (err error) {
		if gone, err = find(tx); err != nil {
			return err
		}
		return ch.write(tx, gone, nil, 204)
	})
	if err == nil && gone.identifier != "" {
		name := identifier{}.name()
		name.ID = gone.identifier
		// An alias that is left behind is taken over by the next record with that identifier.
		_ = ch.call.Store().RunProcedure(ctx, alias.NewRemoval(name, alias.Alias{Attempt: gone.attempt, Person: ch.person}))
	}
	return resp, err
}
