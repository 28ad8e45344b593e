package recordview

import (
	"cmp"
	"context"
	"embed"
	"encoding/base64"
	"maps"
	"net/http"
	"strings"

	"github.com/google/uuid"

	"vertebra/api/fhir/calendar"
	"vertebra/api/web"
)

//go:embed example
var exampleFiles embed.FS

// exampleNumber is the NHS number in those files.
const exampleNumber = "9995000008"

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
func exampleSteps() []exampleStep {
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
		{"application", "patient-access:" + exampleNumber, "", registrationsPath, nil},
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

// example signs in as a clinician and opens the example record, creating it if needed.
func (v *view) example(w http.ResponseWriter, r *http.Request) {
	// A double click cancels the first request. It must neither leave half an example nor create it twice.
	r = r.WithContext(context.WithoutCancel(r.Context()))
	v.making.Lock()
	defer v.making.Unlock()
	clinician, ok := v.persona(w, r, clinicianPersona)
	if !ok {
		return
	}
	read := v.client(r, clinician).Do(web.Request{Target: patientsPath + "/" + exampleNumber})
	if read.Status == http.StatusNotFound && !v.createExample(w, r) {
		return
	}
	clinician.begin(w, r)
	http.Redirect(w, r, clinician.seal(personPath, exampleNumber+" agreed"), http.StatusSeeOther)
}

// createExample runs the steps. If one fails, it responds with an error page and returns false.
func (v *view) createExample(w http.ResponseWriter, r *http.Request) bool {
	var response web.Response
	for _, step := range exampleSteps() {
		caller, ok := v.persona(w, r, step.persona)
		if !ok {
			return false
		}
		body, _ := exampleFiles.ReadFile("example/" + step.file + ".json") // embedded
		client := v.client(r, caller)
		request := web.Request{
			Method: cmp.Or(step.method, http.MethodPost),
			Target: strings.ReplaceAll(step.target, "{{id}}", response.Get("id").Str),
			Body:   strings.ReplaceAll(string(body), "{{today}}", calendar.DayOf(v.Now()).String()),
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
