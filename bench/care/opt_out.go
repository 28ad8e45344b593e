package care

import (
	"fmt"
	"net/http"

	"vertebra/bench/call"
)

// OptOut is the request that records a person's national data opt-out.
func OptOut(number string) call.Request {
	r := call.New(http.MethodPost, "/national-data-opt-out/STU3/Consent")
	r.Header.Set("Content-Type", "application/fhir+json")
	r.Body = fmt.Appendf(nil, `{"resourceType":"Consent","status":"active",`+
		`"extension":[{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-OptOutSource-1",`+
		`"valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/STU3/CodeSystem/NDOP-OptOutSource-1","code":"OP"}]}}],`+
		`"patient":{"reference":%[1]q},"consentingParty":[{"reference":%[1]q}],"dateTime":"2017-12-14T11:15:33+00:00",`+
		`"organization":[{"reference":"https://directory.spineservices.nhs.uk/STU3/Organization/X26"}],`+
		`"policy":[{"authority":"https://www.gov.uk/","uri":"https://www.gov.uk/x"}],"purpose":[{"system":"https://snomed.info/sct","code":"370856009"}]}`,
		"https://demographics.spineservices.nhs.uk/STU3/Patient/"+number)
	return r
}
