package recordview

import (
	"embed"
	"maps"
	"net/http"
	"strings"
	"time"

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

// exampleSteps creates a patient with data in every panel. Other synthetic patients have only demographics.
var exampleSteps = []struct{ file, persona, target string }{
	{"person", "user:clinician", "/sandbox/v1/seed"},
	{"summary", "user:clinician", summariesPath + "/Bundle"},
	{"prescription", "user:prescriber", "/electronic-prescriptions/FHIR/R4/$process-message"},
	{"pointer", "user:clinician", "/record-locator/producer/FHIR/R4/DocumentReference"},
	{"vaccination", "app:imms", vaccinationsPath},
}

// example signs in as a clinician and opens the example record, creating it if needed.
func (v *view) example(w http.ResponseWriter, r *http.Request) {
	v.making.Lock() // a double click must not make it twice
	defer v.making.Unlock()
	clinician, ok := v.persona(w, r, clinicianPersona)
	if !ok {
		return
	}
	steps := exampleSteps
	if v.client(r, clinician).Do(web.Request{Target: patientsPath + "/" + exampleNumber}).Status != http.StatusNotFound {
		steps = nil
	}
	for _, step := range steps {
		caller, ok := v.persona(w, r, step.persona)
		if !ok {
			return
		}
		body, _ := exampleFiles.ReadFile("example/" + step.file + ".json") // embedded
		client := v.client(r, caller)
		request := web.Request{Method: http.MethodPost, Target: step.target,
			Body:   strings.ReplaceAll(string(body), "{{today}}", v.Now().UTC().Format(time.DateOnly)),
			Header: map[string]string{"Content-Type": "application/fhir+json", organisationHeader: caller.Organisation}}
		if step.file == "pointer" {
			request.Body = strings.ReplaceAll(request.Body, "{{provider}}", sampleProvider(client))
			maps.Copy(request.Header, trustHeaders)
		}
		answer := client.Do(request)
		if !answer.OK() {
			v.notice(w, r, answer.Status, web.Notice{Heading: "The example’s " + step.file + " could not be created", Text: answer.Reason(), Calls: []web.Response{answer}})
			return
		}
	}
	clinician.begin(w, r)
	http.Redirect(w, r, clinician.seal(personPath, exampleNumber+" agreed"), http.StatusSeeOther)
}
