package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
)

// summariseStatement returns the interactions and operations of a CapabilityStatement on one line.
func summariseStatement(statement string) string {
	words := func(of gjson.Result) (text string) {
		for _, code := range of.Get("interaction.#.code").Array() {
			text += " " + code.Str
		}
		for _, name := range of.Get("operation.#.name").Array() {
			text += " $" + name.Str
		}
		return text
	}
	rest := gjson.Get(statement, "rest.0")
	var parts []string
	for _, resource := range rest.Get("resource").Array() {
		parts = append(parts, resource.Get("type").Str+words(resource))
	}
	if system := words(rest); system != "" {
		parts = append(parts, "system"+system)
	}
	return strings.Join(parts, "; ")
}

func TestEveryFHIRServiceHasAValidCapabilityStatement(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	const prescriptions = "Task create search-type $release $release-unattended; Claim create; system transaction $process-message $prepare $verify-signature $validate $release $release-unattended"
	want := map[string]string{
		"/personal-demographics/FHIR/R4":    "Patient create read vread patch search-type $match $process-birth-details; Coverage create search-type",
		"/summary-care-record/FHIR/R4":      "DocumentReference search-type; Bundle create search-type; AuditEvent create; system $setPermission",
		"/record-locator/producer/FHIR/R4":  "DocumentReference create read update delete search-type $inventory",
		"/record-locator/consumer/FHIR/R4":  "DocumentReference read search-type",
		"/national-data-opt-out/STU3":       "Consent create read vread update history-instance search-type",
		"/nems/STU3":                        "Subscription create read delete",
		"/prescriptions-for-patients":       "Bundle search-type",
		"/prescriptions-for-patients-v2":    "Bundle search-type",
		"/validated-relationships/FHIR/R4":  "Consent create read patch search-type; QuestionnaireResponse create read",
		"/patient-record/FHIR/R4":           "Patient $everything $summary $health-cards-issue",
		"/spine-directory/FHIR/R4":          "Endpoint search-type; Device search-type",
		"/cpis/FHIR/R4":                     "CareTeam search-type",
		"/access-record/FHIR/R4":            "AuditEvent search-type",
		"/immunisation-fhir-api/FHIR/R4":    "Immunization create read update delete search-type",
		"/electronic-prescriptions/FHIR/R4": prescriptions, "/fhir-prescribing/FHIR/R4": prescriptions, "/fhir-dispensing/FHIR/R4": prescriptions,
		"/clinical-prescription-tracker": "RequestGroup read search-type",
		"/booking-and-referral/FHIR/R4": "ServiceRequest read search-type; Appointment create read update search-type; Slot create delete search-type; " +
			"Encounter create search-type; MessageDefinition search-type; HealthcareService create read update delete search-type; " +
			"Endpoint create read update delete search-type; system $process-message",
		ersBase: "ReferralRequest read vread; Slot search-type; Appointment create; " +
			"system $ers.searchHealthcareServicesForPatient $ers.createReferral $ers.fetchworklist $ers.acceptReferral " +
			"$ers.rejectReferral $ers.cancelReferral",
		"/register-with-a-gp-surgery/FHIR/R4": "Task create read update search-type",
		"/identity/FHIR/R4": "Patient $merge $unmerge $restrict $invalidate $new-identity $not-duplicate $unlink " +
			"$review-list $review $identity-link",
		"/directory-of-services/FHIR/R4":          "HealthcareService read search-type $set-capacity",
		"/implant-registry/FHIR/R4":               "DeviceUseStatement create read update search-type",
		"/pathology-laboratory-reporting/FHIR/R4": "Bundle create",
		"/patient-data-manager/FHIR/R4":           "Bundle read; DiagnosticReport search-type",
		"/invitation-preferences/FHIR/R4":         "Consent read update",
		bulkBase: "Patient $export; Group create read delete search-type $export $call; " +
			"Measure create read delete search-type $evaluate-measure; system $export",
	}
	_, _, description := doURL(t, "GET", r.base+"/openapi3.json", "")
	for path := range gjson.Get(description, "paths").ForEach {
		prefix, ok := strings.CutSuffix(path.Str, "/metadata")
		if !ok {
			continue
		}
		status, header, body := doURL(t, "GET", r.base+path.Str, "")
		release := map[string]*schema.Release{"4.0.1": schema.R4, "3.0.2": schema.STU3}[gjson.Get(body, "fhirVersion").Str]
		if status != 200 || release == nil || !strings.HasPrefix(header.Get("Content-Type"), "application/fhir+json") {
			t.Errorf("%s: %d %s %s", path, status, header.Get("Content-Type"), body)
			continue
		}
		if err := validate.JSON(release, []byte(body)); err != nil {
			t.Errorf("%s: %v", path, err)
		}
		if gjson.Get(body, "implementation.description").Str == "" || gjson.Get(body, "software.version").Str == "" {
			t.Errorf("%s does not name its implementation and software: %s", path, body)
		}
		if got := summariseStatement(body); got != want[prefix] {
			t.Errorf("%s:\n got %s\nwant %s", path, got, want[prefix])
		}
		if status, _, _ := doURL(t, "DELETE", r.base+path.Str, ""); status < 400 || status >= 500 {
			t.Errorf("DELETE %s: %d", path, status)
		}
		delete(want, prefix)
	}
	if len(want) > 0 {
		t.Errorf("the OpenAPI description has no /metadata for %v", want)
	}
}

func TestDiscoveryDocuments(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	const token, oauth = "rest.0.security.extension.0.extension.0.valueUri", "/.well-known/oauth-authorization-server"
	const patients, producer = "/personal-demographics/FHIR/R4", "/record-locator/producer/FHIR/R4"
	for _, c := range []struct{ path, field, want string }{
		{oauth, "issuer", r.base},
		{oauth, "token_endpoint", r.base + "/oauth2/token"},
		{bulkBase + "/metadata", token, r.base + bulkBase + "/auth/token"},
		{bulkBase + "/metadata", "rest.0.resource.1.operation.0.definition", "http://hl7.org/fhir/uv/bulkdata/OperationDefinition/group-export"},
		{patients + "/metadata", token, r.base + "/oauth2/token"},
		{patients + "/metadata", "implementation.url", r.base + patients},
		{patients + "/metadata", `rest.0.resource.0.searchParam.#(name=="birthdate").type`, "date"},
		{patients + "/metadata", `rest.0.resource.0.searchParam.#(name=="identifier").type`, "token"},
		{patients + "/metadata", `rest.0.resource.0.searchParam.#(name=="history")`, ""},
		{patients + "/metadata", "rest.0.resource.0.conditionalCreate", ""},
		{patients + "/metadata", "patchFormat", `["application/json-patch+json"]`},
		{producer + "/metadata", "patchFormat", ""},
		{producer + "/metadata", "rest.0.resource.0.conditionalCreate", "true"},
		{producer + "/metadata", "rest.0.resource.0.updateCreate", ""}, // a PUT to an unknown ID is a 404
		{producer + "/metadata", "rest.0.documentation", "Further routes: `PUT DocumentReference`"},
		{producer + "/metadata", "rest.0.resource.0.searchParam.#.name", `["category","subject:identifier","type"]`},
		{consumerPath + "/metadata", "rest.0.resource.0.searchParam.#.name", `["category","subject:identifier","custodian:identifier","type"]`},
		{"/cpis/metadata", "rest.0.documentation", "Further routes: `PUT plans/{nhs_number}/{plan_type}`"},
	} {
		if _, _, body := doURL(t, "GET", r.base+c.path, ""); fmt.Sprint(gjson.Get(body, c.field)) != c.want {
			t.Errorf("%s: %s is not %s: %s", c.path, c.field, c.want, body)
		}
	}
	if status, _, _ := doURL(t, "POST", r.base+oauth, ""); status != 405 {
		t.Errorf("POST %s: %d", oauth, status)
	}
	if _, _, body := doURL(t, "GET", r.base+"/nems/STU3/metadata", "", "Accept", "application/fhir+xml"); !strings.Contains(body, "<CapabilityStatement") {
		t.Errorf("the statement in XML: %s", body)
	}
}
