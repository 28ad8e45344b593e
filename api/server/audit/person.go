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
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// prefix is the base path of the access record service.
const prefix = "/access-record/FHIR/R4"

// MaxResults limits the accesses in one response. A patient with more accesses by others must ask for pages.
const MaxResults = 200

var errorCodes = fhir.SpineCodes

// table is the service's access policy. Auditors use the admin port, which returns more detail.
var table = access.Policy{{Operation: "FindAccesses", Patient: access.OwnRecord, APIs: []string{"access-record"}}}

// parsePatientQuery parses a patient's query. The patient parameter must be the caller. Each date parameter is ge or le followed
// by a day or an instant.
func parsePatientQuery(parameters map[string][]string, caller access.Caller, now time.Time) (q Query, err error) {
	for name := range parameters {
		if name != "patient" && name != "date" {
			return q, errorCodes.BadValue("Unsupported parameter - '" + fhir.Truncate(name) + "'")
		}
	}
	number, ok := fhir.ParseNumber(strings.TrimPrefix(strings.Join(parameters["patient"], ","), systemNumber+"|"))
	switch {
	case !ok:
		return q, errorCodes.InvalidNumber()
	case string(number) != caller.Patient:
		return q, errorCodes.Forbidden("Only a patient may ask who looked at their own record")
	}
	q = Query{Person: record.Subject(number), From: now.AddDate(-100, 0, 0), To: now.Add(time.Hour)} // allow for clock skew
	for _, date := range parameters["date"] {
		if !q.bound(date) {
			return q, errorCodes.InvalidValue(date, "date")
		}
	}
	if q.From.After(q.To) {
		return q, errorCodes.BadValue("The dates leave no time between them")
	}
	return q, nil
}

// bound applies one date parameter to q, and reports whether it is valid.
func (q *Query) bound(date string) bool {
	at, after := strings.CutPrefix(date, "ge")
	at, before := strings.CutPrefix(at, "le")
	if after == before {
		return false
	}
	first, err := time.Parse(time.RFC3339, at)
	last := first
	if day, isDay := calendar.ParseDay(at); isDay {
		first, last = day.Start(), day.End().Add(-time.Microsecond)
	} else if err != nil {
		return false
	}
	if after {
		q.From = first
	} else {
		q.To = last
	}
	return true
}

// TooMany returns the error for a query that matches more than MaxResults accesses.
func TooMany() error {
	return errorCodes.Coded(400, "too-costly", "TOO_MANY_RESULTS", "Too many results",
		fmt.Sprintf("There are more than %d accesses: ask for a shorter time with 'date'", MaxResults))
}

// PersonView builds the response that shows patients the accesses to their record, and is the only code that decides
// their visibility. A patient sees the time, service, organisation and application. Hidden entries are dropped before
// counting, so no count reveals them.
//
// The patient's own accesses are included, because they may reveal a stolen login. They only fill the space that other
// accesses leave, so daily polling never exceeds the limit.
type PersonView struct {
	numbers     []record.Subject
	pharmacies  *pharmacies // nil unless the patient is restricted
	others, own []Record
	known       map[string]struct{} // event IDs seen, because an access may be under several numbers
	since       time.Time           // see Continue
	next        string
	// If set, links replaces next. partial marks a page, which has no total.
	links   []fhir.Link
	partial bool
}

// NewPersonView returns an empty view for the patient with the given NHS numbers.
func NewPersonView(numbers []record.Subject) *PersonView {
	return &PersonView{numbers: numbers, known: map[string]struct{}{}}
}

// Add adds an access. It returns false once there are too many to show.
func (v *PersonView) Add(r *Record) bool {
	id := EventID(r.Log, r.Number)
	if _, known := v.known[id]; known {
		return true
	}
	redacted, ok := v.redact(*r)
	if !ok {
		return true
	}
	if !isOwn(&redacted) {
		v.known[id] = struct{}{}
		v.others = append(v.others, redacted)
		return len(v.others) <= MaxResults
	}
	if v.own = append(v.own, redacted); len(v.own) >= 2*MaxResults {
		v.trim()
	}
	return true
}

// AddExport adds a bulk export that included the patient. The audit log has only one entry per export, without
// patients. Like the patient's own accesses, exports only fill spare space, so a daily export cannot exceed the limit.
func (v *PersonView) AddExport(e service.PastExport, person record.Subject) {
	v.own = append(v.own, exportRecord(e, person))
}

func exportRecord(e service.PastExport, person record.Subject) Record {
	r := Record{Log: "extracts", Number: uint64(e.Time.UnixMilli()), Entry: Entry{
		Time: e.Time.UnixMicro(), Mode: string(access.Application), Application: e.Application, Organisation: e.Organisation,
		Service: "bulk", Operation: "Export", Subjects: []record.Subject{person}, Status: 200,
	}}
	if e.Anonymous {
		r.Operation, r.Reason = "ExportWithoutName", "without name"
	}
	return r
}

// redact returns r as the patient may see it, or false if it is hidden.
//
//   - Child protection queries are hidden, because the child may need protection from a member of the household.
//   - Rejected unauthenticated requests are hidden, because they read nothing and would let anyone add entries.
//   - Staff, other patients and stated reasons are removed, because free text may identify a third party.
//   - A proxy is named only to the patient for whom they acted.
//   - The organisation and the application are removed if the request was about another patient, or if they are a
//     restricted patient's pharmacy.
func (v *PersonView) redact(r Record) (Record, bool) {
	if r.Service == "safeguarding" || r.Mode == "" && r.Status >= 400 {
		return r, false
	}
	ownProxy := r.Mode == modeProxy && slices.Contains(v.numbers, record.Subject(r.Role))
	if !r.isAbout(v.numbers) || v.pharmacies.made(&r.Entry) {
		r.Organisation, r.Application = "", ""
	}
	r.User, r.Role, r.Source, r.Request, r.Reason, r.About = "", "", "", "", "", ""
	if strings.Contains(r.Code, ".") { // a Go error name, used when the response had no code
		r.Code = "not answered"
		if r.Status < 500 {
			r.Code = "refused"
		}
	}
	if !ownProxy && !slices.Contains(v.numbers, record.Subject(r.Patient)) {
		r.Patient = ""
	}
	return r, true
}

// trim keeps the newest of the person's own accesses: one more than can be shown, to detect whether any is omitted.
func (v *PersonView) trim() {
	slices.SortStableFunc(v.own, newerFirst)
	v.own = slices.CompactFunc(v.own, func(a, b Record) bool { return a.Log == b.Log && a.Number == b.Number })
	v.own = v.own[:min(len(v.own), MaxResults+1)]
}

func newerFirst(a, b Record) int {
	return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(a.Log, b.Log), cmp.Compare(b.Number, a.Number))
}

// Continue marks the response as partial. It drops the accesses up to since, where the search is incomplete, and adds a
// link to them. asked and dates are the original query's parameters.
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

// Response returns the searchset, newest first.
func (v *PersonView) Response() (fhir.Response, error) {
	if len(v.others) > MaxResults {
		return fhir.Response{}, TooMany()
	}
	v.trim()
	records := append(v.others, v.own[:min(len(v.own), MaxResults-len(v.others))]...)
	slices.SortStableFunc(records, newerFirst)
	// Apps iterate over the entries without checking that there are any.
	bundle := fhir.Bundle{Total: len(records), OmitTotal: v.partial, KeepEmptyEntry: true}
	for i := range records {
		event, err := AppendEvent(nil, &records[i])
		if err != nil {
			return fhir.Response{}, fmt.Errorf("audit: %w", err)
		}
		bundle.Entries = append(bundle.Entries, fhir.Entry{Resource: event})
	}
	if v.next != "" {
		bundle.OmitTotal, bundle.Links = true, []fhir.Link{{Relation: "next", URL: v.next}}
		// Also add a warning, for clients that ignore links.
		at := v.since.UTC().Format(time.RFC3339)
		warning := fhir.OutcomeJSON(&fhir.Issue{Severity: "warning", Type: "incomplete",
			Diagnostics: "Accesses until " + at + " are not in this answer: ask for them with 'date=le" + at + "'"})
		bundle.Entries = append(bundle.Entries, fhir.Entry{Resource: warning, Mode: "outcome"})
	}
	if v.links != nil {
		bundle.Links = v.links
	}
	body, err := json.Marshal(json.RawMessage(bundle.JSON())) // this API escapes <, > and &
	return fhir.Response{Status: 200, Body: body}, err
}
