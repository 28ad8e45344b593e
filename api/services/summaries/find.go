package summaries

import (
	"cmp"
	"strings"

	"vertebra/api/fhir"
)

// The code systems and codes of a summary.
const (
	numberSystem     = "https://fhir.nhs.uk/Id/nhs-number"
	permissionSystem = "https://fhir.nhs.uk/CodeSystem/SCR-ACSPermission"
	identifierSystem = "https://tools.ietf.org/html/rfc4122"
	masterSystem     = "https://fhir.nhs.uk/Id/nhsSCRUUID"
	snomed           = "http://snomed.info/sct"
	summaryCode      = "196981000000101"
	summaryDisplay   = "General Practice Summary"
	categoryCode     = "163171000000105"
	categoryDisplay  = "Care Professional Documentation"
)

// basePath is the service's URL prefix.
const basePath = "/summary-care-record/FHIR/R4"

// ParseFind returns the NHS number of a GET /DocumentReference. Each optional parameter has only one valid value, and
// unknown parameters are ignored.
func ParseFind(parameters map[string][]string) (fhir.Number, error) {
	patient, _ := parameter(parameters, "patient")
	n, ok := systemAndNumber(patient)
	if !ok {
		return "", InvalidValue(patient, "patient")
	}
	for _, p := range [...]struct{ name, only string }{
		{"type", snomed + "|" + summaryCode}, {"_sort", "date"}, {"_count", "1"},
	} {
		if value, sent := parameter(parameters, p.name); sent && value != p.only {
			return "", InvalidValue(value, p.name)
		}
	}
	return n, nil
}

// Find returns the response to GET /DocumentReference. n is the requested NHS number, answerID is the ID of the Bundle,
// and links is the cluster's base URL.
func Find(f Latest, n fhir.Number, responseID, links string) fhir.Response {
	if f.Current == "" {
		return emptySearchset(responseID)
	}
	// The attachment URL is not escaped, because clients compare it literally.
	s := f.state
	base := links + basePath
	id := strings.ToLower(s.Current) // stable, but distinct from the summary's identifier
	b := fhir.AppendString(append(make([]byte, 0, 2048), `{"resourceType":"DocumentReference","id":`...), id)
	b = fhir.AppendString(append(b, `,"masterIdentifier":{"system":"`+masterSystem+`","value":`...), s.Current)
	b = append(b, `},"status":"current","type":`+documentType+`,"subject":{"reference":`...)
	b = fhir.AppendString(b, "Patient/"+s.Patient)
	b = append(b, `},"securityLabel":[{"coding":[{"system":"`+permissionSystem+`","code":`...)
	b = append(fhir.AppendString(b, string(cmp.Or(s.Permission, Ask))), `}]}]`...)
	b = append(b, `,"content":[{"attachment":{"url":`...)
	b = fhir.AppendString(b, base+"/Bundle?composition.identifier="+s.Current+
		"&composition.subject:Patient.identifier="+numberSystem+"|"+string(n))
	b = append(b, `}}],"context":{"event":[`+documentType+`]}}`...)
	patient := fhir.AppendString(append(b[len(b):], `{"resourceType":"Patient","id":`...), f.Patient)
	patient = append(patient, `,"identifier":[{"system":"`+numberSystem+`","value":`...)
	patient = append(fhir.AppendString(patient, string(n)), `}]}`...)
	// The Patient is only the target of a reference, so the total does not count it.
	return fhir.Response{Status: 200, Body: fhir.Bundle{ID: responseID, Total: 1, Entries: []fhir.Entry{
		{FullURL: base + "/DocumentReference/" + id, Resource: b, Mode: "match"},
		{FullURL: f.Patient, Resource: patient},
	}}.JSON()}
}

// emptySearchset returns an empty searchset.
func emptySearchset(responseID string) fhir.Response {
	return fhir.Response{Status: 200, Body: fhir.Bundle{ID: responseID}.JSON()}
}

// documentType has a leading space in its display, as in the national service's responses.
const documentType = `{"coding":[{"system":"` + snomed + `","code":"` + summaryCode + `","display":" ` + summaryDisplay + `"}]}`
