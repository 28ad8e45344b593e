package system

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"vertebra/lab/testenv"
)

// TestExamples sends the valid external examples to a sandbox, unchanged.
func TestExamples(t *testing.T) {
	t.Parallel()
	folder := testenv.External(t, "examples")
	s := exampleSandbox{startProcess(t, builtBinary(t), "dev", "--patients", "0"), folder}
	for _, file := range s.files(t, "demographics-and-pointers/pds/patient/*.json") {
		s.keeps(t, file)
	}
	for _, e := range s.examples(t) {
		for _, file := range s.files(t, e.files) {
			s.accepts(t, e, file)
		}
	}
}

// exampleRequest describes how to send a group of example files.
type exampleRequest struct {
	files, path, as, form string // form is the Content-Type; the default is FHIR JSON
	status                int
	patient               string // the patient to seed, if a minimal one is not enough
	header                []string
}

// examples returns the requests to send. It omits templates, responses, prescriptions (whose messages depend on each
// other), forbidden updates such as removing a gender, an alert with an empty string, and an alert and an opt-out with
// invalid NHS numbers.
func (s exampleSandbox) examples(t *testing.T) (all []exampleRequest) {
	add := func(files, path, as, form string, status int, header ...string) *exampleRequest {
		all = append(all, exampleRequest{files: files, path: path, as: as, form: form, status: status, header: header})
		return &all[len(all)-1]
	}
	const requests, patient = "demographics-and-pointers/pds/requests/", "/personal-demographics/FHIR/R4/Patient"
	add(requests+"create/*.json", patient, "healthcare-worker", "", 201)
	maximal, err := os.ReadFile(filepath.Join(s.folder, "demographics-and-pointers/pds/patient/patient_9000000009.json"))
	if err != nil {
		t.Fatal(err)
	}
	for files, whom := range map[string]string{
		"add-extension.json": "", "add-name.json": "", "karate_[np]*.json": "",
		"add-deceased*.json": string(maximal), "update-*.json": string(maximal), "delete-extension.json": string(maximal),
		"delete-name.json": `{"resourceType":"Patient","id":"9000000009","meta":{"versionId":"2"},"name":[{"id":"123","use":"old","family":"Smith"},{"id":"n1","use":"usual","family":"Hart"}]}`,
	} {
		add(requests+"patch/"+files, patient+"/9000000009", "healthcare-worker", "application/json-patch+json", 200).patient = whom
	}
	for _, ods := range []string{"RQI", "Y05868"} {
		add("demographics-and-pointers/nrl/documentreference/"+ods+"*.json", "/record-locator/producer/FHIR/R4/DocumentReference", "", "", 201,
			"NHSD-Correlation-Id", "1", "NHSD-End-User-Organisation-ODS", ods, "NHSD-Client-RP-Details", `{"developer.app.name":"a","developer.app.id":"a"}`,
			"NHSD-Connection-Metadata", fmt.Sprintf(`{"nrl.ods-code":%q,"nrl.permissions":["allow-all-pointer-types"],"nrl.app-id":"a"}`, ods))
	}
	for files, operation := range map[string]string{
		"spec/UploadScrBundle.json": "Bundle", "uat/upload_scr/success/*.json": "Bundle", "gp_summary/*.json": "Bundle",
		"spec/SetPermission.json": "$setPermission", "uat/set_acs/success/*.json": "$setPermission",
		"spec/AuditEvent.json": "AuditEvent", "alert/success.json": "AuditEvent", "alert/free_text.json": "AuditEvent",
	} {
		add("services/scr/"+files, "/summary-care-record/FHIR/R4/"+operation, "user:clinician", "", 201)
	}
	const signals = "/multicast-notification-service/events"
	for _, files := range []string{"base*", "gpreg*", "*2Signal*"} {
		add("services/mns/cloudevents/"+files, signals, "app:publisher", "application/cloudevents+json", 200)
	}
	for _, files := range []string{"pdsDeathSignal*", "pdsChangeOfGpSignal*", "nhsNumberChangeSignal*"} {
		add("services/mns/cloudevents/"+files, signals, "app:publisher", "application/json", 200)
	}
	for files, event := range map[string]string{
		"newborn-hearing*": "Newbornhearing", "vaccinations*": "Vaccinations", "Professional*": "Professionalcontacts", "blood*": "Bloodspottestoutcome",
	} {
		add("services/nems/"+files, "/nems/STU3/Events/1/$process-message", "nems:A83008", "application/fhir+xml", 202,
			"fromASID", "200000000115", "toASID", "999999999999", "InteractionID", "urn:nhs:names:services:events:"+event+".Write")
	}
	return all
}

type exampleSandbox struct {
	*process
	folder string
}

func (s exampleSandbox) files(t *testing.T, pattern string) []string {
	files, err := filepath.Glob(filepath.Join(s.folder, filepath.FromSlash(pattern)))
	if err != nil || len(files) == 0 {
		t.Errorf("no examples are %s, %v", pattern, err)
	}
	return files
}

// keeps loads a Patient and checks that it is read back unchanged.
func (s exampleSandbox) keeps(t *testing.T, file string) {
	body, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var sent, read map[string]any
	if err := json.Unmarshal(body, &sent); err != nil {
		t.Fatal(err)
	}
	if status, resp := s.call(t, "POST", "/sandbox/v1/seed", fmt.Sprintf(`{"seed":{"patients":[{"resource":%s}]}}`, body)); status != 200 {
		t.Errorf("%s is refused: %s", file, resp)
		return
	}
	_, resp := s.call(t, "GET", fmt.Sprint("/personal-demographics/FHIR/R4/Patient/", sent["id"]), "")
	if err := json.Unmarshal([]byte(resp), &read); err != nil || !reflect.DeepEqual(sent, read) {
		t.Errorf("%s is read as %s", file, resp)
	}
}

// accepts sends an example to a sandbox that holds only its patient.
func (s exampleSandbox) accepts(t *testing.T, e exampleRequest, file string) {
	body, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	const named = `{"resourceType":"Patient","id":%q,"meta":{"versionId":"2"},"birthDate":"1975-06-07","gender":"female","name":[{"id":"n1","use":"usual","family":"Hart"}]}`
	people := fmt.Sprintf(`{"resource":%s},{"resource":%s}`, fmt.Sprintf(named, "9995000180"), cmp.Or(e.patient, fmt.Sprintf(named, "9000000009")))
	if status, resp := s.call(t, "POST", "/sandbox/v1/seed", `{"reset":true,"seed":{"patients":[`+people+`]}}`); status != 200 {
		t.Fatal(resp)
	}
	method, header := "POST", append([]string{"Content-Type", cmp.Or(e.form, "application/fhir+json"), "NHSD-Session-URID", "555254240100"}, e.header...)
	if e.form == "application/json-patch+json" {
		method, header = "PATCH", append(header, "If-Match", `W/"2"`)
	}
	if e.as != "" {
		_, resp := s.call(t, "POST", "/sandbox/v1/token", fmt.Sprintf(`{"persona":%q%s}`, e.as, allEvents(e.as)))
		var token struct {
			Access string `json:"access_token"`
		}
		if err := json.Unmarshal([]byte(resp), &token); err != nil {
			t.Fatal(resp)
		}
		header = append(header, "Authorization", "Bearer "+token.Access)
	}
	if status, resp := s.call(t, method, e.path, string(body), header...); status != e.status {
		t.Errorf("%s: %d %s", file, status, resp)
	}
}

// allEvents returns the extra scopes that the sandbox's publisher needs for the examples.
func allEvents(persona string) string {
	if persona != "app:publisher" {
		return ""
	}
	var scopes []string
	for _, event := range []string{"pds-change-of-gp-1", "pds-change-of-gp-2", "pds-death-notification-1", "nhs-number-change-1", "nhs-number-change-2", "gpreg-change-gp-req-1"} {
		scopes = append(scopes, `"events:create:`+event+`"`)
	}
	return `,"scopes":[` + strings.Join(scopes, ",") + `]`
}

func (s exampleSandbox) call(t *testing.T, method, path, body string, header ...string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, s.base()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("X-Request-ID", "60e0b220-8136-4ca5-ae46-1d97ef59d068")
	request.Header.Set("X-Correlation-ID", "60e0b220-8136-4ca5-ae46-1d97ef59d068")
	for i := 0; i < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}
	response, err := plainClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	resp, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(resp)
}
