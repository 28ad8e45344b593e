package people

import (
	"strings"
	"testing"

	"vertebra/api/framework/access"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestSummaryLosesThePlacesOfTheRecord(t *testing.T) {
	t.Parallel()
	const patient = `{"resourceType":"Patient","address":[{"line":["4 Fuller Fold","Otley"],"postalCode":"LS21 3AA"}],
		"generalPractitioner":[{"identifier":{"value":"A83008"}}],
		"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NominatedPharmacy",
		"valueReference":{"identifier":{"value":"FA565"},"display":"Chevin Chemist"}}]}`
	const written = "Methadone 40 ml daily, supervised at Chevin Chemist (FA565) in Otley. Reviewed by Wharfe Surgery, A83008."
	const struck = "Methadone 40 ml daily, supervised at [withheld] ([withheld]) in [withheld]. Reviewed by [withheld], [withheld]."
	const author = `{"resourceType":"Organization","identifier":[{"value":"A83008"}],"name":"Wharfe Surgery"}`
	const summary = `{"resourceType":"Bundle","entry":[{"resource":{"resourceType":"Composition","author":[{"reference":"urn:uuid:1"}],
		"section":[{"text":{"div":"<div>` + written + `</div>"}}]}},{"fullUrl":"urn:uuid:1","resource":` + author + `}]}`
	for name, test := range map[string]struct{ patient, writer, reader, want string }{
		"another organisation reads":   {patient, "A83008", "RR8", struck},
		"her practice reads its own":   {patient, "A83008", "A83008", struck},
		"a stranger reads its guesses": {patient, "RR8", "RR8", written},
		"a former practice reads its own": {
			strings.Replace(patient, `"A83008"`, `"A83008","period":{"end":"2020-01-01"}`, 1), "A83008", "A83008", written},
	} {
		hidden, err := redactionOf(recordtest.New(), record.Record{Key: Key("9995000008"), Body: []byte(test.patient)}, Restricted)
		if err != nil {
			t.Fatal(err)
		}
		reader := access.Caller{Mode: access.HealthcareWorker, Organisation: test.reader}
		shown, err := hidden.For(reader).WithParties(Parties{Organisation: test.writer}).OfSummary().JSON([]byte(summary))
		if err != nil || !strings.Contains(string(shown), test.want) || !strings.Contains(string(shown), author) {
			t.Errorf("%s: %s, %v", name, shown, err)
		}
	}
}
