package recordview

import (
	"cmp"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// pointer describes a record that is held elsewhere.
type pointer struct {
	Type, Description, Custodian, Date string
	id, custodianCode                  string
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
		id: reference.Get("id").Str, custodianCode: reference.Get("custodian.identifier.value").Str,
		Type: web.Concept(reference.Get("type")), Custodian: web.Organisation(reference.Get("custodian")),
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
