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

// pointer describes a record that is held elsewhere.
type pointer struct {
	Type, Description, Custodian, Date string
	custodianCode                      string
	// Status is empty for a final document. From and Until bound the time that it covers.
	Status, From, Until string
	// Contacts are the addresses of public contact pages, which the retrieval proxy does not serve.
	Contacts []string
	// Addresses are never links. Documents has each of them with the link that opens it through the retrieval proxy.
	Addresses []string
	Documents []documentLink
}

// readPointer omits the description and the documents of a pointer that was entered in error, so that no user acts on
// them.
func readPointer(reference gjson.Result) pointer {
	p := pointer{
		custodianCode: reference.Get("custodian.identifier.value").Str,
		Type:          web.Concept(reference.Get("type")), Custodian: web.Organisation(reference.Get("custodian")),
		Date: cmp.Or(reference.Get("content.0.attachment.creation").Str, reference.Get("date").Str),
	}
	switch status := reference.Get("docStatus").Str; status {
	case "entered-in-error":
		p.Status = inWords(status)
		return p
	case "preliminary":
		p.Status = "draft"
	case "final":
	default:
		p.Status = status
	}
	p.Description = reference.Get("description").Str
	p.From, p.Until = reference.Get("context.period.start").Str, reference.Get("context.period.end").Str
	for _, content := range reference.Get("content").Array() {
		switch address := content.Get("attachment.url").Str; {
		case address == "":
		case content.Get("format.code").Str == "urn:nhs-ic:record-contact":
			p.Contacts = append(p.Contacts, address)
		default:
			p.Addresses = append(p.Addresses, address)
		}
	}
	return p
}

// inWords returns a status code as words.
func inWords(status string) string { return strings.ReplaceAll(status, "-", " ") }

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

// personCaller describes an agent who signed in with an NHS number. subject identifies the patient whose record it is.
func personCaller(agent gjson.Result, subject string) string {
	switch number := agent.Get("who.identifier.value").Str; {
	case !agent.Get(`role.#(text=="proxy")`).Exists():
		return "You"
	case strings.HasSuffix(subject, number):
		return "You, as a proxy for somebody else"
	default:
		return "A proxy, NHS number " + number
	}
}

// readAccesses fetches the access record. The API rejects a period with too many accesses, so it tries shorter ones in
// turn.
func readAccesses(client web.Client, names organisationNames, subject string, now time.Time) (a accesses) {
	var resp web.Response
	for _, period := range []struct {
		words  string
		length time.Duration
	}{
		{"30 days", 30 * 24 * time.Hour}, {"24 hours", 24 * time.Hour}, {"hour", time.Hour}, {"2 minutes", 2 * time.Minute},
		{"30 seconds", 30 * time.Second}, // in a sandbox, the refreshes of one open record can fill two minutes
	} {
		a.Period = period.words
		resp = client.Do(web.Request{Target: "/access-record/FHIR/R4/AuditEvent" + query("patient", subject, "date", "ge"+now.Add(-period.length).UTC().Format(time.RFC3339))})
		if resp.Status != http.StatusBadRequest {
			break
		}
	}
	a.Calls, a.Incomplete = []web.Response{resp}, !resp.Get("total").Exists()
	for _, event := range resp.Resources("AuditEvent") {
		var callers []string
		for _, agent := range event.Get("agent").Array() {
			if strings.HasSuffix(agent.Get("who.identifier.system").Str, "nhs-number") {
				callers = []string{personCaller(agent, subject)}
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
