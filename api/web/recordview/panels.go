package recordview

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// prescription is a Task of the prescription tracker.
type prescription struct {
	ID, Status, Prescriber, Pharmacy, Repeat string
	Written, Dispensed                       string
	Items                                    []web.Fact // a medicine and its status
	// Steps are empty once nothing more is to be dispensed.
	Steps []step
}

// step is a stage in a prescription's progress. State is done, now or todo.
type step struct{ Name, When, State string }

// stages maps each open business status to its stage.
var stages = map[string]int{"0000": 0, "9000": 0, "9001": 0, "0001": 1, "0002": 2, "0003": 3}

func readPrescription(task gjson.Result) prescription {
	release := task.Get("output.0.extension.0")
	p := prescription{
		ID: task.Get("focus.identifier.value").Str, Status: web.Concept(task.Get("businessStatus")), Written: task.Get("authoredOn").Str,
		Prescriber: web.Organisation(task.Get("requester")), Pharmacy: web.Organisation(task.Get("owner")),
		Dispensed: web.Extension(release, "dateLastIssuedDispensed").Get("valueDate").Str,
	}
	if repeat := web.Extension(task, "RepeatInformation"); repeat.Exists() {
		number := func(name string) string {
			return web.Extension(repeat, name).Get("[valueInteger,valueUnsignedInt].0").String()
		}
		p.Repeat = "repeat " + web.Join(" of ", number("numberOfRepeatsIssued"), number("numberOfRepeatsAllowed"))
	}
	for _, item := range task.Get("input").Array() {
		status := web.Extension(item.Get("extension.0"), "dispenseStatus").Get("valueCoding.display").Str
		p.Items = append(p.Items, web.Fact{Label: cmp.Or(item.Get("valueReference.display").Str, "A medicine without a name"), Values: []string{status}})
	}
	stage, open := stages[task.Get("businessStatus.coding.0.code").Str]
	if !open {
		return p
	}
	p.Steps = []step{
		{Name: "Signed", When: p.Written}, {Name: "Ready for a pharmacy"},
		{Name: "With the pharmacy", When: web.Extension(release, "dateDownloaded").Get("valueDate").Str},
		{Name: "Dispensed in part", When: p.Dispensed}, {Name: "Dispensed"},
	}
	if stage == 0 {
		p.Steps[0].Name = "Signed, not yet due"
	}
	if stage != 3 {
		p.Steps = slices.Delete(p.Steps, 3, 4)
	}
	for i := range p.Steps {
		p.Steps[i].State = []string{"done", "now", "todo"}[cmp.Compare(i, stage)+1]
	}
	return p
}

// Medicines names the items.
func (p prescription) Medicines() string {
	var names []string
	for _, item := range p.Items {
		names = append(names, item.Label)
	}
	return cmp.Or(strings.Join(names, "; "), "No items")
}

// pointer describes a record that is held elsewhere.
type pointer struct {
	Type, Description, Custodian, Date string
	custodianCode                      string
	// Addresses are never links. Documents has each of them with the link that opens it through the retrieval proxy.
	Addresses []string
	Documents []web.Link
}

func readPointer(reference gjson.Result) pointer {
	return pointer{
		custodianCode: reference.Get("custodian.identifier.value").Str,
		Type:          web.Concept(reference.Get("type")), Description: reference.Get("description").Str, Custodian: web.Organisation(reference.Get("custodian")),
		Date: cmp.Or(reference.Get("content.0.attachment.creation").Str, reference.Get("date").Str), Addresses: web.Texts(reference.Get("content.#.attachment.url")),
	}
}

const vaccinationsPath = "/immunisation-fhir-api/FHIR/R4/Immunization"

// vaccination is an Immunization. Status is empty for one that was given.
type vaccination struct{ Name, Date, Place, Status string }

func findVaccinations(subject string) web.Request {
	return web.Request{Target: vaccinationsPath + query("patient.identifier", subject, "-immunization.target", "*")}
}

func readVaccination(v gjson.Result) vaccination {
	one := vaccination{Date: v.Get("occurrenceDateTime").Str, Place: web.Organisation(v.Get("location")),
		Name: cmp.Or(web.Concept(web.Extension(v, "VaccinationProcedure").Get("valueCodeableConcept")), web.Concept(v.Get("vaccineCode")))}
	if status := v.Get("status").Str; status != "completed" {
		one.Status = status
	}
	return one
}

// accesses lists the accesses to the signed-in patient's record within Period.
type accesses struct {
	panel[visit]
	Period string
	// Incomplete is set if the API omitted older accesses.
	Incomplete bool
}

// visit is the accesses of one caller within one minute.
type visit struct {
	Caller, When string
	Services     []string
	Refused      bool
}

// readAccesses fetches the access record. The API rejects a period with too many accesses, so it tries shorter ones in
// turn.
func readAccesses(client web.Client, names organisationNames, subject string, now time.Time) (a accesses) {
	var answer web.Response
	for _, period := range []struct {
		words  string
		length time.Duration
	}{{"30 days", 30 * 24 * time.Hour}, {"24 hours", 24 * time.Hour}, {"hour", time.Hour}, {"2 minutes", 2 * time.Minute}} {
		a.Period = period.words
		answer = client.Do(web.Request{Target: "/access-record/FHIR/R4/AuditEvent" + query("patient", subject, "date", "ge"+now.Add(-period.length).UTC().Format(time.RFC3339))})
		if answer.Status != http.StatusBadRequest {
			break
		}
	}
	a.Calls, a.Incomplete = []web.Response{answer}, !answer.Get("total").Exists()
	for _, event := range answer.Resources("AuditEvent") {
		var callers []string
		for _, agent := range event.Get("agent").Array() {
			if strings.HasSuffix(agent.Get("who.identifier.system").Str, "nhs-number") {
				callers = []string{"You"}
				break
			}
			caller := web.Organisation(agent.Get("who"))
			if strings.HasSuffix(agent.Get("who.identifier.system").Str, "ods-organization-code") {
				caller = names.of(caller)
			}
			callers = append(callers, caller)
		}
		v := visit{Caller: web.Join(", ", callers...), When: web.Date(event.Get("recorded").Str), Refused: event.Get("outcome").Str == "4"}
		i := slices.IndexFunc(a.Items, func(o visit) bool { return o.Caller == v.Caller && o.When == v.When && o.Refused == v.Refused })
		if i < 0 {
			i, a.Items = len(a.Items), append(a.Items, v)
		}
		if service, _, _ := strings.Cut(event.Get("subtype.0.code").Str, "/"); !slices.Contains(a.Items[i].Services, service) {
			a.Items[i].Services = append(a.Items[i].Services, service)
		}
	}
	return a
}
