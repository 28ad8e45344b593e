package recordview

import (
	"cmp"
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

const (
	implantsPath      = "/implant-registry/FHIR/R4/DeviceUseStatement"
	registrationsPath = "/register-with-a-gp-surgery/FHIR/R4/Task"
)

// registryEntry is an implant, a laboratory result or a registration Task.
type registryEntry struct {
	Name, Status, Date, Detail string
	// A result has the names of its tests, and an ID from which linkResults makes the URL of its page.
	Tests, resultID, URL string
	// Flag is that of a result's most worrying test, if it has one.
	Flag     string
	Critical bool
}

// registry is the panel of one of these kinds.
type registry struct {
	panel[registryEntry]
	ID, Title string
	// None is the text of an empty panel.
	None string
	// Own is set if the user is the patient.
	Own bool
}

// readRegistries returns a patient's implants and results. Only the patient may also list registrations. Like the other
// clinical panels, these are not requested for a restricted patient.
func readRegistries(client web.Client, p personPage) []registry {
	all := []registry{
		{ID: "implants", Title: "Implants", None: "No implants recorded.", Own: p.Own},
		{ID: "results", Title: "Laboratory results", None: "No results recorded.", Own: p.Own},
	}
	if p.Restricted() {
		return all
	}
	search := query("patient:identifier", numberSystem+p.Number())
	responses := client.DoAll(web.Request{Target: implantsPath + search},
		web.Request{Target: resultsPath + "/DiagnosticReport" + search})
	all[0].panel = panelOf(responses[0], "DeviceUseStatement", readImplant)
	all[1].panel = readResults(responses[1])
	if !p.Own {
		return all
	}
	all[1].None = "None to show. A final result appears here after seven days."
	tasks := client.Do(web.Request{Target: registrationsPath + search})
	return append(all, registry{panelOf(tasks, "Task", readRegistration), "registration", "GP registration", "No applications.", true})
}

func readImplant(r gjson.Result) registryEntry {
	device := r.Get(`contained.#(resourceType=="Device")`)
	status := "in place"
	if r.Get("status").Str == "completed" {
		status = "removed"
	}
	name := cmp.Or(device.Get("deviceName.0.name").Str, web.Concept(device.Get("type")), "Implant")
	detail := web.Join(", ", labelled("Until", web.Date(r.Get("timingPeriod.end").Str)), concepts(device.Get("safety")),
		device.Get("manufacturer").Str, labelled("GTIN", device.Get("udiCarrier.0.deviceIdentifier").Str),
		labelled("lot", device.Get("lotNumber").Str), labelled("serial number", device.Get("serialNumber").Str),
		labelled("device", unusual(device, "active")))
	notes := slices.Concat(web.Texts(r.Get("note.#.text")), web.Texts(device.Get("note.#.text")))
	detail = web.Join(". ", append(notes, detail)...)
	return registryEntry{Name: web.Join(", ", name, web.Concept(r.Get("bodySite"))), Status: status,
		Date: r.Get("timingPeriod.start").Str, Detail: detail}
}

// readResults lists every report of the documents that a search found, by the date of its sample.
func readResults(resp web.Response) panel[registryEntry] {
	p := panel[registryEntry]{Calls: []web.Response{resp}, Truncated: resp.Get(`link.#(relation=="next")`).Exists()}
	for _, first := range resp.Resources("DiagnosticReport") {
		for _, r := range append([]gjson.Result{first}, first.Get("contained").Array()...) {
			flag := web.Extension(r, "worst-flag").Get("valueCodeableConcept")
			one := registryEntry{
				Name: web.Concept(r.Get("code")), Status: inWords(r.Get("status").Str), resultID: first.Get("id").Str,
				Date: cmp.Or(r.Get("effectiveDateTime").Str, r.Get("effectivePeriod.start").Str, r.Get("issued").Str,
					first.Get("meta.lastUpdated").Str),
				Tests:  web.Join("; ", web.Texts(r.Get("result.#.display"))...),
				Detail: web.Join("; ", r.Get("conclusion").Str, concepts(r.Get("conclusionCode"))),
				Flag:   flag.Get("text").Str, Critical: flag.Get("coding.0.code").Str == "AA",
			}
			if r.Get("status").Str == "entered-in-error" { // no user may act on its findings
				one.Detail, one.Flag, one.Critical = "", "", false
			}
			p.Items = append(p.Items, one)
		}
	}
	slices.SortStableFunc(p.Items, func(a, b registryEntry) int { return newerFirst(a.Date, b.Date) })
	return p
}

func readRegistration(r gjson.Result) registryEntry {
	name := "Application to "
	if r.Get("requester").Exists() {
		name = "Record transfer from "
	}
	return registryEntry{Name: name + web.Organisation(r.Get("owner")), Status: r.Get("status").Str,
		Date: r.Get("authoredOn").Str, Detail: r.Get("statusReason.text").Str}
}
