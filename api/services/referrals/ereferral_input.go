package referrals

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

const (
	maxShortlist    = 20
	maxCommentChars = 2000
	maxCodeBytes    = 100
)

// form reads the fields of a request to the e-Referral Service, and keeps the first error. After an error, its methods
// return values that must not be used.
type form struct{ err error }

func (f *form) fail(err error) { f.err = cmp.Or(f.err, err) }

// body parses a request body.
func (f *form) body(data []byte, resourceType string) *fhir.Value {
	resource, err := fhir.ParseJSON(data)
	if err != nil {
		f.fail(ersError(400, "structure", "INVALID_VALUE", "The body is not JSON: "+fhir.Truncate(err.Error())))
		return nil
	}
	return f.resource("resourceType", resource, resourceType)
}

func (f *form) resource(field string, v *fhir.Value, resourceType string) *fhir.Value {
	if v == nil {
		f.fail(missingValue(field))
	} else if v.Get("resourceType").Str() != resourceType {
		f.fail(invalidValue(field, "must be "+resourceType))
	}
	return v
}

// list returns the items of an optional array.
func (f *form) list(field string, v *fhir.Value) []*fhir.Value {
	if v != nil && v.Kind != fhir.KindArray {
		f.fail(invalidValue(field, "must be a list"))
	}
	return v.List()
}

// arguments holds the entries of a Parameters resource by name.
type arguments map[string][]*fhir.Value

func (f *form) arguments(resource *fhir.Value, required ...string) arguments {
	args := arguments{}
	for _, p := range f.list("parameter", resource.Get("parameter")) {
		name := p.Get("name").Str()
		args[name] = append(args[name], p)
		if name == "" {
			f.fail(missingValue("parameter.name"))
		}
	}
	for _, name := range required {
		if args[name] == nil {
			f.fail(missingValue(name))
		}
	}
	return args
}

// take removes a parameter from args and returns it, or nil if it is absent.
func (f *form) take(args arguments, name string) *fhir.Value {
	all := args[name]
	delete(args, name)
	if len(all) > 1 {
		f.fail(invalidValue(name, "must not be repeated"))
	}
	return cmp.Or(all...)
}

// code takes a coded parameter. It ignores the system, which contains a base URL.
func (f *form) code(args arguments, name string) string {
	p := f.take(args, name)
	coded := cmp.Or(p.Get("valueCoding"), p.Get("valueCodeableConcept").Get("coding").At(0))
	code := strings.TrimSpace(cmp.Or(coded.Get("code"), p.Get("valueCode")).Str())
	if p != nil && !isCode(code) {
		f.fail(invalidValue(name, fmt.Sprintf("must have a valueCoding whose code has 1 to %d bytes", maxCodeBytes)))
	}
	return code
}

func isCode(text string) bool {
	return text != "" && len(text) <= maxCodeBytes && !strings.ContainsFunc(text, unicode.IsControl)
}

// primitive takes a parameter, and returns the text of its element.
func (f *form) primitive(args arguments, name, element string, kind fhir.Kind) string {
	p := f.take(args, name)
	if v := p.Get(element); v != nil && v.Kind == kind {
		return strings.TrimSpace(v.Text)
	} else if p != nil {
		f.fail(invalidValue(name, "must have a "+element))
	}
	return ""
}

// identifierOf returns the Identifier in a parameter.
func identifierOf(p *fhir.Value) *fhir.Value {
	return cmp.Or(p.Get("valueIdentifier"), p.Get("valueReference").Get("identifier"))
}

func patientIn(id *fhir.Value) string {
	return cmp.Or(identifierIn(id, ersPatientSystem), identifierIn(id, people.NumberSystem))
}

func serviceIn(id *fhir.Value) string {
	return strings.TrimSpace(cmp.Or(identifierIn(id, ersServiceSystem), identifierIn(id, serviceSystem)))
}

func (f *form) patient(field string, id *fhir.Value) fhir.Number {
	n, ok := fhir.ReadNumber(patientIn(id))
	if !ok {
		f.fail(invalidValue(field, "must have an identifier of the system "+ersPatientSystem+" with a valid NHS number"))
	}
	return n
}

func (f *form) service(field string, id *fhir.Value) string {
	number := serviceIn(id)
	if !idPattern.MatchString(number) {
		f.fail(invalidValue(field, "must have an identifier of the system "+ersServiceSystem+" with a service's number"))
	}
	return number
}

// count parses a positive number, or returns fallback for an empty text.
func (f *form) count(field, text string, fallback, limit int) int {
	n, err := strconv.Atoi(text)
	switch {
	case text == "":
		return fallback
	case err != nil || n < 1:
		f.fail(invalidValue(field, "must be a positive whole number"))
	case n > limit:
		f.fail(inappropriateValue(field, fmt.Sprint("may be at most ", limit)))
	}
	return n
}

// query returns the parameters of a URL, of which each must be known and sent once.
func (f *form) query(sent parameters, known ...string) map[string]string {
	values := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(sent)) {
		if !slices.Contains(known, name) && name != "_format" {
			f.fail(inappropriateValue(fhir.Truncate(name), "is not a supported parameter"))
		} else if len(sent[name]) > 1 {
			f.fail(invalidValue(name, "must not be repeated"))
		}
		values[name] = strings.TrimSpace(cmp.Or(sent[name]...))
	}
	return values
}

// required returns a mandatory string.
func (f *form) required(field string, v *fhir.Value) string {
	if v == nil {
		f.fail(missingValue(field))
	} else if v.Str() == "" {
		f.fail(invalidValue(field, "must be a string"))
	}
	return strings.TrimSpace(v.Str())
}

// reference returns what follows the resource type in the only reference of a list.
func (f *form) reference(resource *fhir.Value, field, resourceType string) string {
	all := f.list(field, resource.Get(field))
	_, id, _ := strings.Cut(f.required(field+".reference", cmp.Or(all...).Get("reference")), resourceType+"/")
	if id == "" || len(all) > 1 {
		f.fail(invalidValue(field, "must have one reference to a "+resourceType))
	}
	return id
}

func (f *form) instant(resource *fhir.Value, field string) time.Time {
	at, ok := instant(f.required(field, resource.Get(field)))
	if !ok {
		f.fail(invalidValue(field, "must be a time with an offset"))
	}
	return at.Truncate(time.Microsecond).UTC() // the precision of slots
}

func (f *form) checkPriority(field, code string) {
	if code != "" && !slices.Contains(priorities, code) {
		f.fail(invalidValue(field, "must be one of "+strings.Join(priorities, ", ")))
	}
}

// parseNewReferral parses the body of $ers.createReferral. Of the search criteria it keeps only the priority and the
// specialty: the others can reveal where the patient lives.
func parseNewReferral(body []byte) (n fhir.Number, c choice, err error) {
	var f form
	args := f.arguments(f.body(body, "Parameters"), "patient", "shortlist")
	n = f.patient("patient", identifierOf(f.take(args, "patient")))
	list := f.resource("shortlist.resource", f.take(args, "shortlist").Get("resource"), "List")
	entries := f.list("shortlist.entry", list.Get("entry"))
	if len(entries) == 0 {
		f.fail(missingValue("shortlist.entry"))
	} else if len(entries) > maxShortlist {
		f.fail(inappropriateValue("shortlist.entry", fmt.Sprintf("may have %d services", maxShortlist)))
	}
	for i := 0; i < len(entries) && f.err == nil; i++ {
		field := fmt.Sprintf("shortlist.entry[%d].item", i)
		number := f.service(field, entries[i].Get("item").Get("identifier"))
		if _, twice := c.shortlisted(number); twice {
			f.fail(invalidValue(field, "repeats a service"))
		}
		c.Shortlist = append(c.Shortlist, party{Service: number})
	}
	var criteria *fhir.Value
	for _, contained := range f.list("shortlist.contained", list.Get("contained")) {
		if contained.Get("resourceType").Str() == "Parameters" {
			criteria = cmp.Or(criteria, contained)
		}
	}
	args = f.arguments(criteria, "priority")
	c.State, c.Priority, c.Specialty = stateNotBooked, f.code(args, "priority"), f.code(args, "specialty")
	f.checkPriority("priority", c.Priority)
	return n, c, f.err
}

// parseDecision parses the body of a rejection or a cancellation, whose parameters start with that noun.
func parseDecision(body []byte, noun string, by side) (decision, error) {
	var f form
	args := f.arguments(f.body(body, "Parameters"), noun+"Reason")
	d := decision{By: by, Reason: f.code(args, noun+"Reason")}
	d.Comments = f.primitive(args, noun+"Comments", "valueString", fhir.KindString)
	if utf8.RuneCountInString(d.Comments) > maxCommentChars {
		f.fail(inappropriateValue(noun+"Comments", fmt.Sprintf("may have %d characters", maxCommentChars)))
	}
	return d, f.err
}

// slotChoice is a request to book an e-referral.
type slotChoice struct {
	ubrn, version string
	service, slot string
	patient       fhir.Number
	start, end    time.Time
}

// parseSlotChoice parses the body of POST /Appointment.
func parseSlotChoice(body []byte) (b slotChoice, err error) {
	var f form
	sent := f.body(body, appointment)
	if status := f.required("status", sent.Get("status")); among("waitlist pending proposed", status) {
		f.fail(inappropriateValue("status", "must be booked: deferral is not supported"))
	} else if status != "booked" {
		f.fail(invalidValue("status", "must be booked"))
	}
	b.ubrn, b.version, _ = strings.Cut(f.reference(sent, "incomingReferral", "ReferralRequest"), "/_history/")
	b.slot = strings.ToLower(f.reference(sent, "slot", "Slot"))
	b.start, b.end = f.instant(sent, "start"), f.instant(sent, "end")
	for i, participant := range f.list("participant", sent.Get("participant")) {
		field, id := fmt.Sprintf("participant[%d].actor", i), participant.Get("actor").Get("identifier")
		switch isPatient, isService := patientIn(id) != "", serviceIn(id) != ""; {
		case isPatient && b.patient != "", isService && b.service != "":
			f.fail(inappropriateValue(field, "is a second patient or service"))
		case isPatient:
			b.patient = f.patient(field, id)
		case isService:
			b.service = f.service(field, id)
		}
	}
	if b.patient == "" || b.service == "" {
		f.fail(fieldError("required", "MISSING_VALUE", "participant", "must identify the patient and the service"))
	}
	return b, f.err
}
