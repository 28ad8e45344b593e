package message

import (
	"errors"
	"net/url"
	"strings"
	"time"

	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/params"
	"vertebra/api/services/prescriptions"
	"vertebra/storage/record"
)

// Query is a validated GET /Task. At least one of ID and Person is set.
type Query struct {
	ID     prescriptions.ID
	Person record.Subject
	// Status is NoStatus for any.
	Status prescriptions.Status
	// From and Until bound when the prescription was written, inclusive; zero for no bound.
	From, Until time.Time
}

const authoredOn = "authored-on"

// taskParameters lists the parameters of GET /Task and their token systems.
var taskParameters = []struct{ name, system string }{
	{"identifier", orderNumberSystem}, {"focus:identifier", orderNumberSystem}, {"patient:identifier", nhsNumberSystem},
	{"business-status", businessStatusSystem}, {authoredOn, ""},
}

// AsksForRevoked reports whether the parameters of GET /Task ask for a practice's orders with revoked signatures. With
// a prescription or a patient, the parameter is ignored like any unknown one.
func AsksForRevoked(parameters url.Values) bool {
	named := parameters.Has("identifier") || parameters.Has("focus:identifier") || parameters.Has("patient:identifier")
	return !named && parameters.Get("signature") == "revoked"
}

// OtherPractice returns the error for a list of prescriptions that the caller's organisation did not order.
func OtherPractice() error {
	return forbidden("Only the prescribing organisation or its successor can list its prescriptions.")
}

// BadCursor returns the error for a cursor of another list.
func BadCursor() error {
	return uncoded("error", "invalid", "Invalid value of query parameter _after.")
}

// ParseQuery parses the parameters of GET /Task, which must name a prescription or a patient.
func ParseQuery(parameters map[string][]string) (q Query, err error) {
	given := map[string]string{}
	for _, p := range taskParameters {
		values := parameters[p.name]
		if len(values) > 1 && p.name != authoredOn {
			return q, uncoded("error", "invalid", "Invalid combination of query parameters.")
		}
		if len(values) == 0 {
			continue
		}
		system, value, _ := params.Token(values[0])
		if system != "" && p.system != "" && system != p.system {
			return q, uncoded("error", "invalid", "Query parameter "+p.name+" must have system "+p.system+" if specified.")
		}
		given[p.name] = value
	}
	if err := q.parseIdentifiers(given); err != nil {
		return q, err
	}
	if s, asked := given["business-status"]; asked {
		if q.Status = prescriptions.ParseStatus(s); q.Status == prescriptions.NoStatus {
			return q, uncoded("error", "invalid", "Invalid value of query parameter business-status.")
		}
	}
	return q, q.dates(parameters[authoredOn])
}

// parseIdentifiers reads the prescription ID and the NHS number. It rejects two different IDs.
func (q *Query) parseIdentifiers(given map[string]string) error {
	task, byTask := given["identifier"]
	focus, byFocus := given["focus:identifier"]
	patient, byPatient := given["patient:identifier"]
	if !byTask && !byFocus && !byPatient {
		return uncoded("error", "invalid", "At least one of the following query parameters must be provided: focus:identifier, identifier, patient:identifier.")
	}
	if byTask && byFocus && !strings.EqualFold(task, focus) {
		return uncoded("error", "invalid", "Invalid combination of query parameters.")
	}
	if !byFocus {
		focus, byFocus = task, byTask
	}
	if byFocus {
		var err error
		if plain, spaced := strings.CutSuffix(focus, " "); spaced {
			focus = plain + "+" // an unescaped plus sign arrives as a space
		}
		if q.ID, err = parseID(focus); err != nil {
			return err
		}
	}
	if byPatient {
		person, err := personOf(patient)
		if err != nil {
			return uncoded("error", "invalid", "Invalid value of query parameter patient:identifier.")
		}
		q.Person = person
	}
	return nil
}

// dates intersects the ranges of all authored-on values.
func (q *Query) dates(values []string) error {
	for _, value := range values {
		prefix, day := params.CutPrefix(value)
		span, ok := calendar.Parse(day)
		if !ok {
			return uncoded("error", "invalid", "Invalid value of query parameter authored-on.")
		}
		from, until := span.Start, span.End.Add(-1)
		if prefix.Lower() && (q.From.IsZero() || from.After(q.From)) {
			q.From = from
		}
		if prefix.Upper() && (q.Until.IsZero() || until.Before(q.Until)) {
			q.Until = until
		}
	}
	return nil
}

// Matches reports whether a prescription matches the query's status and dates.
func (q Query) Matches(p *prescriptions.Prescription) bool {
	return (q.Status == prescriptions.NoStatus || p.CurrentIssue().Status == q.Status) &&
		(q.From.IsZero() || !p.Written.Before(q.From)) &&
		(q.Until.IsZero() || !p.Written.After(q.Until))
}

// ClinicalQuery is a validated GET /RequestGroup. Exactly one field is set.
type ClinicalQuery struct {
	ID     prescriptions.ID
	Person record.Subject
}

// ParseClinicalQuery reads the parameters of GET /RequestGroup.
func ParseClinicalQuery(parameters map[string][]string) (q ClinicalQuery, err error) {
	id, number := strings.Join(parameters["prescriptionId"], ","), strings.Join(parameters["nhsNumber"], ",")
	switch {
	case id != "" && number != "":
		return q, badValue("Invalid query string parameters; only prescriptionId or nhsNumber must be provided, not both.")
	case id == "" && number == "":
		return q, badValue("Missing required query string parameter; either prescriptionId or nhsNumber must be included.")
	case id != "":
		q.ID, err = ParseClinicalID(id)
		return q, err
	}
	if q.Person, err = personOf(number); err != nil {
		return q, badValue("nhsNumber does not match required format.")
	}
	return q, nil
}

// ParseClinicalID parses a prescription ID from a URL, and returns the clinical tracker's errors.
func ParseClinicalID(text string) (prescriptions.ID, error) {
	if len(text) > 0 && text[len(text)-1] == ' ' {
		text = text[:len(text)-1] + "+"
	}
	id, err := prescriptions.ParseID(text)
	switch {
	case errors.Is(err, prescriptions.ErrIDCheck):
		return "", badValue("prescriptionId checksum is invalid.")
	case err != nil:
		return "", badValue("prescriptionId does not match required format.")
	}
	return id, nil
}
