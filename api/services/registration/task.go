package registration

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

// The kinds of Task, and the system of their codes.
const (
	codeSystem  = "urn:vertebra:task"
	application = "gp-registration"
	transfer    = "record-transfer"
)

// The statuses that a Task can have.
const (
	requested  = "requested"
	inProgress = "in-progress"
	completed  = "completed"
	rejected   = "rejected"
	cancelled  = "cancelled"
	failed     = "failed"
)

const (
	day = 24 * time.Hour
	// An application fails after decisionTime, and a transfer is overdue after transferTime.
	decisionTime, transferTime = 28 * day, 8 * day
	// retentionYears is how long a Task is kept after it has ended.
	retentionYears = 8
)

var taskRule = visibility.Rule{Type: "Task", Unrestricted: visibility.Read}

// Visibility returns the visibility rule of Tasks.
func Visibility() []visibility.Rule { return []visibility.Rule{taskRule} }

// task is one version of a Task. Its resource is shared between the runs of a transaction, so change only a clone.
type task struct {
	id      string
	version uint64
	// created is distinct for each of a patient's Tasks, and orders them.
	created  time.Time
	resource *fhir.Value
	// under is the NHS number under which this version is stored.
	under record.Subject
}

var tasks = txn.Table[task]{
	ID: record.RegistrationTasks, KeepHistory: true,
	Encode: func(t task, w *record.Write) error {
		w.Attributes = binary.AppendVarint(nil, t.created.UnixMicro())
		w.Body, w.Document = t.resource.JSON(), t.document(w.Key.Subject)
		for _, p := range profile().Postings(w.Document) {
			w.Postings = append(w.Postings, record.Posting(p))
		}
		return nil
	},
	Decode: func(rec record.Record) (task, error) {
		created, _ := binary.Varint(rec.Attributes)
		resource, err := rest.Decode(rec.Body)
		under := record.Subject(strings.Clone(string(rec.Key.Subject)))
		return task{strings.Clone(rec.Key.Rest), rec.Version, time.UnixMicro(created), resource, under}, err
	},
}

func idName(id string) alias.Name { return alias.Name{Kind: taskRule.Type, ID: id} }

func (t task) status() string { return t.resource.Get("status").Str() }

func (t task) kind() string {
	for _, coding := range t.resource.Get("code").Get("coding").List() {
		if coding.Get("system").Str() == codeSystem {
			return coding.Get("code").Str()
		}
	}
	return ""
}

// organisation returns the ODS code of the "owner" or the "requester", or "".
func (t task) organisation(role string) string {
	return strings.ToUpper(t.resource.Get(role).Get("identifier").Get("value").Str())
}

func (t task) isOpen() bool { return t.status() == requested || t.status() == inProgress }

func (t task) isOpenApplication() bool { return t.kind() == application && t.isOpen() }

// with returns a copy of the Task in which an element is set, or removed if value is nil.
func (t task) with(name string, value *fhir.Value) task {
	t.resource = t.resource.Clone()
	if value == nil {
		t.resource.Delete(name)
	} else {
		t.resource.Set(name, value)
	}
	return t
}

func (t task) withStatus(status string, reason *fhir.Value) task {
	return t.with("status", fhir.NewString(status)).with("statusReason", reason)
}

// shownFor returns the Task as it is shown for the patient with a surviving number. A version that was written during
// a merge names the survivor of that time, who may be another person by now.
func (t task) shownFor(survivor fhir.Number) task {
	if named := t.resource.Get("for").Get("identifier").Get("value").Str(); named != string(t.under) {
		t.resource = t.resource.Clone()
		t.resource.Get("for").Get("identifier").Set("value", fhir.NewString(string(survivor)))
	}
	return t
}

// deadline returns when the server next changes an open Task. It reports false if it never will.
func (t task) deadline() (time.Time, bool) {
	if t.kind() == application {
		return t.created.Add(decisionTime), t.isOpen()
	}
	return t.created.Add(transferTime), t.isOpen() && t.resource.Get("businessStatus") == nil
}

// save stores the next version of a Task under the transaction's subject, and notifies its organisations except for
// the one named by actor. The transaction must have read the subject's Tasks.
func (t task) save(tx *txn.Tx, survivor fhir.Number, actor string, now time.Time) task {
	t = t.with("lastModified", rest.Instant(now))
	t.version, t.under = tx.NextVersion(tasks.Key(tx.Subject(), t.id), t.version), tx.Subject()
	t.resource.Get("for").Get("identifier").Set("value", fhir.NewString(string(survivor)))
	rest.Stamp(t.resource, t.id, t.version, now)
	var timers []record.Posting
	if deadline, has := t.deadline(); has {
		timers = append(timers, record.Due(deadline))
	} else if !t.isOpen() {
		timers = append(timers, retention(now))
	}
	key := tasks.Key(tx.Subject(), t.id)
	tx.Version(key) // a Task from a merged number must still be absent here
	tasks.BlindPut(tx, key, t.version, t, timers...)
	announce(tx, t, actor, now)
	return t
}

func retention(now time.Time) record.Posting {
	return record.Due(calendar.AddYears(now, retentionYears))
}

// taskSet holds the newest version of each of a patient's Tasks, by ID.
type taskSet map[string]task

// add adds the Tasks under one NHS number. It skips the guard, pending changes, and the empty records that earlier
// releases left behind at a merge.
func (all taskSet) add(r record.Reader, under people.Holder) error {
	for rec, err := range r.Scan(record.Subject(under.Number), tasks.ID) {
		if err != nil {
			return err
		}
		if len(rec.Body) == 0 || isPendingChange(rec.Key) || rec.Version <= all[rec.Key.Rest].version {
			continue
		}
		t, err := tasks.Value(rec)
		if err != nil {
			return err
		}
		all[t.id] = t
	}
	return nil
}

// refreshed returns a copy of the set with the current Tasks of the transaction's subject. The transaction then conflicts
// with any change to them, and with a new application.
//
// Guard: a new application advances guardKey, and a new transfer changes its application.
func (all taskSet) refreshed(tx *txn.Tx) (taskSet, error) {
	current := taskSet{}
	maps.Copy(current, all)
	tx.Version(guardKey(tx.Subject()))
	return current, current.add(tx, people.Holder{Number: fhir.Number(tx.Subject())})
}

func guardKey(patient record.Subject) record.Key { return tasks.Key(patient, "") }

func (all taskSet) newestFirst() []task {
	return slices.SortedFunc(maps.Values(all), func(a, b task) int {
		return cmp.Or(b.created.Compare(a.created), cmp.Compare(a.id, b.id))
	})
}

// create stores a new Task of the patient. id must be in the slot of the transaction's subject.
func (a applicant) create(tx *txn.Tx, id alias.Name, resource *fhir.Value, actor string, now time.Time) (task, error) {
	t := task{id: id.ID, created: now.Truncate(time.Microsecond), resource: resource}
	for _, other := range a.tasks {
		if !t.created.After(other.created) {
			t.created = other.created.Add(time.Microsecond)
		}
	}
	return t.with("authoredOn", rest.Instant(now)).save(tx, a.Number, actor, now), alias.Add(tx, id, tx.Subject())
}

// cancelApplications cancels the open applications under the transaction's subject on behalf of the server.
func (all taskSet) cancelApplications(tx *txn.Tx, survivor fhir.Number, reason string, now time.Time) {
	for _, t := range all.newestFirst() {
		if t.isOpenApplication() && t.under == tx.Subject() {
			t.withStatus(cancelled, fhir.Object("text", reason)).save(tx, survivor, "", now)
		}
	}
}
