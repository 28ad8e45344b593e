package recordview

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

const (
	accessesPath = "/records/accesses/"
	// accessRecordPath is the API that lists the accesses to a patient's record.
	accessRecordPath = "/access-record/FHIR/R4/AuditEvent"
	// A page of the history has up to accessResponses responses of accessesPerResponse each, however long the history is.
	accessResponses, accessesPerResponse = 3, "200"
	// visitGap is the longest pause between two requests of one visit.
	visitGap = 15 * time.Minute
)

// accesses is one page of the accesses to the signed-in patient's record.
type accesses struct {
	panel[visit]
	// If set, Earlier is the URL of the next page.
	Earlier string
}

// visit is a series of accesses by one caller.
type visit struct {
	Caller      string
	first, last time.Time
	Requests    int
	// Parts names what the requests were about.
	Parts   []string
	Refused bool
}

// When returns the period of the visit.
func (v visit) When() string {
	first, last := web.Date(v.first.Format(time.RFC3339)), web.Date(v.last.Format(time.RFC3339))
	if first == last {
		return first
	}
	day, _, _ := strings.Cut(first, " ")
	return first + " to " + strings.TrimPrefix(last, day+" ")
}

// serviceWords maps the services in the access record to a patient's words for them.
var serviceWords = map[string]string{
	"audit": "access history", "batchtrace": "personal details", "demographics": "personal details",
	"quality": "personal details", "identity": "NHS number", "deaths": "registration of deaths",
	"bulk": "export of many records", "deidentify": "removal of names", "events": "notifications",
	"immunisations": "vaccinations", "submissions": "vaccinations", "invitations": "invitation choices",
	"recall": "invitations", "newborn": "newborn screening", "pathology": "test results", "results": "test results",
	"patientprescriptions": "prescriptions", "patientrecord": "whole record", "recordsearch": "search of the record",
	"pointers": "list of records elsewhere", "locator": "list of records elsewhere", "retrieval": "documents held elsewhere",
	"preferences": "data-sharing choices", "proxies": "people who act for you", "registration": "GP registration",
	"ereferrals": "referrals", "summaries": "GP summary", "implants": "implants", "prescriptions": "prescriptions",
	"referrals": "referrals", "servicedirectory": "referrals", "mailboxes": "messages about you",
	"retention": "how long your records are kept", "operator": "upkeep of this service",
}

// earlierAccesses shows a later page of the history. about is the NHS number, a space and the API's query.
func (v *view) earlierAccesses(w http.ResponseWriter, r *http.Request, s session, about string) {
	number, parameters, _ := strings.Cut(about, " ")
	names := organisationNames{v.client(r, s), map[string]string{}}
	body := readAccesses(names, s, number, parameters)
	if failed := body.Failed(); failed != nil && failed.Status == http.StatusUnauthorized {
		v.endSession(w, r, endedURL)
		return
	}
	v.pages.Render(w, http.StatusOK, "accesses", v.page(r, "Access history", findPath, body))
}

// readAccesses reads one page of the history. parameters is the query of a next link, or empty for the first page.
func readAccesses(names organisationNames, s session, number, parameters string) (a accesses) {
	parameters = cmp.Or(parameters, query("patient", numberSystem+number, "_count", accessesPerResponse))
	for range accessResponses {
		resp := names.client.Do(web.Request{Target: accessRecordPath + parameters})
		a.Calls = append(a.Calls, resp)
		if !resp.OK() {
			return a
		}
		for _, event := range resp.Resources("AuditEvent") {
			a.add(event, callerOf(event, names, number))
		}
		next, err := url.Parse(resp.Get(`link.#(relation=="next").url`).Str)
		if err != nil || next.RawQuery == "" {
			return a
		}
		parameters = "?" + next.RawQuery
	}
	a.Earlier = s.seal(accessesPath, number+" "+parameters)
	return a
}

// add adds an access that is no later than those before it.
func (a *accesses) add(event gjson.Result, caller string) {
	at, refused := event.Get("recorded").Time(), event.Get("outcome").Str != "0"
	i := slices.IndexFunc(a.Items, func(v visit) bool {
		return v.Caller == caller && v.Refused == refused && v.first.Sub(at) <= visitGap
	})
	if i < 0 {
		i, a.Items = len(a.Items), append(a.Items, visit{Caller: caller, last: at, Refused: refused})
	}
	v := &a.Items[i]
	v.first = at
	v.Requests++
	service, _, _ := strings.Cut(event.Get("subtype.0.code").Str, "/")
	if part := cmp.Or(serviceWords[service], "other parts of your record"); !slices.Contains(v.Parts, part) {
		v.Parts = append(v.Parts, part)
	}
}

// callerOf names the person or organisation behind an access to the record with an NHS number. An application's key
// means nothing to a patient, so it is not shown.
func callerOf(event gjson.Result, names organisationNames, number string) string {
	agent := func(system string) gjson.Result { return event.Get(`agent.#(who.identifier.system%"*` + system + `")`) }
	person, organisation, application := agent("nhs-number"), agent("ods-organization-code"), agent("application")
	switch signedIn := person.Get("who.identifier.value").Str; {
	case event.Get(`agent.0.role.#(text=="operator")`).Exists():
		return "The staff who run this service"
	case person.Exists() && !person.Get(`role.#(text=="proxy")`).Exists():
		return "You"
	case signedIn == number:
		return "You, as a proxy for somebody else"
	case person.Exists():
		return "A proxy, NHS number " + signedIn
	case organisation.Exists():
		return names.of(web.Organisation(organisation.Get("who")))
	case application.Exists():
		return "A computer system that named no organisation"
	}
	return web.Organisation(event.Get("agent.0.who"))
}
