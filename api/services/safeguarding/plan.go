package safeguarding

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// contentType is what the service's bodies are in: its resources are its own.
const contentType = "application/json"

// Bounds of a plan's texts and of the plans of one person, which are one scan: four
// kinds of trouble with as many authorities is more than anybody has.
const (
	maxBodyBytes = 16 << 10
	maxTextBytes = 200
	maxPlans     = 30
)

// ErrCorruptPlan is returned for a stored plan or list of accesses that this package did
// not write.
var ErrCorruptPlan = errors.New("safeguarding: corrupt record")

// Authority is a local authority and how it is reached.
type Authority struct {
	Code                   string `json:"code"`
	Name                   string `json:"name"`
	OfficeHoursPhone       string `json:"officeHoursPhone"`
	EmergencyDutyTeamPhone string `json:"emergencyDutyTeamPhone"`
}

// Plan is one plan as it is stored and answered. An unborn child's is held on the
// mother's number.
type Plan struct {
	NHSNumber fhir.Number `json:"nhsNumber"`
	// PlanType is LAC, a looked-after child, CPP, a child protection plan, or UNBORN.
	PlanType  string    `json:"planType"`
	Code      string    `json:"code,omitempty"`
	StartDate string    `json:"startDate"`
	EndDate   string    `json:"endDate,omitempty"`
	Authority Authority `json:"localAuthority"`
}

// snomedCode is the SNOMED code of a type; empty where the contract has none.
func snomedCode(planType string) string {
	switch planType {
	case "LAC":
		return "764841000000100"
	case "CPP":
		return "1064311000000109"
	}
	return ""
}

// Subject is whose plan it is.
func (p Plan) Subject() record.Subject { return record.Subject(p.NHSNumber) }

// key names the plan's record: a person has one of each type with each authority, so
// that none can end another's.
func (p Plan) key() record.Key {
	return record.Key{Subject: p.Subject(), Table: record.SafeguardingPlans, Rest: p.PlanType + "/" + p.Authority.Code}
}

// ParsePlan parses and validates a PUT /plans/{number}/{planType}. The path and the body must agree, and the local
// authority must be the caller's own.
func ParsePlan(number, planType string, body []byte, caller access.Caller) (Plan, error) {
	n, ok := fhir.ParseNumber(number)
	switch {
	case !ok:
		return Plan{}, words.InvalidNumber()
	case !slices.Contains([]string{"LAC", "CPP", "UNBORN"}, planType):
		return Plan{}, words.BadValue("The type of a plan must be LAC, CPP or UNBORN")
	case len(body) > maxBodyBytes:
		return Plan{}, words.Coded(413, "too-long", "INVALID_RESOURCE", "Invalid validation of resource", "The plan is too large")
	}
	sent, err := fhir.ParseJSON(body)
	if err != nil {
		return Plan{}, words.Malformed(err)
	}
	texts, invalid := textsOf(sent)
	if invalid != "" {
		issue := words.BadValue("A plan is an object of texts of at most 200 characters and a localAuthority, which is another")
		issue.Expression = []string{invalid}
		return Plan{}, issue
	}
	p := Plan{NHSNumber: n, PlanType: planType, Code: snomedCode(planType), StartDate: texts["startDate"], EndDate: texts["endDate"],
		Authority: Authority{texts["code"], texts["name"], texts["officeHoursPhone"], texts["emergencyDutyTeamPhone"]}}
	switch {
	case texts["nhsNumber"] != number:
		return Plan{}, words.BadValue("The plan's nhsNumber must be the one in the URL")
	case texts["planType"] != planType:
		return Plan{}, words.BadValue("The plan's planType must be the one in the URL")
	}
	// Everything but the end is required, and an end is not before the start.
	for _, text := range [...]struct{ name, value string }{
		{"localAuthority.code", p.Authority.Code}, {"localAuthority.name", p.Authority.Name},
		{"localAuthority.officeHoursPhone", p.Authority.OfficeHoursPhone},
		{"localAuthority.emergencyDutyTeamPhone", p.Authority.EmergencyDutyTeamPhone},
	} {
		if strings.TrimSpace(text.value) == "" {
			return Plan{}, words.BadValue("Missing value - '" + text.name + "'")
		}
	}
	if !isCode(p.Authority.Code) {
		return Plan{}, words.InvalidValue(p.Authority.Code, "localAuthority.code")
	}
	start, ok := fhir.ParseDay(p.StartDate)
	if !ok {
		return Plan{}, words.InvalidValue(p.StartDate, "startDate")
	}
	if end, ok := fhir.ParseDay(p.EndDate); p.EndDate != "" && (!ok || end.Before(start)) {
		return Plan{}, words.InvalidValue(p.EndDate, "endDate")
	}
	if p.Authority.Code != caller.Organisation {
		return Plan{}, words.Forbidden("A local authority may upload its own plans only")
	}
	return p, nil
}

// textsOf returns the string fields of a plan and of its local authority by name, or the path of the first field that
// is too long or not a string. A field that is null counts as absent.
func textsOf(sent *fhir.Value) (texts map[string]string, invalid string) {
	texts = map[string]string{}
	for _, part := range [...]struct {
		of     *fhir.Value
		prefix string
		names  []string
	}{
		{sent, "", []string{"nhsNumber", "planType", "startDate", "endDate"}},
		{sent.Get("localAuthority"), "localAuthority.", []string{"code", "name", "officeHoursPhone", "emergencyDutyTeamPhone"}},
	} {
		for _, name := range part.names {
			value := part.of.Get(name)
			if value == nil || value.Kind == fhir.KindNull {
				continue
			}
			if value.Kind != fhir.KindString || len(value.Text) > maxTextBytes {
				return nil, part.prefix + name
			}
			texts[name] = value.Text
		}
	}
	return texts, ""
}

// isCode reports whether s is a code of an organisation or a place of care.
func isCode(s string) bool {
	ok := func(c rune) bool {
		return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.ContainsRune("-_ ./", c)
	}
	return s != "" && len(s) <= 64 && strings.IndexFunc(s, func(c rune) bool { return !ok(c) }) < 0
}

// numberUnknown is the refusal of a plan for a number that nobody has.
func numberUnknown() error { return words.NotFound("No person has this NHS number") }

// Store decides a PUT that ParsePlan has found right: the plan replaces the one of the
// same type that the authority had, which stays in the history. A number that nobody
// has is refused: nobody would ever find the plan.
func Store(r record.Reader, p Plan, request record.RequestID) (fhir.Decision, error) {
	somebody := record.Key{Subject: p.Subject(), Table: record.Demographics}
	person, found, err := r.Get(somebody)
	switch {
	case err != nil:
		return fhir.Decision{}, err
	case !found:
		return fhir.Decision{}, numberUnknown()
	}
	plans, _, err := allPlans(r, p.NHSNumber)
	if err != nil {
		return fhir.Decision{}, err
	}
	old, _, err := r.Get(p.key())
	if err != nil {
		return fhir.Decision{}, err
	}
	if old.Version == 0 && len(plans) >= maxPlans {
		return fhir.Decision{}, words.Coded(409, "conflict", "TOO_MANY_PLANS", "Too many plans", "The person has too many plans")
	}
	body, err := json.Marshal(p)
	version := old.Version + 1
	return fhir.Decision{Mutation: record.Mutation{
		Subject: p.Subject(),
		Request: request,
		Outcome: record.Outcome{Status: 200, Version: version, Subject: p.Subject()},
		Reads:   []record.Read{{Key: somebody, Version: person.Version}, {Key: p.key(), Version: old.Version}},
		Writes:  []record.Write{{Key: p.key(), Version: version, KeepHistory: true, Body: body}},
	}, Answer: fhir.Answer{Status: 200, ContentType: contentType, Body: body}}, err
}

// allPlans are a person's plans, ended ones too, in the order of type and authority, and
// the conditions that they still are.
func allPlans(r record.Reader, n fhir.Number) (plans []Plan, reads []record.Read, err error) {
	for rec, err := range r.Scan(record.Subject(n), record.SafeguardingPlans) {
		if err != nil {
			return nil, nil, err
		}
		var p Plan
		if err := json.Unmarshal(rec.Body, &p); err != nil {
			return nil, nil, fmt.Errorf("%w: %d bytes", ErrCorruptPlan, len(rec.Body)) // the error's own text may quote them
		}
		plans, reads = append(plans, p), append(reads, record.Read{Key: rec.Key, Version: rec.Version})
	}
	return plans, reads, nil
}
