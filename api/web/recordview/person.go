package recordview

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/calendar"
	"vertebra/api/web"
)

// numberSystem is the prefix of an NHS number in search parameters.
const numberSystem = "https://fhir.nhs.uk/Id/nhs-number|"

// The refresh intervals of an open record, and the idle time after which refreshing pauses. Each refresh adds several
// audit entries, so they are infrequent outside a sandbox.
const (
	updateEvery        = time.Minute
	sandboxUpdateEvery = 5 * time.Second
	updateRest         = 5 * time.Minute
)

// personPage is the body of the page "person".
type personPage struct {
	web.Patient
	Read    []web.Response
	Alerts  []string
	Details []web.Fact
	names   organisationNames
	// Own is set if the user is the patient.
	Own, Sandbox bool
	Console      string

	Content       contentSearch
	Summary       summary
	Prescriptions prescriptionPanel
	Pointers      panel[pointer]
	Vaccinations  panel[vaccination]
	Referrals     panel[referral]
	Registries    []registry
	Issues        panel[string]
	Newborn       newbornPanel
	Accesses      accesses
	Timeline      []timelineEntry
	operatorPanels
}

// panel is a list and the responses that it came from. Calls is empty if it was not requested.
type panel[T any] struct {
	Calls []web.Response
	Items []T
	// Truncated is set if there may be more items than the page has read.
	Truncated bool
}

// Failed returns the last response if it was unsuccessful, and otherwise nil.
func (p panel[T]) Failed() *web.Response {
	if n := len(p.Calls); n > 0 && !p.Calls[n-1].OK() {
		return &p.Calls[n-1]
	}
	return nil
}

// panelOf builds a panel from the resources of one type in a response.
func panelOf[T any](resp web.Response, resourceType string, read func(gjson.Result) T) panel[T] {
	p := panel[T]{Calls: []web.Response{resp}}
	if resp.OK() {
		for _, resource := range resp.Resources(resourceType) {
			p.Items = append(p.Items, read(resource))
		}
	}
	return p
}

// timelineEntry is an entry of the timeline. At is a FHIR date or time.
type timelineEntry struct{ At, What, Detail string }

// person shows a record. about is the NHS number, optionally followed by a space and the reason for opening the
// summary, and by a newline and the search words.
func (v *view) person(w http.ResponseWriter, r *http.Request, s session, about string) {
	about, words, _ := strings.Cut(about, "\n")
	asked, ground, _ := strings.Cut(about, " ")
	client := v.client(r, s)
	read := client.Do(web.Request{Target: patientsPath + "/" + asked})
	if read.Status == http.StatusUnauthorized {
		v.endSession(w, r, endedURL)
		return
	}
	if !read.OK() {
		n := web.Notice{Heading: "The record could not be read just now", Text: read.Reason(), Calls: []web.Response{read}}
		switch {
		case isWithdrawn(read):
			n.Heading, n.Text = "This record was withdrawn", "The NHS number "+web.Number(asked)+" must not be used any more. Search by name and birth date."
		case read.Status == http.StatusNotFound:
			n.Heading, n.Text = "No person has this NHS number", web.Number(asked)+" is well formed, but is not on record. Search by name and birth date."
		case read.Status/100 == 4 && read.Status != http.StatusTooManyRequests:
			n.Heading = "The record is not shown to you"
		default:
			n.Next = web.Link{Text: "Try again", URL: r.URL.Path}
		}
		v.notice(w, r, max(read.Status, http.StatusBadRequest), n)
		return
	}
	p := personPage{Patient: web.Patient{Result: gjson.ParseBytes(read.Body), Now: v.Now()}, Read: []web.Response{read},
		Own: s.Patient, Sandbox: v.Access == Sandbox, Console: v.Console}
	p.names = organisationNames{client, map[string]string{}}
	p.Alerts = alerts(p.Patient, asked, p.Own)
	// Skip requests that are certain to be denied, because they would appear in the audit log. For a restricted
	// patient, also skip data in which a pharmacy or clinic could reveal the location.
	switch subject := numberSystem + p.Number(); {
	case p.Own:
		p.Accesses = readAccesses(p.names, s, asked, "")
		if !p.Restricted() {
			p.Vaccinations = panelOf(client.Do(findVaccinations(subject)), "Immunization", readVaccination)
			p.Referrals, p.Issues = ownReferrals(client, subject), readIssues(client.Do(findIssues(p.Number())))
		}
	case p.Restricted():
		p.Summary = readSummary(client, client.Do(findSummary(subject)), ground, true)
		p.Prescriptions = readRestrictedPrescriptions(client, p.Summary, p.Number(), p.Now)
	default:
		responses := client.DoAll(findSummary(subject),
			web.Request{Target: "/electronic-prescriptions/FHIR/R4/Task" + query("patient:identifier", subject)},
			web.Request{Target: "/record-locator/consumer/FHIR/R4/DocumentReference" + query("subject:identifier", subject),
				Header: map[string]string{organisationHeader: s.Organisation}},
			findVaccinations(subject), findIssues(p.Number()))
		p.Summary = readSummary(client, responses[0], ground, false)
		p.Prescriptions = readPrescriptions(client, responses[1], p.Number(), p.Now)
		p.Vaccinations = panelOf(responses[3], "Immunization", readVaccination)
		p.Pointers = panelOf(responses[2], "DocumentReference", readPointer)
		p.Referrals = withEReferrals(client, pointedReferrals(client, p.Pointers, p.Number()), p.Number())
		p.Issues = readIssues(responses[4])
		p.Content = searchContent(client, p.Number(), words, p.Summary)
		if v.Operator != nil {
			p.operatorPanels = v.readOperatorPanels(r, p.Number())
		}
	}
	p.Registries = readRegistries(client, p)
	p.nameOrganisations()
	p.linkDocuments(s, about)
	p.linkResults(s, about)
	p.linkHits(s, about)
	p.Newborn = readNewbornResults(client, p.Patient)
	p.Read, p.Timeline = append(p.Read, p.Issues.Calls...), p.timeline()
	v.pages.Render(w, http.StatusOK, "person", v.livePage(r, "A person’s record", p))
}

// isWithdrawn reports whether the read of a Patient has found that the NHS number is invalidated.
func isWithdrawn(read web.Response) bool {
	return read.Get("issue.0.details.coding.0.code").Str == "INVALIDATED_RESOURCE"
}

// livePage returns the layout data for a part of a record that updates itself.
func (v *view) livePage(r *http.Request, title string, body any) web.Page {
	page := v.page(r, title, findPath, body)
	page.Every, page.Rest = updateEvery, updateRest
	if v.Access == Sandbox {
		page.Every = sandboxUpdateEvery
	}
	page.Foot = "As of " + web.Date(v.Now().Format(time.RFC3339)) + ". " + page.Foot
	return page
}

// alerts returns the warnings that a clinician needs before speaking to the patient, most serious first. A death has
// its own strip in the banner. own is set if the reader is the patient.
func alerts(p web.Patient, asked string, own bool) (all []string) {
	if p.Restricted() && own {
		all = append(all, "Your record is restricted, to keep private where you are")
	} else if p.Restricted() {
		all = append(all, "Restricted: say nothing about where this person is")
	}
	if p.Number() != asked {
		all = append(all, "The number "+web.Number(asked)+" was replaced by this one")
	}
	if language, interpreter := p.Language(); interpreter {
		all = append(all, web.Join(": ", "Needs an interpreter", language))
	}
	if ended := p.Get("generalPractitioner.0.identifier.period.end").Str; calendar.HasEnded(ended, p.Now) {
		all = append(all, "The registration with the practice ended on "+web.Date(ended))
	}
	if removal := web.Extension(p.Result, "RemovalFromRegistration"); removal.Exists() {
		all = append(all, web.Join(": ", "Removed from registration", web.Concept(removal.Get("extension.#.valueCodeableConcept|0"))))
	}
	return all
}

// timeline returns all dated items, newest first.
func (p personPage) timeline() (all []timelineEntry) {
	add := func(at, what, detail string) {
		if at != "" {
			all = append(all, timelineEntry{at, what, detail})
		}
	}
	add(p.Get("deceasedDateTime").Str, "Died", p.DeathSource())
	for _, supply := range p.Prescriptions.supplies(p.names) {
		add(supply.At, supply.What, supply.Detail)
	}
	for _, one := range p.Prescriptions.Items {
		add(one.Written, "Prescribed", one.Medicines())
	}
	for _, one := range p.Pointers.Items {
		add(one.Date, web.Join(": ", one.Type, one.Status), "Held by "+one.Custodian)
	}
	for _, one := range p.Referrals.Items {
		if one.Kind == eReferralKind { // other referrals appear through their pointers
			add(one.Date, one.Kind, "Current status: "+one.Status)
		}
	}
	for _, one := range p.Vaccinations.Items {
		add(one.Date, one.Name, one.Status)
	}
	for _, r := range p.Registries {
		for _, one := range r.Items {
			add(one.Date, one.Name, web.Join(". ", one.Flag, one.Tests, "Current status: "+one.Status))
		}
	}
	for _, one := range p.Summary.Items {
		add(one.Date, "Summary written", "")
	}
	born := p.Get("birthDate").Str
	for _, practice := range p.Get("generalPractitioner").Array() {
		add(practice.Get("identifier.period.start").Str, "Registered with a practice", p.names.of(web.Organisation(practice)))
	}
	for _, address := range p.Get("address").Array() {
		add(address.Get("period.start").Str, "New address", web.Address(address))
	}
	for _, name := range p.Get("name").Array() {
		if since := name.Get("period.start").Str; since != born {
			add(since, "New name", web.Name(name))
		}
	}
	add(born, "Born", "")
	slices.SortStableFunc(all, func(a, b timelineEntry) int { return newerFirst(a.At, b.At) })
	return all
}

// newerFirst compares two FHIR dates or times.
func newerFirst(a, b string) int {
	first, _ := calendar.Parse(a)
	second, _ := calendar.Parse(b)
	return second.Start.Compare(first.Start)
}
