package people

import (
	"math/rand/v2"
	"strings"
	"testing"

	"vertebra/api/fhir"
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
		written := hidden.For(reader).WithParties(Parties{Organisation: test.writer})
		shown, err := written.OfPracticeRecord().JSON([]byte(summary))
		if err != nil || !strings.Contains(string(shown), test.want) || !strings.Contains(string(shown), author) {
			t.Errorf("%s: %s, %v", name, shown, err)
		}
	}
}

// Each patient has a generated address, practice and pharmacy, which a summary names as a person would write them.
func TestSummaryLosesStreetsAndTheDirectorysNames(t *testing.T) {
	t.Parallel()
	const dose = "Take the green inhaler and methadone 40 ml daily"
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		oneOf := func(choices ...string) string { return choices[rng.IntN(len(choices))] }
		typed := func(text string) string {
			return oneOf(text, strings.ToUpper(text), strings.ToLower(text), strings.ReplaceAll(text, " ", "&#160;"))
		}
		street := oneOf("Heron Close", "St. Oswald's Way", "The Green", "Kingsway Crescent North", "Crossgates")
		line := oneOf("22 ", "7a ", "3, ", "12-14 ", "Flat 1, 23 ", "Flat 2 Rose Court, 9 ") + street + oneOf("", ", Otley")
		names := []string{oneOf("WHARFE SURGERY", "OTLEY HEALTH CENTRE"), oneOf("MARKET STREET PHARMACY", "COHENS CHEMIST")}
		patient := fhir.Object("resourceType", "Patient", "address", fhir.Array(fhir.Object("line", fhir.Array(fhir.NewString(line)), "city", "Otley")))
		hidden, err := redactionOf(recordtest.New(), record.Record{Key: Key("9995000008"), Body: patient.JSON()}, Restricted)
		if err != nil {
			t.Fatal(err)
		}
		text := dose + ". Deliver to " + typed(street) + ". Seen at " + typed(names[0]) + "; collects from " + typed(names[1])
		summary := fhir.Object("text", fhir.Object("div", text), "note", fhir.Array(fhir.Object("text", text)))
		hidden.WithCarerNames(names).OfPracticeRecord().Apply(summary)
		const want = dose + ". Deliver to [withheld]. Seen at [withheld]; collects from [withheld]"
		if got := string(summary.JSON()); strings.Count(got, `"`+want+`"`) != 2 {
			t.Fatalf("seed %d: at %s, %q became %s", seed, line, text, got)
		}
	}
}

func TestEveryRecordLosesTheCarersInItsFreeTexts(t *testing.T) {
	t.Parallel()
	const patient = `{"resourceType":"Patient","generalPractitioner":[{"identifier":{"value":"A83008"}}]}`
	const author = `"author":[{"identifier":{"value":"A83008"},"display":"Wharfe Surgery"}]`
	hidden, err := redactionOf(recordtest.New(), record.Record{Key: Key("9995000008"), Body: []byte(patient)}, Restricted)
	if err != nil {
		t.Fatal(err)
	}
	pointer := `{"resourceType":"DocumentReference",` + author + `,"description":"Ask Wharfe Surgery, A83008"}`
	shown, err := hidden.WithCarerNames([]string{"WHARFE SURGERY"}).JSON([]byte(pointer))
	if want := author + `,"description":"Ask [withheld], [withheld]"`; err != nil || !strings.Contains(string(shown), want) {
		t.Errorf("%s, %v", shown, err)
	}
}
