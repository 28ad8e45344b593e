package safeguarding

import (
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// planTable has one record for each patient, plan type and authority.
var planTable = txn.Table[plan]{ID: record.SafeguardingPlans, KeepHistory: true}

// Limits on a plan, each of its strings, and the number of plans of one patient.
const (
	maxBodyBytes = 16 << 10
	maxTextBytes = 200
	maxPlans     = 30
)

// Authority is a local authority and its contact details.
type Authority struct {
	Code                   string `json:"code"`
	Name                   string `json:"name"`
	OfficeHoursPhone       string `json:"officeHoursPhone"`
	EmergencyDutyTeamPhone string `json:"emergencyDutyTeamPhone"`
}

// plan is a plan as it is stored and returned. The plan of an unborn child is held under the mother's number.
type plan struct {
	NHSNumber fhir.Number `json:"nhsNumber"`
	// PlanType is LAC, a looked-after child, CPP, a child protection plan, or UNBORN.
	PlanType  string    `json:"planType"`
	Code      string    `json:"code,omitempty"`
	StartDate string    `json:"startDate"`
	EndDate   string    `json:"endDate,omitempty"`
	Authority Authority `json:"localAuthority"`
	// Replaces holds the versions of this plan under the patient's other numbers that no longer count.
	Replaces map[fhir.Number]uint64 `json:"replaces,omitempty"`
	// Carried is set if the plan comes from a former identity, and its authority has not uploaded it since.
	Carried bool `json:"carried,omitempty"`
}

// key returns the key of the plan under one of the patient's numbers.
func (p plan) key(n fhir.Number) record.Key {
	return planTable.Key(record.Subject(n), p.PlanType+"/"+p.Authority.Code)
}

// shown returns the plan without the fields that responses omit.
func (p plan) shown() plan {
	p.Replaces, p.Carried = nil, false
	return p
}

// snomedCode returns the SNOMED CT code of a plan type, or "" if it has none.
func snomedCode(planType string) string {
	switch planType {
	case "LAC":
		return "764841000000100"
	case "CPP":
		return "1064311000000109"
	}
	return ""
}

// parsePlan parses and validates a PUT /plans/{number}/{planType}. The path and the body must agree, and the local
// authority must be the caller's own.
func parsePlan(number, planType string, body []byte, caller access.Caller) (plan, error) {
	n, ok := fhir.ParseNumber(number)
	switch {
	case !ok:
		return plan{}, codes.InvalidNumber()
	case !slices.Contains([]string{"LAC", "CPP", "UNBORN"}, planType):
		return plan{}, codes.BadValue("The type of a plan must be LAC, CPP or UNBORN")
	case len(body) > maxBodyBytes:
		return plan{}, codes.Coded(413, "too-long", "INVALID_RESOURCE", "Invalid validation of resource",
			fmt.Sprintf("The plan is too large: the limit is %d bytes", maxBodyBytes))
	}
	sent, err := fhir.ParseJSON(body)
	if err != nil {
		return plan{}, codes.Malformed(err)
	}
	texts, invalid := stringFields(sent)
	if invalid != "" {
		issue := codes.BadValue("A plan is an object of texts of at most 200 characters and a localAuthority, which is another")
		issue.Expression = []string{invalid}
		return plan{}, issue
	}
	p := plan{NHSNumber: n, PlanType: planType, Code: snomedCode(planType), StartDate: texts["startDate"], EndDate: texts["endDate"],
		Authority: Authority{texts["code"], texts["name"], texts["officeHoursPhone"], texts["emergencyDutyTeamPhone"]}}
	switch {
	case texts["nhsNumber"] != number:
		return plan{}, codes.BadValue("The plan's nhsNumber must be the one in the URL")
	case texts["planType"] != planType:
		return plan{}, codes.BadValue("The plan's planType must be the one in the URL")
	}
	for _, text := range [...]struct{ name, value string }{
		{"localAuthority.code", p.Authority.Code}, {"localAuthority.name", p.Authority.Name},
		{"localAuthority.officeHoursPhone", p.Authority.OfficeHoursPhone},
		{"localAuthority.emergencyDutyTeamPhone", p.Authority.EmergencyDutyTeamPhone},
	} {
		if strings.TrimSpace(text.value) == "" {
			return plan{}, codes.BadValue("Missing value - '" + text.name + "'")
		}
	}
	if !isCode(p.Authority.Code) {
		return plan{}, codes.InvalidValue(p.Authority.Code, "localAuthority.code")
	}
	start, ok := fhir.ParseDay(p.StartDate)
	if !ok {
		return plan{}, codes.InvalidValue(p.StartDate, "startDate")
	}
	if end, ok := fhir.ParseDay(p.EndDate); p.EndDate != "" && (!ok || end.Before(start)) {
		return plan{}, codes.InvalidValue(p.EndDate, "endDate")
	}
	if p.Authority.Code != caller.Organisation {
		return plan{}, codes.Forbidden("A local authority may upload its own plans only")
	}
	return p, nil
}

// stringFields returns the string fields of a plan and of its local authority by name, or the path of the first field that
// is too long or not a string. A field that is null counts as absent.
func stringFields(sent *fhir.Value) (texts map[string]string, invalid string) {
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

func numberUnknown() error { return codes.NotFound("No person has this NHS number") }

// storePlan replaces the authority's plan of the same type. It rejects an unknown NHS number, under which no query
// would find the plan.
func storePlan(tx *txn.Tx, p plan, request record.RequestID) (fhir.Response, error) {
	if tx.Version(people.Key(p.NHSNumber)) == 0 {
		return fhir.Response{}, numberUnknown()
	}
	// Harmless: the limit only bounds the cost of a scan, so concurrent uploads may exceed it slightly.
	plans, err := planTable.All(tx.Untracked(), tx.Subject())
	if err != nil {
		return fhir.Response{}, err
	}
	key := p.key(p.NHSNumber)
	if tx.Version(key) == 0 && len(plans) >= maxPlans {
		return fhir.Response{}, codes.Coded(409, "conflict", "TOO_MANY_PLANS", "Too many plans",
			"The person has too many plans").
			WithLimit(maxPlans, "plans for an NHS number, including ended ones")
	}
	version := planTable.Put(tx, key, p)
	tx.SetOutcome(request, record.Outcome{Status: 200, Version: version, Subject: tx.Subject()})
	return service.JSONResponse(200, p.shown())
}
