package system

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
)

// whereabouts holds the generated places of a patient.
type whereabouts struct{ street, town, postcode, practice, practiceCode, pharmacy, pharmacyCode string }

func generateWhereabouts(rng *rand.Rand) whereabouts {
	oneOf := func(choices ...string) string { return choices[rng.IntN(len(choices))] }
	name := func() string {
		return oneOf("Hep", "Wol", "Tar", "Kin") + oneOf("ver", "ling", "sa") + oneOf("by", "ton", "wick")
	}
	return whereabouts{
		street: name() + oneOf(" Close", " Way", " Crescent North"), town: oneOf("Otley", "Holmfirth", "Hebden Bridge"),
		postcode: fmt.Sprintf("LS%d %dQZ", 10+rng.IntN(20), rng.IntN(10)),
		practice: name() + oneOf(" Surgery", " Health Centre"), practiceCode: fmt.Sprintf("B8%04d", rng.IntN(1e4)),
		pharmacy: name() + oneOf(" Pharmacy", " Street Chemist"), pharmacyCode: fmt.Sprintf("FQ%03d", rng.IntN(1e3)),
	}
}

func (w whereabouts) all() []string {
	return []string{w.street, w.town, w.postcode, w.practice, w.practiceCode, w.pharmacy, w.pharmacyCode}
}

// seed returns the sandbox's seed of a patient who lives there, and of her practice and pharmacy.
func (w whereabouts) seed(number string) string {
	const ods = `"system":"https://fhir.nhs.uk/Id/ods-organization-code"`
	listed := func(file, code, name, kind string) string {
		row := code + "," + strings.ToUpper(name) + ",Y63,QWO,1 HIGH STREET,,,LEEDS,,LS6 2AA,19990401,,A," + kind +
			",15F,20200401,,0113 4960000,,,,0,,,,,\n"
		return fmt.Sprintf(`{"file":%q,"csv":%q}`, file, row)
	}
	return fmt.Sprintf(`{"seed":{"directory":[%s,%s],"patients":[{"resource":{"resourceType":"Patient","id":%q,
		"meta":{"security":[{"code":"U"}]},"name":[{"use":"usual","family":"Okafor","given":["Margaret"]}],
		"gender":"female","birthDate":"1962-03-14","address":[{"use":"home","line":["22 %s",%q],"postalCode":%q}],
		"generalPractitioner":[{"type":"Organization","identifier":{`+ods+`,"value":%q}}],
		"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NominatedPharmacy",
		"valueReference":{"identifier":{`+ods+`,"value":%q}}}]}}]}}`,
		listed("epraccur", w.practiceCode, w.practice, "B"), listed("edispensary", w.pharmacyCode, w.pharmacy, "1"),
		number, w.street, w.town, w.postcode, w.practiceCode, w.pharmacyCode)
}

// sandboxCaller sends requests to a sandbox as its personas.
type sandboxCaller struct {
	*testing.T
	base string
}

func (c sandboxCaller) token(persona string) string {
	return gjson.Get(c.send("", "/sandbox/v1/token", `{"persona":"`+persona+`"}`), "access_token").Str
}

// send returns the body of a successful response. It uses POST if the request has a body.
func (c sandboxCaller) send(persona, target, body string) string {
	c.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	req := resultOf(http.NewRequestWithContext(c.Context(), method, c.base+target, strings.NewReader(body))).must(c.T)
	req.Header.Set("Content-Type", "application/fhir+json")
	req.Header.Set("X-Request-ID", uuid.NewString())
	if persona != "" {
		req.Header.Set("Authorization", "Bearer "+c.token(persona))
		req.Header.Set("NHSD-End-User-Organisation-ODS", persona[strings.LastIndexByte(persona, ':')+1:])
	}
	resp := resultOf(http.DefaultClient.Do(req)).must(c.T)
	defer resp.Body.Close()
	text := string(resultOf(io.ReadAll(resp.Body)).must(c.T))
	if resp.StatusCode >= http.StatusMultipleChoices {
		c.Fatalf("%s as %s: %d %s", target, persona, resp.StatusCode, text)
	}
	return text
}

// Every kind of record names a generated patient's street, town, postcode, practice and pharmacy after a clinical text.
// Once she is restricted, a reader who wrote none of them finds the clinical texts, and none of the places.
// TestDisclosurePaths covers every operation and caller for one fixed patient.
func TestRestrictedPatientsPlacesAreNowhere(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	c, rng := sandboxCaller{t, node.base()}, rand.New(rand.NewPCG(1, 0))
	const reader = "user:clinician:Y12345"
	clinician, _ := access.PersonaCaller(reader)
	for _, code := range []string{"RR8", clinician.Organisation} {
		permit := []string{"access", "permission", clinician.Application, code, "--flag", "allow-all-pointer-types"}
		if status := newTestProgram("VERTEBRA_OPERATOR_ADMIN="+node.admin).Run(t.Context(), permit); status != 0 {
			t.Fatalf("%v: status %d", permit, status)
		}
	}
	const medicine, prescribed = "Warfarin 3 mg tablets", "Co-codamol"
	const dose, note = "One tablet twice a day for 10 days", "Needs a large label"
	// Only the example order has this address of hers, its prescriber and its pharmacy.
	onlyInOrder := []string{"Larkspur Row", "Ashmere Surgery", "A83008", "VNE51"}
	for i, number := range []string{"9995000008", "9995001101", "9995001209"} {
		w := generateWhereabouts(rng)
		places := fmt.Sprintf(". Deliver to %s, %s, %s. Registered at %s (%s); collects from %s (%s)",
			w.street, w.town, w.postcode, w.practice, w.practiceCode, w.pharmacy, w.pharmacyCode)
		example := strings.NewReplacer("9995000008", number, "{{today}}", time.Now().UTC().Format(time.DateOnly),
			"7B41D0-A83008-0C9E3B", fmt.Sprintf("7B41D%d-A83008-0C9E3%c", i, "BMX"[i]), "7b41d0", fmt.Sprint("7b41d", i),
			"5e2c81f4", fmt.Sprint("5e2c81f", i), "7C1E0A52", fmt.Sprint("7C1E0A5", i), "2399d29d", fmt.Sprint("2399d29", i),
			"example-1", fmt.Sprint("example-", i), "K731", fmt.Sprint("K73", i), "{{provider}}", "https://rr8.example",
			`"substitution"`, `"note":[{"text":"`+note+places+`"}],"substitution"`,
			"paracetamol products", "paracetamol products. "+strings.Join(onlyInOrder, ", "),
			`"Y12345"`, `"A83008"`) // the reader has not requested the result
		c.send("", "/sandbox/v1/seed", w.seed(number))
		var written []string
		for _, record := range []struct{ file, persona, target, text string }{
			{"summary", "user:clinician:" + w.practiceCode, "/summary-care-record/FHIR/R4/Bundle", "one at night"},
			{"prescription", "user:prescriber", "/electronic-prescriptions/FHIR/R4/$process-message", dose},
			{"pointer", "user:clinician:RR8", "/record-locator/producer/FHIR/R4/DocumentReference", "Agreed with her daughter"},
			{"implant", "app:implants", "/implant-registry/FHIR/R4/DeviceUseStatement", "Total knee replacement"},
			{"result", "app:lab", "/pathology-laboratory-reporting/FHIR/R4/Bundle", "Potassium is raised"},
		} {
			body := string(resultOf(os.ReadFile("../../api/web/recordview/example/" + record.file + ".json")).must(t))
			c.send(record.persona, record.target, strings.Replace(example.Replace(body), record.text, record.text+places, 1))
			written = append(written, record.text)
		}

		subject := "https://fhir.nhs.uk/Id/nhs-number%7C" + number
		summary := c.send(reader, "/summary-care-record/FHIR/R4/DocumentReference?patient="+subject, "")
		reports := "/patient-data-manager/FHIR/R4/DiagnosticReport?patient:identifier=" + subject
		result := gjson.Get(c.send(reader, reports, ""), "entry.0.resource.id").Str
		// Each response must keep these texts.
		everything := "/patient-record/FHIR/R4/Patient/" + number + "/$everything"
		responses := map[string][]string{
			"/personal-demographics/FHIR/R4/Patient/" + number: nil,
			"/summary-care-record/FHIR/R4/Bundle?composition.subject:Patient.identifier=" + subject + "&composition.identifier=" +
				gjson.Get(summary, "entry.0.resource.masterIdentifier.value").Str: {medicine, written[0]},
			"/record-locator/consumer/FHIR/R4/DocumentReference?subject:identifier=" + subject: {written[2]},
			"/implant-registry/FHIR/R4/DeviceUseStatement?patient:identifier=" + subject:       {written[3]},
			reports: {written[4]},
			"/patient-data-manager/FHIR/R4/Bundle/" + result: {written[4]},
			everything: append([]string{medicine, prescribed, note}, written...),
			"/patient-record/FHIR/R4/Patient/" + number + "/$summary":   {medicine, prescribed, dose, written[0]},
			"/record-search/v1/Patient/" + number + "?_content=deliver": {dose},
		}
		anyPlace := regexp.MustCompile(`(?i)\b(` + strings.Join(w.all(), "|") + `)\b`)
		record := newVisitor(t, node.base()).open("/records/sign-in", "token", c.token(reader)).
			open("/records/", "q", number).open("", "ground", "agreed").sees(200, w.all()...)
		for target := range responses {
			if !anyPlace.MatchString(c.send(reader, target, "")) {
				t.Fatalf("%s has no place even before the restriction", target)
			}
		}

		c.send("user:backoffice", "/identity/FHIR/R4/Patient/$restrict", `{"resourceType":"Parameters","parameter":[
			{"name":"patient","valueReference":{"reference":"Patient/`+number+`"}},
			{"name":"confidentiality","valueCode":"R"},{"name":"reason","valueString":"case 7"}]}`)
		check := func(what, shown string, kept ...string) {
			if found := anyPlace.FindAllString(shown, -1); found != nil {
				t.Errorf("%s has %q: %s", what, found, shown)
			}
			for _, text := range kept {
				if !strings.Contains(shown, text) {
					t.Errorf("%s lacks %q: %s", what, text, shown)
				}
			}
		}
		for target, kept := range responses {
			check(target, c.send(reader, target, ""), kept...)
		}
		page := record.open("").html
		check("the record", page, medicine, prescribed, dose, note, written[0],
			"Text that a clinician wrote may still name a place")
		medicines := c.send(reader, everything+"?_type=MedicationRequest", "")
		for _, place := range onlyInOrder {
			if strings.Contains(medicines+page, place) {
				t.Errorf("her medicines or her page have %q: %s", place, medicines)
			}
		}
		check("the search", record.open("/records/", "q", "margaret okafor 14 3 62").html, "Address not shown")
		own := newVisitor(t, node.base()).open("/records/sign-in", "persona", number)
		// The threat model lets her own history name the organisations that opened her record.
		before, history, _ := strings.Cut(own.html, `id="looked"`)
		_, after, _ := strings.Cut(history, "</section>")
		check("her own record", before+after, "may include your practice")
		office := newVisitor(t, node.base()).open("/records/office/example", "", "")
		office.open("/records/office/", "task", "compare", "number", number, "other", "9995000148")
		check("a comparison", office.html, "not shown, or none")
		check("the versions", newVisitor(t, "http://"+node.admin+"/console/versions").open("", "number", number).html, "Version 1")
	}
}
