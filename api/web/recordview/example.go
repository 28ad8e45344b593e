package recordview

import (
	"cmp"
	"embed"
	"encoding/base64"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/google/uuid"

	"vertebra/api/fhir/calendar"
	"vertebra/api/web"
)

//go:embed example
var exampleFiles embed.FS

// examplePatient is a synthetic patient who has every kind of record.
type examplePatient struct {
	Number, Given, Family string
	// unique holds the other values that two patients must not share.
	unique []string
}

// examplePatients lists the examples. The files describe the first, and the others replace her values with their own.
var examplePatients = []examplePatient{
	{"9995000008", "Margaret", "Okafor", []string{"Adaeze", "1962-03-14", "14 Larkspur", "0770090046",
		"7B41D0-A83008-0C9E3B", "7b41d0aa", "5e2c81f4", "7C1E0A52", "2399d29d", "example-1", "K731"}},
	{"9995001101", "Ifeoma", "Hartley", []string{"Rose", "1948-11-02", "3 Tansy", "0770090047",
		"7B41D1-A83008-0C9E3M", "7b41d1aa", "5e2c81f5", "7C1E0A53", "2399d29e", "example-2", "K732"}},
	{"9995001209", "Grace", "Nwosu", []string{"Amara", "1955-07-29", "27 Campion", "0770090048",
		"7B41D2-A83008-0C9E3X", "7b41d2aa", "5e2c81f6", "7C1E0A54", "2399d29f", "example-3", "K733"}},
}

// replacer adapts the files to the patient and the date.
func (p examplePatient) replacer(today string) *strings.Replacer {
	first := examplePatients[0]
	pairs := []string{"{{today}}", today, first.Number, p.Number, first.Given, p.Given, first.Family, p.Family}
	for i, value := range p.unique {
		pairs = append(pairs, first.unique[i], value)
	}
	return strings.NewReplacer(pairs...)
}

// sampleTrust holds the example's care plan. No persona works there, so trustHeaders name its system as a gateway would.
const sampleTrust = "RR8"

var trustHeaders = map[string]string{
	"NHSD-Correlation-Id":      "example",
	"NHSD-Client-RP-Details":   `{"developer.app.name":"sandbox","developer.app.id":"sandbox"}`,
	"NHSD-Connection-Metadata": `{"nrl.ods-code":"` + sampleTrust + `","nrl.app-id":"sandbox","nrl.permissions":["allow-all-pointer-types"]}`,
}

// exampleStep is a request that creates a part of the example. The default method is POST. In the target, {{id}} stands
// for the ID in the previous response.
type exampleStep struct {
	file, persona, method, target string
	header                        map[string]string
}

// exampleSteps returns the requests that create a patient with data in every panel. The example has its own mailboxes
// and clinic, so that its messages do not appear in the mailboxes that the manual uses.
func exampleSteps(number string) []exampleStep {
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	referralHeaders := map[string]string{
		"X-Correlation-ID":       uuid.NewString(),
		"NHSD-Target-Identifier": encode(`{"system":"https://fhir.nhs.uk/Id/dos-service-id","value":"2000099980"}`),
		"NHSD-End-User-Organisation": encode(
			`{"identifier":[{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"` + sampleTrust + `"}]}`),
	}
	subscriptionHeaders := map[string]string{
		"fromASID": "200000000902", "toASID": "999999999999",
		"InteractionID": "urn:nhs:names:services:clinicals-sync:SubscriptionsApiPost",
	}
	eReferralHeaders := map[string]string{"NHSD-eRS-Business-Function": "REFERRING_CLINICIAN"}
	const referrer = "app:bars:" + sampleTrust
	return []exampleStep{
		{"person", clinicianPersona, "", "/sandbox/v1/seed", nil},
		{"application", "patient-access:" + number, "", registrationsPath, nil},
		{"registration", "user:clinician:Y12345", http.MethodPut, registrationsPath + "/{{id}}",
			map[string]string{"If-Match": `W/"1"`}},
		{"summary", clinicianPersona, "", summariesPath + "/Bundle", nil},
		{"prescription", "user:prescriber", "", "/electronic-prescriptions/FHIR/R4/$process-message", nil},
		{"pointer", clinicianPersona, "", "/record-locator/producer/FHIR/R4/DocumentReference", trustHeaders},
		{"vaccination", "app:imms", "", vaccinationsPath, nil},
		{"implant", "app:implants", "", implantsPath, nil},
		{"result", "app:lab", "", "/pathology-laboratory-reporting/FHIR/R4/Bundle", nil},
		{"endpoint", referrer, http.MethodPut, referralsPath + "/Endpoint/example", referralHeaders},
		{"clinic", referrer, http.MethodPut, referralsPath + "/HealthcareService/example", referralHeaders},
		{"referral", referrer, "", referralsPath + "/$process-message", referralHeaders},
		{"cardiology", referrer, http.MethodPut, referralsPath + "/HealthcareService/example-cardiology", referralHeaders},
		{"e-referral", clinicianPersona, "", "/referrals/FHIR/STU3/ReferralRequest/$ers.createReferral", eReferralHeaders},
		{"subscription", "nems:" + sampleTrust, "", "/nems/STU3/Subscription", subscriptionHeaders},
	}
}

// example signs in as a clinician and opens the chosen example record, creating it if needed. Without a choice it opens
// the first whose number is still in use.
func (v *view) example(w http.ResponseWriter, r *http.Request) {
	candidates := examplePatients
	if i := slices.IndexFunc(candidates, func(p examplePatient) bool { return p.Number == r.PostFormValue("patient") }); i >= 0 {
		candidates = candidates[i : i+1]
	}
	r = web.Detached(r)
	v.making.Lock() // a double click must not create the example twice
	defer v.making.Unlock()
	clinician, ok := v.persona(w, r, clinicianPersona)
	if !ok {
		return
	}
	var patient examplePatient
	var read web.Response
	for _, patient = range candidates {
		if read = v.client(r, clinician).Do(readPatient(patient.Number)); !isWithdrawn(read) {
			break
		}
	}
	if isWithdrawn(read) {
		v.notice(w, r, http.StatusGone, web.Notice{Heading: "This example’s record was withdrawn",
			Text: "The NHS number " + web.Number(patient.Number) + " was invalidated, or its patient has a new identity. " +
				"Nothing leads from the old number to a new one: search for the new name instead.",
			Next: web.Link{Text: "Choose another example", URL: "/"}})
		return
	}
	if read.Status == http.StatusNotFound && !v.createExample(w, r, patient) {
		return
	}
	if former, ok := sessionOf(r); ok && !former.Patient { // the pages in other tabs stay valid
		clinician.Key, clinician.OfficeToken, clinician.BackOffice = former.Key, former.OfficeToken, former.OfficeToken != ""
	}
	if !v.begin(w, r, &clinician) {
		return
	}
	http.Redirect(w, r, clinician.seal(personPath, patient.Number+" "+exampleGround), http.StatusSeeOther)
}

// createExample runs the steps. If one fails, it responds with an error page and returns false.
func (v *view) createExample(w http.ResponseWriter, r *http.Request, patient examplePatient) bool {
	replacer := patient.replacer(calendar.DayOf(v.Now()).String())
	var response web.Response
	for _, step := range exampleSteps(patient.Number) {
		caller, ok := v.persona(w, r, step.persona)
		if !ok {
			return false
		}
		body, _ := exampleFiles.ReadFile("example/" + step.file + ".json") // embedded
		client := v.client(r, caller)
		request := web.Request{
			Method: cmp.Or(step.method, http.MethodPost),
			Target: strings.ReplaceAll(step.target, "{{id}}", response.Get("id").Str),
			Body:   replacer.Replace(string(body)),
			Header: map[string]string{"Content-Type": "application/fhir+json", organisationHeader: caller.Organisation},
		}
		maps.Copy(request.Header, step.header)
		if strings.Contains(request.Body, "{{provider}}") {
			request.Body = strings.ReplaceAll(request.Body, "{{provider}}", sampleProvider(client))
		}
		if response = client.Do(request); !response.OK() {
			v.notice(w, r, response.Status, web.Notice{
				Heading: "The example’s " + step.file + " could not be created", Text: response.Reason(),
				Calls: []web.Response{response},
			})
			return false
		}
	}
	return true
}
