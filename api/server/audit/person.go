package audit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// prefix is where people ask who looked at their record.
const prefix = "/access-record/FHIR/R4"

// MostShown bounds the accesses of one answer. A person whom others looked at more often asks for a shorter time.
const MostShown = 200

var words = fhir.SpineWords

// table is who may do what. Auditors ask the admin port, which shows more.
var table = access.Table{{Operation: "FindAccesses", Patient: access.Own, APIs: []string{"access-record"}}}

// ParseOwn reads the parameters of a patient's question: patient, which has to be the
// caller, and date, up to twice, as ge or le and a day or an instant.
func ParseOwn(parameters map[string][]string, caller access.Caller, now time.Time) (q Question, err error) {
	for name := range parameters {
		if name != "patient" && name != "date" {
			return q, words.BadValue("Unsupported parameter - '" + fhir.Shortened(name) + "'")
		}
	}
	number, ok := fhir.ParseNumber(strings.TrimPrefix(strings.Join(parameters["patient"], ","), systemNumber+"|"))
	switch {
	case !ok:
		return q, words.InvalidNumber()
	case string(number) != caller.Patient:
		return q, words.Forbidden("Only a patient may ask who looked at their own record")
	}
	q = Question{Person: record.Subject(number), From: now.AddDate(-100, 0, 0), To: now.Add(time.Hour)} // clocks of nodes differ
	for _, date := range parameters["date"] {
		if !q.bound(date) {
			return q, words.InvalidValue(date, "date")
		}
	}
	if q.From.After(q.To) {
		return q, words.BadValue("The dates leave no time between them")
	}
	return q, nil
}

// bound bounds the time by one date, and reports whether it is one.
func (q *Question) bound(date string) bool {
	at, after := strings.CutPrefix(date, "ge")
	at, before := strings.CutPrefix(at, "le")
	if after == before {
		return false
	}
	first, err := time.Parse(time.DateOnly, at)
	last := first.Add(24*time.Hour - time.Microsecond)
	if err != nil {
		if first, err = time.Parse(time.RFC3339, at); err != nil {
			return false
		}
		last = first
	}
	if after {
		q.From = first
	} else {
		q.To = last
	}
	return true
}

// TooMany: more accesses than are shown at once.
func TooMany() error {
	return words.Coded(400, "too-costly", "TOO_MANY_RESULTS", "Too many results",
		fmt.Sprintf("There are more than %d accesses: ask for a shorter time with 'date'", MostShown))
}

// PersonView is what a person is told of the accesses to their record: the one place that says so. They are told
// when, which service, organisation and application. What they are not told is left out before anything is
// counted, so that no count tells of it.
//
// Their own questions and reads are told too, as somebody else may have made them with their login, but only as
// far as others' accesses leave room: so a client that asks each day is never refused for having asked.
type PersonView struct {
	numbers     []record.Subject
	others, own []Record
	known       map[string]struct{} // events by id: one access may be found under several numbers
	since       time.Time           // see Continue
	next        string
}

// NewPersonView makes the view of a person with these numbers.
func NewPersonView(numbers []record.Subject) *PersonView {
	return &PersonView{numbers: numbers, known: map[string]struct{}{}}
}

// Add takes the next access. It returns false when there are more than can be told.
func (v *PersonView) Add(r *Record) bool {
	id := EventID(r.Log, r.Number)
	if _, known := v.known[id]; known {
		return true
	}
	told, ok := v.told(*r)
	if !ok {
		return true
	}
	if told.Patient == "" {
		v.known[id] = struct{}{}
		v.others = append(v.others, told)
		return len(v.others) <= MostShown
	}
	if v.own = append(v.own, told); len(v.own) >= 2*MostShown {
		v.trim()
	}
	return true
}

// AddExtract takes an extract that the person was in. The log has one line for all of its people, which names none. Like the
// person's own accesses, extracts are told as far as others leave room: one each day must not make the question too wide.
func (v *PersonView) AddExtract(e service.Extracted, person record.Subject) {
	r := Record{Log: "extracts", Number: uint64(e.Time.UnixMilli()), Entry: Entry{
		Time: e.Time.UnixMicro(), Mode: string(access.Application), Application: e.Application, Organisation: e.Organisation,
		Service: "bulk", Operation: "Export", Subjects: []record.Subject{person}, Status: 200,
	}}
	if e.Anonymous {
		r.Operation, r.Reason = "ExportWithoutName", "without name"
	}
	v.own = append(v.own, r)
}

// told is an access as the person is told of it; false when they are not.
//
//   - Questions about child protection: who lives with a child may be who it has to be protected from.
//   - Refusals of callers who were not identified: nobody looked, and anybody could write to the person so.
//   - Members of staff, other patients, and the reasons that clients gave: free text may name anybody.
func (v *PersonView) told(r Record) (Record, bool) {
	if r.Service == "safeguarding" || r.Mode == "" && r.Status >= 400 {
		return r, false
	}
	r.User, r.Role, r.Source, r.Request, r.Reason = "", "", "", "", ""
	if strings.Contains(r.Code, ".") { // the name of an error in this program, where the answer had no code
		r.Code = "not answered"
		if r.Status < 500 {
			r.Code = "refused"
		}
	}
	if !slices.Contains(v.numbers, record.Subject(r.Patient)) {
		r.Patient = ""
	}
	return r, true
}

// trim keeps the newest of the person's own accesses.
func (v *PersonView) trim() {
	slices.SortStableFunc(v.own, newerFirst)
	v.own = slices.CompactFunc(v.own, func(a, b Record) bool { return a.Log == b.Log && a.Number == b.Number })
	v.own = v.own[:min(len(v.own), MostShown)]
}

func newerFirst(a, b Record) int {
	return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(a.Log, b.Log), cmp.Compare(b.Number, a.Number))
}

// Continue has the answer end at a moment, since not all accesses of before it were looked for, and say where the others are
// asked for. asked and dates are those of the question.
func (v *PersonView) Continue(since time.Time, asked record.Subject, dates []string) {
	question := url.Values{"patient": {systemNumber + "|" + string(asked)}}
	for _, date := range dates {
		if strings.HasPrefix(date, "ge") {
			question.Add("date", date)
		}
	}
	question.Add("date", "le"+since.UTC().Format(time.RFC3339))
	v.since, v.next = since, prefix+"/AuditEvent?"+question.Encode()
	before := func(r Record) bool { return !time.UnixMicro(r.Time).After(since) }
	v.others, v.own = slices.DeleteFunc(v.others, before), slices.DeleteFunc(v.own, before)
}

// Answer makes the searchset, the newest first.
func (v *PersonView) Answer() (fhir.Answer, error) {
	if len(v.others) > MostShown {
		return fhir.Answer{}, TooMany()
	}
	v.trim()
	records := append(v.others, v.own[:min(len(v.own), MostShown-len(v.others))]...)
	slices.SortStableFunc(records, newerFirst)
	type mode struct {
		Mode string `json:"mode"`
	}
	type entry struct {
		Resource json.RawMessage `json:"resource"`
		Search   *mode           `json:"search,omitempty"`
	}
	type link struct {
		Relation string `json:"relation"`
		URL      string `json:"url"`
	}
	bundle := struct {
		ResourceType string  `json:"resourceType"`
		Type         string  `json:"type"`
		Total        *int    `json:"total,omitempty"` // of all there are
		Link         []link  `json:"link,omitempty"`
		Entry        []entry `json:"entry"` // there and empty when nothing is found: apps go through it at once
	}{ResourceType: "Bundle", Type: "searchset", Entry: []entry{}}
	for i := range records {
		event, err := AppendEvent(nil, &records[i])
		if err != nil {
			return fhir.Answer{}, fmt.Errorf("audit: %w", err)
		}
		bundle.Entry = append(bundle.Entry, entry{Resource: event})
	}
	if v.next == "" {
		total := len(records)
		bundle.Total = &total
	} else {
		bundle.Link = []link{{"next", v.next}}
		// Said in words too, for clients that follow no links.
		at := v.since.UTC().Format(time.RFC3339)
		bundle.Entry = append(bundle.Entry, entry{fhir.OutcomeJSON(&fhir.Issue{Severity: "warning", Type: "incomplete",
			Diagnostics: "Accesses until " + at + " are not in this answer: ask for them with 'date=le" + at + "'"}), &mode{"outcome"}})
	}
	body, err := json.Marshal(bundle)
	return fhir.Answer{Status: 200, Body: body}, err
}
