package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/tokens"
	"vertebra/api/services/pointers"
)

// tableOf maps each gRPC service to the name of its access policy.
var tableOf = map[string]string{
	"Demographics": "demographics", "Summaries": "summaries", "PointerProducer": "pointers", "PointerConsumer": "pointers", "Preferences": "preferences",
	"Safeguarding": "safeguarding", "Deidentify": "deidentify", "EventMessages": "events", "EventSignals": "events", "Prescriptions": "prescriptions",
	"Locator": "locator", "AccessRecord": "audit", "Proxies": "proxies", "PatientPrescriptions": "patientprescriptions",
	"PracticeRegistration": "registration", "Implants": "implants", "Pathology": "pathology", "LaboratoryResults": "results",
	"InvitationPreferences": "invitations", "ServiceDirectory": "servicedirectory",

	"Immunisations": "immunisations",
	"Deaths":        "deaths",
	"Identity":      "identity",
	"EReferrals":    "e-referrals",
	"Referrals":     "referrals",
	"Quality":       "quality",
	"Recall":        "recall",
	"PatientRecord": "patientrecord",
	"RecordSearch":  "recordsearch",
}

// A gateway strips the documented headers from client requests. A trusted header missing from that list would let
// clients impersonate other callers.
func TestHeadersOfAGatewayAreDocumented(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/guides/authentication.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Behind a gateway")
	section, _, _ = strings.Cut(section, "\n## ")
	believed := 0
	header := func(name string) (string, bool) {
		if name = strings.ToLower(name); strings.HasPrefix(name, "nhs") {
			believed++
			if !strings.Contains(strings.ToLower(section), "`"+name+"`") {
				t.Errorf("%s is believed and not documented", name)
			}
		}
		return `{"nrl.app-id":"a","nrl.ods-code":"A83008","developer.app.name":"a","developer.app.id":"a"}`, true
	}
	_, _ = access.Gateway{}.Identify(t.Context(), header)
	header("NHSD-ASID") // identifies the sender of an alert
	if _, err := pointers.ParseRequester(header); err != nil || believed < 15 {
		t.Error(believed, err)
	}
}

// Every operation has exactly one access rule, and every rule names an existing operation.
func TestRulesNameEveryOperation(t *testing.T) {
	t.Parallel()
	rules := api.Rules()
	unused := map[string]bool{"access/IssueToken": true, "access/UserInfo": true, "locator/PutPerson": true, "locator/PatchPerson": true,
		"locator/PreviewPerson": true}
	for service, table := range rules {
		for i, line := range table {
			name := service + "/" + line.Operation
			if slices.ContainsFunc(table[:i], func(l access.Rule) bool { return l.Operation == line.Operation }) {
				t.Errorf("%s has two lines", name)
			}
			if !slices.Contains([]string{"mailboxes", "bulk", "organisations", "systems", "retrieval"}, service) && !unused[name] {
				unused[name] = true
			} else {
				delete(unused, name)
			}
		}
	}
	server := grpc.NewServer() // only to list the services
	defer server.Stop()
	newStrictRig(t).edge.RegisterGRPC(server, nil)
	for name, info := range server.GetServiceInfo() {
		short, ours := strings.CutPrefix(name, "vertebra.v1.")
		if !ours {
			continue
		}
		for _, method := range info.Methods {
			if method.Name == "ReadPatientVersion" { // it runs as ReadPatient
				continue
			}
			line := rules[tableOf[short]].Rule(method.Name)
			if denied := line.Worker|line.Application|line.Privileged|line.Patient == access.Denied; denied && line.NoTokenReason == "" {
				t.Errorf("%s/%s has no line", short, method.Name)
			}
			delete(unused, tableOf[short]+"/"+method.Name)
		}
	}
	for name := range unused {
		t.Errorf("%s is about no operation", name)
	}
	if len(rules["mailboxes"]) < 9 {
		t.Error("mailboxes:", len(rules["mailboxes"]))
	}
}

const (
	self, someone  = "9990000018", "9990000026"
	scr            = "/summary-care-record/FHIR/R4"
	producer       = "/record-locator/producer/FHIR/R4/DocumentReference"
	consumer       = "/record-locator/consumer/FHIR/R4/DocumentReference"
	eps            = "/electronic-prescriptions/FHIR/R4"
	tracker        = "/clinical-prescription-tracker/RequestGroup"
	nems           = "/nems/STU3"
	mns            = "/multicast-notification-service"
	optOut         = "/national-data-opt-out/STU3/Consent"
	cpis           = "/cpis/FHIR/R4"
	pds            = "/personal-demographics/FHIR/R4"
	synchronising  = "urn:nhs:names:services:clinicals-sync:SubscriptionsApi"
	anID           = "/00000000-0000-4000-8000-000000000000"
	prescribing    = "urn:nhsd:apim:user-nhs-id:aal3:fhir-prescribing"
	dispensing     = "urn:nhsd:apim:user-nhs-id:aal3:fhir-dispensing"
	dispensingApp  = "urn:nhsd:apim:app:level3:fhir-dispensing"
	eitherDispense = dispensing + " " + dispensingApp
)

// sample is a request with the callers that may make it: W for a healthcare worker, A for an application, P for a
// privileged application and S for the patient. The samples restate the permissions in docs/services independently of
// the code.
type sample struct {
	table, operation, method, path, body string
	who                                  string
	// The token needs one of scopes, or the scope of api for its access mode. A plus sign joins scopes that it needs
	// together.
	scopes, api string
	// headers holds extra headers. activity is the code that a worker's role must have.
	headers  string
	activity string
}

func eventMessage(event string) string {
	return `{"resourceType":"Bundle","type":"message","entry":[{"resource":{"resourceType":"MessageHeader","eventCoding":{"code":"` + event + `"}}}]}`
}

func samples() []sample {
	const demo, sum, loc, ndo, cp = "personal-demographics-service", "summary-care-record", "record-locator", "national-data-opt-out", "cpis"
	patient := pds + "/Patient"
	system := "https://fhir.nhs.uk/Id/nhs-number|"
	return append(slices.Concat(referralSamples(), eReferralSamples(),
		proxySamples(), bulkSamples(), identitySamples(), registrySamples(),
		serviceDirectorySamples()), []sample{
		{"demographics", "SearchPatients", "GET", patient + "?family=x&birthdate=1970-01-01&gender=male", "", "WAP", "", demo, "", ""},
		{"demographics", "ReadPatient", "GET", patient + "/" + self, "", "WAPS", "", demo, "", ""},
		{"demographics", "ReadPatient", "GET", patient + "/" + someone, "", "WAP", "", demo, "", ""},
		{"demographics", "ReadRelatedPersons", "GET", patient + "/" + self + "/RelatedPerson", "", "WAPS", "", demo, "", ""},
		{"demographics", "ReadRelatedPersons", "GET", patient + "/" + someone + "/RelatedPerson", "", "WAP", "", demo, "", ""},
		{"demographics", "PatchPatient", "PATCH", patient + "/" + self, `{"patches":[]}`, "WS", "", demo, "Content-Type: application/json-patch+json", "B0825"},
		{"demographics", "PatchPatient", "PATCH", patient + "/" + someone, `{"patches":[]}`, "W", "", demo, "Content-Type: application/json-patch+json", "B0825"},
		{"demographics", "MatchPatient", "POST", patient + "/$match", "{}", "WAP", "", demo, "Content-Type: application/json", ""},
		{"demographics", "CreatePatient", "POST", patient, "{}", "W", "", demo, "Content-Type: application/json", ""},
		{"demographics", "ProcessBirthDetails", "POST", patient + "/$process-birth-details", "{}", "W", "", demo, "Content-Type: application/json", ""},
		{"demographics", "ReadCoverage", "GET", pds + "/Coverage?subscriber:identifier=" + self, "", "S", "", demo, "", ""},
		{"demographics", "ReadCoverage", "GET", pds + "/Coverage?subscriber:identifier=" + someone, "", "", "", demo, "", ""},
		{"demographics", "ReplaceCoverage", "POST", pds + "/Coverage", `{"resourceType":"Coverage"}`, "S", "", demo, "", ""},
		{"summaries", "FindSummary", "GET", scr + "/DocumentReference?patient=" + system + self, "", "WAP", "", sum, "", ""},
		{"summaries", "GetSummary", "GET", scr + "/Bundle?composition.identifier=x&composition.subject:Patient.identifier=" + system + self, "", "WAP", "", sum, "", ""},
		{"summaries", "UploadSummary", "POST", scr + "/Bundle", "{}", "WAP", "", sum, "", ""},
		{"summaries", "SetPermission", "POST", scr + "/$setPermission", "{}", "W", "", sum, "", ""},
		{"summaries", "RaiseAlert", "POST", scr + "/AuditEvent", "{}", "W", "", sum, "", ""},
		{"pointers", "SearchPointers", "GET", consumer + "?subject:identifier=" + system + self, "", "WAP", "", loc, "", ""},
		{"pointers", "SearchPointersByBody", "POST", consumer + "/_search", "{}", "WAP", "", loc, "Content-Type: application/json", ""},
		{"pointers", "CountPointers", "GET", consumer + "/_count?subject:identifier=" + system + self, "", "WAP", "", loc, "", ""},
		{"retrieval", "OpenDocument", "GET", "/ssp/document", "", "W", "", loc, "", ""},
		{"pointers", "ReadPointer", "GET", consumer + "/A83008-1", "", "WAP", "", loc, "", ""},
		{"pointers", "CreatePointer", "POST", producer, "{}", "WAP", "", loc, "Content-Type: application/json", ""},
		{"pointers", "UpsertPointer", "PUT", producer, "{}", "WAP", "", loc, "Content-Type: application/json", ""},
		{"pointers", "UpdatePointer", "PUT", producer + "/A83008-1", "{}", "WAP", "", loc, "Content-Type: application/json", ""},
		{"pointers", "DeletePointer", "DELETE", producer + "/A83008-1", "", "WAP", "", loc, "", ""},
		{"pointers", "ReadOwnPointer", "GET", producer + "/A83008-1", "", "WAP", "", loc, "", ""},
		{"pointers", "ListOwnPointers", "GET", producer + "/$inventory", "", "WAP", "", loc, "", ""},
		{"pointers", "SearchOwnPointers", "GET", producer, "", "WAP", "", loc, "", ""},
		{"pointers", "SearchOwnPointersByBody", "POST", producer + "/_search", "{}", "WAP", "", loc, "Content-Type: application/json", ""},
		{"preferences", "FindConsent", "GET", optOut + "?patient=https://demographics.spineservices.nhs.uk/STU3/Patient/" + self, "", "WS", "", ndo, "", ""},
		{"preferences", "ReadConsent", "GET", optOut + anID, "", "WS", "", ndo, "", ""},
		{"preferences", "ReadConsentHistory", "GET", optOut + anID + "/_history", "", "WS", "", ndo, "", ""},
		{"preferences", "ReadConsentVersion", "GET", optOut + anID + "/_history/1", "", "WS", "", ndo, "", ""},
		{"preferences", "CreateConsent", "POST", optOut, "{}", "WS", "", ndo, "", ""},
		{"preferences", "UpdateConsent", "PUT", optOut + anID, "{}", "WS", "", ndo, "", ""},
		{"safeguarding", "StorePlan", "PUT", cpis + "/plans/" + self + "/LAC", "{}", "A", "cpis:local-authority", "", "", ""},
		{"safeguarding", "FindPlans", "GET", cpis + "/CareTeam?patient=" + self + "&setting=ED&care=scheduled", "", "W", "", cp, "", ""},
		{"deaths", "RegisterDeath", "POST", deathsPath, "{}", "AP", "deaths:register", "", "Content-Type: application/json", ""},
		{"deaths", "ListDeaths", "GET", deathsPath, "", "W", "", "civil-registration", "", ""},
		{"deaths", "ReadDeath", "GET", deathsPath + "/1", "", "W", "", "civil-registration", "", ""},
		{"deaths", "ResolveDeath", "POST", deathsPath + "/1/resolution", "{}", "W", "", "civil-registration", "Content-Type: application/json", ""},
		{"deaths", "ReadDeathFigures", "GET", deathsPath + "/figures", "", "W", "", "civil-registration", "", ""},
		{"quality", "ReadIssues", "GET", qualityPath + "/Patient/" + self, "", "WAPS", "", "data-quality", "", ""},
		{"quality", "ReadIssues", "GET", qualityPath + "/Patient/" + someone, "", "WAP", "", "data-quality", "", ""},
		{"quality", "ConfirmRecord", "POST", qualityPath + "/Patient/" + self + "/confirmation", "", "WS", "", "data-quality", "", ""},
		{"quality", "ConfirmRecord", "POST", qualityPath + "/Patient/" + someone + "/confirmation", "", "W", "", "data-quality", "", ""},
		{"quality", "ReportDuplicate", "POST", qualityPath + "/Patient/" + self + "/duplicates", "{}", "WAP", "", "data-quality", "Content-Type: application/json", ""},
		{"quality", "ListIssues", "GET", qualityPath + "/issues?practice=A83008", "", "W", "", "data-quality", "", ""},
		{"quality", "SummariseIssues", "GET", qualityPath + "/summary", "", "W", "", "data-quality", "", ""},
		{"recall", "FindRecipients", "GET", recallPath + "?lot=1", "", "WAP", "recall:read", "", "", ""},
		{"patientrecord", "ReadEverything", "GET", recordPath + self + "/$everything", "", "WS", "", "patient-record", "", ""},
		{"patientrecord", "ReadEverything", "GET", recordPath + someone + "/$everything", "", "W", "", "patient-record", "", ""},
		{"patientrecord", "ReadEverythingByBody", "POST", recordPath + self + "/$everything", "", "WS", "", "patient-record", "", ""},
		{"patientrecord", "ReadEverythingByBody", "POST", recordPath + someone + "/$everything", "", "W", "", "patient-record", "", ""},
		{"patientrecord", "ReadPatientSummary", "GET", recordPath + self + "/$summary", "", "WS", "", "patient-record", "", ""},
		{"patientrecord", "ReadPatientSummary", "GET", recordPath + someone + "/$summary", "", "W", "", "patient-record", "", ""},
		{"patientrecord", "ReadPatientSummaryByBody", "POST", recordPath + self + "/$summary", "", "WS", "", "patient-record", "", ""},
		{"patientrecord", "ReadPatientSummaryByBody", "POST", recordPath + someone + "/$summary", "", "W", "", "patient-record", "", ""},
		{"patientrecord", "IssueHealthCards", "POST", recordPath + self + "/$health-cards-issue", cardRequest, "WS", "", "patient-record", "", ""},
		{"patientrecord", "IssueHealthCards", "POST", recordPath + someone + "/$health-cards-issue", cardRequest, "W", "", "patient-record", "", ""},
		{"recordsearch", "SearchRecord", "GET", recordSearchPath + self + "?_content=a", "", "W", "record:search", "", "", ""},
		{"deidentify", "Pseudonymise", "POST", "/de-id/v1/pseudonymise", `{"domain":"dars-0001","type":"nhs-number","values":["` + self + `"]}`, "WAP", "deid:pseudonymise:dars-0001", "", "Content-Type: application/json", ""},
		{"deidentify", "Reidentify", "POST", "/de-id/v1/reidentify", `{"domain":"dars-0001","type":"nhs-number","values":[]}`, "WAP", "deid:reidentify:dars-0001", "", "Content-Type: application/json", ""},
		{"events", "CreateSubscription", "POST", nems + "/Subscription", "{}", "WAP", "patient/Subscription.read patient/Subscription.write patient/Subscription.*", "", "InteractionID: " + synchronising + "Post", ""},
		{"events", "ReadSubscription", "GET", nems + "/Subscription" + anID, "", "WAP", "patient/Subscription.read patient/Subscription.write patient/Subscription.*", "", "InteractionID: " + synchronising + "Get", ""},
		{"events", "DeleteSubscription", "DELETE", nems + "/Subscription" + anID, "", "WAP", "patient/Subscription.read patient/Subscription.write patient/Subscription.*", "", "InteractionID: " + synchronising + "Delete", ""},
		{"events", "PublishMessage", "POST", nems + "/Events/1/$process-message", "{}", "WAP", "patient/Subscription.read patient/x.write", "", "InteractionID: urn:nhs:names:services:events:X.Write", ""},
		{"events", "SubscribeSignals", "POST", mns + "/subscriptions", "{}", "WAP", "mns:subscribe", "", "", ""},
		{"events", "ListSignals", "GET", mns + "/subscriptions", "", "WAP", "mns:subscribe", "", "", ""},
		{"events", "ListEventTypes", "GET", mns + "/event-types", "", "WAP", "", "", "", ""},
		{"events", "ReadSignals", "GET", mns + "/subscriptions" + anID, "", "WAP", "mns:subscribe", "", "", ""},
		{"events", "ReplaceSignals", "PUT", mns + "/subscriptions" + anID, "{}", "WAP", "mns:subscribe", "", "", ""},
		{"events", "AddToList", "PUT", mns + "/lists/ward/" + self, "", "WAP", "mns:subscribe", "", "", ""},
		{"events", "CheckList", "GET", mns + "/lists/ward/" + self, "", "WAP", "mns:subscribe", "", "", ""},
		{"events", "RemoveFromList", "DELETE", mns + "/lists/ward/" + self, "", "WAP", "mns:subscribe", "", "", ""},
		{"events", "DeleteList", "DELETE", mns + "/lists/ward", "", "WAP", "mns:subscribe", "", "", ""},
		{"events", "UnsubscribeSignals", "DELETE", mns + "/subscriptions" + anID, "", "WAP", "mns:subscribe", "", "", ""},
		{"events", "PublishSignal", "POST", mns + "/events", `{"specversion":"1.0","id":"1","source":"urn:x","type":"gpreg-x-1","time":"2026-11-20T12:00:00Z"}`, "WAP", "events:create:gpreg-x-1 events:create:gpreg-*", "",
			"Content-Type: application/cloudevents+json", ""},
		{"prescriptions", "ProcessMessage", "POST", eps + "/$process-message", eventMessage("prescription-order"), "W", prescribing, "", "", "B0420 B0058"},
		{"prescriptions", "ProcessMessage", "POST", eps + "/$process-message", eventMessage("prescription-order-update"), "W", prescribing, "", "", "B0420 B0058"},
		{"prescriptions", "ProcessMessage", "POST", eps + "/$process-message", eventMessage("dispense-notification"), "W", dispensing, "", "", "B0570 B0572"},
		{"prescriptions", "PrepareOrder", "POST", eps + "/$prepare", eventMessage("prescription-order"), "W", prescribing, "", "", "B0420 B0058 B0278"},
		{"prescriptions", "ReleasePrescriptions", "POST", eps + "/Task/$release", `{"resourceType":"Parameters"}`, "WAP", eitherDispense, "", "", "B0570 B0572"},
		{"prescriptions", "ReleasePrescriptions", "POST", eps + "/Task/$release", `{"resourceType":"Parameters","parameter":[{"name":"group-identifier"}]}`, "W", dispensing, "", "", "B0570 B0572"},
		{"prescriptions", "SendTask", "POST", eps + "/Task", `{"resourceType":"Task","status":"rejected"}`, "W", dispensing, "", "", "B0570 B0572"},
		{"prescriptions", "SendTask", "POST", eps + "/Task", `{"resourceType":"Bundle","type":"transaction"}`, "WAP", eitherDispense, "", "", "B0570 B0572"},
		{"prescriptions", "SendClaim", "POST", eps + "/Claim", `{"resourceType":"Claim"}`, "W", dispensing, "", "", "B0570 B0572"},
		{"prescriptions", "UpdateStatus", "POST", eps, `{"resourceType":"Bundle","type":"transaction"}`, "WAP", eitherDispense, "", "", "B0570 B0572"},
		{"prescriptions", "VerifySignature", "POST", eps + "/$verify-signature", "{}", "W", "", "fhir-dispensing", "", "B0401 B0570 B0572 B0420 B0058 B0278 B0068"},
		{"prescriptions", "ValidateMessage", "POST", eps + "/$validate", "{}", "WAPS", "", "", "", ""},
		{"prescriptions", "TrackPrescriptions", "GET", eps + "/Task?patient:identifier=" + system + self, "", "W", "", "fhir-dispensing", "", "B0401 B0570 B0572 B0420 B0058 B0278 B0068"},
		{"prescriptions", "FindPrescriptions", "GET", tracker + "?patient.identifier=" + system + self, "", "W", "", "clinical-prescription-tracker", "", "B0401 B0570 B0572 B0420 B0058 B0278 B0068"},
		{"prescriptions", "ViewPrescription", "GET", tracker + "/x", "", "W", "", "fhir-prescribing", "", "B0401 B0570 B0572 B0420 B0058 B0278 B0068"},
		{"immunisations", "CreateImmunization", "POST", imms, "{}", "AP", "imms:FLU.C", "immunisation-fhir-api", "", ""},
		{"immunisations", "ReadImmunization", "GET", imms + anID, "", "WAPS", "imms:FLU.R", "immunisation-fhir-api", "", ""},
		{"immunisations", "UpdateImmunization", "PUT", imms + anID, "{}", "AP", "imms:FLU.U", "immunisation-fhir-api", "", ""},
		{"immunisations", "DeleteImmunization", "DELETE", imms + anID, "", "AP", "imms:FLU.D", "immunisation-fhir-api", "", ""},
		{"immunisations", "SearchImmunizations", "GET", imms + "?-immunization.target=FLU&patient.identifier=" + system + self, "", "WAPS", "imms:FLU.S", "immunisation-fhir-api", "", ""},
		{"immunisations", "SearchImmunizations", "GET", imms + "?-immunization.target=FLU&patient.identifier=" + system + someone, "", "WAP", "imms:*.S", "immunisation-fhir-api", "", ""},
		{"immunisations", "SearchImmunizationsByForm", "POST", imms + "/_search", "identifier=a|b", "WAPS", "imms:FLU.S", "immunisation-fhir-api", "Content-Type: application/x-www-form-urlencoded", ""},
		{"audit", "FindAccesses", "GET", "/access-record/FHIR/R4/AuditEvent?patient=" + system + self, "", "S", "", "access-record", "", ""},
		{"audit", "FindAccesses", "GET", "/access-record/FHIR/R4/AuditEvent?patient=" + system + someone, "", "", "", "access-record", "", ""},
		{"access", "UserInfo", "GET", "/oauth2/userinfo", "", "WS", "", "", "", ""},
	}...)
}

var letters = map[access.Mode]string{access.HealthcareWorker: "W", access.Application: "A", access.PrivilegedApplication: "P", access.Patient: "S"}

var apiScopes = map[access.Mode]string{access.HealthcareWorker: "urn:nhsd:apim:user-nhs-id:aal2:", access.Application: "urn:nhsd:apim:app:level3:",
	access.PrivilegedApplication: "urn:nhsd:apim:app:level3:", access.Patient: "urn:nhsd:apim:user-nhs-login:P9:"}

// callerOf returns a caller with the given mode and scopes.
func callerOf(mode access.Mode, scopes ...string) access.Caller {
	c := access.Caller{Mode: mode, Application: "app", Organisation: "A83008", Scopes: scopes}
	switch mode {
	case access.HealthcareWorker:
		c.User, c.RoleIDs, c.Roles = "1", []string{"11"}, []string{"R8010", "R8015"}
	case access.Patient:
		c.Patient, c.IdentityProofing = self, "P9.Cp.Cd"
	}
	return c
}

// tokenOf issues a token for c.
func (r *strictRig) tokenOf(t *testing.T, c access.Caller) string {
	t.Helper()
	token := fmt.Sprint("token-", r.signed.Add(1))
	if err := (tokens.Store{Cluster: r.cluster}).PutToken(t.Context(), access.TokenID(token), c); err != nil {
		t.Fatal(err)
	}
	return token
}

// refused reports whether c is denied the sample's request.
func (r *strictRig) refused(t *testing.T, s sample, c access.Caller) (bool, string) {
	t.Helper()
	headers := []string{"Authorization", "Bearer " + r.tokenOf(t, c), "Content-Type", "application/fhir+json", "X-Correlation-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D068",
		"If-Match", `W/"1"`, "NHSD-End-User-Organisation-ODS", "A83008", "fromASID", "200000000115", "toASID", "200000000115", "NHSD-Session-URID", "11"}
	if name, value, ok := strings.Cut(s.headers, ": "); ok {
		headers = append(headers, name, value)
	}
	status, _, body := doURL(t, s.method, r.base+s.path, s.body, headers...)
	if status >= 500 || status == 405 {
		t.Errorf("%s %s: %d %s", s.method, s.path, status, body)
	}
	return status == 401 || status == 403, fmt.Sprint(status, " ", body)
}

func newRulesRig(t *testing.T) *strictRig {
	r := newStrictRig(t)
	r.operate(t, "POST", "/admin/v1/permissions", map[string]any{"appId": "app", "odsCode": "A83008", "permissions": []string{"allow-all-pointer-types"}})
	r.operate(t, "POST", "/admin/v1/organisations", access.Organisation{ODS: "A83008", ASIDs: []string{"200000000115"}})
	return r
}

// TestRulesEveryModeAndScope tries every operation in every mode of access, with the scopes
// that it needs, without any, and with those of another mode.
func TestRulesEveryModeAndScope(t *testing.T) {
	t.Parallel()
	r := newRulesRig(t)
	tried, rules := map[string]bool{}, api.Rules()
	for _, s := range samples() {
		tried[s.table+"/"+s.operation] = true
		line := rules[s.table].Rule(s.operation)
		for mode, letter := range letters {
			may := strings.Contains(s.who, letter)
			if may && line.Verdict(mode) == access.Denied {
				t.Errorf("%s %s: the table denies it to %s", s.operation, s.path, mode)
			}
			right := []string{apiScopes[mode] + s.api}
			for _, scope := range strings.Fields(s.scopes) {
				if refused, resp := r.refused(t, s, callerOf(mode, append(right, strings.Split(scope, "+")...)...)); refused == may && !ofOtherMode(scope, mode) {
					t.Errorf("%s %s as %s with %s: %s", s.operation, s.path, mode, scope, resp)
				}
			}
			if s.scopes == "" {
				if refused, resp := r.refused(t, s, callerOf(mode, right...)); refused == may {
					t.Errorf("%s %s as %s: %s", s.operation, s.path, mode, resp)
				}
			}
			if s.scopes == "" && s.api == "" {
				continue // any token is enough
			}
			wrong := []string{"x", s.api, "urn:nhsd:apim:app:level3:other", "urn:nhsd:apim:user-nhs-id:aal3:other"}
			if s.api != "" {
				for other, start := range apiScopes {
					if start != apiScopes[mode] && !(mode == access.HealthcareWorker && other == mode) {
						wrong = append(wrong, start+s.api)
					}
				}
			}
			if refused, resp := r.refused(t, s, callerOf(mode, wrong...)); !refused {
				t.Errorf("%s %s as %s without its scope: %s", s.operation, s.path, mode, resp)
			}
		}
		for _, mode := range []access.Mode{"", "root"} {
			c := callerOf(mode, append(strings.Fields(s.scopes), apiScopes[access.Application]+s.api)...)
			if refused, resp := r.refused(t, s, c); !refused {
				t.Errorf("%s %s as nobody that there is: %s", s.operation, s.path, resp)
			}
		}
	}
	for service, table := range rules {
		for _, line := range table {
			if name := service + "/" + line.Operation; line.NoTokenReason == "" && service != "locator" && !tried[name] {
				t.Errorf("%s is not tried", name)
			}
		}
	}
}

// ofOtherMode reports whether a prescriptions scope belongs to another access mode. The service accepts either form,
// because it checks the token's mode first.
func ofOtherMode(scope string, mode access.Mode) bool {
	return strings.HasPrefix(scope, "urn:") && !strings.HasPrefix(scope, strings.TrimSuffix(apiScopes[mode], "aal2:"))
}

// A user's permissions depend on the activities of their role.
func TestRulesActivities(t *testing.T) {
	t.Parallel()
	r := newRulesRig(t)
	all := []string{"B0825", "B0420", "B0058", "B0278", "B0570", "B0572", "B0401", "B0068", "B0001"}
	tried := 0
	for _, s := range samples() {
		if s.activity == "" {
			continue
		}
		for _, activity := range all {
			c := callerOf(access.HealthcareWorker, append(strings.Fields(s.scopes), apiScopes[access.HealthcareWorker]+s.api)...)
			c.UserRoles = []access.UserRole{{ID: "11", Organisation: "A83008", Code: "S8000:G8000:R8000", Activities: []string{activity}}}
			tried++
			if refused, resp := r.refused(t, s, c); refused == slices.Contains(strings.Fields(s.activity), activity) {
				t.Errorf("%s %s with %s: %s", s.operation, s.path, activity, resp)
			}
			c.UserRoles[0].ID, c.RoleIDs = "22", []string{"22"}
			if status, _, body := doURL(t, s.method, r.base+s.path, s.body, "Authorization", "Bearer "+r.tokenOf(t, c), "NHSD-Session-URID", "11", "If-Match", `W/"1"`,
				"Content-Type", map[bool]string{true: "application/json-patch+json", false: "application/fhir+json"}[s.method == "PATCH"]); status != 400 && !strings.HasPrefix(s.path, tracker) {
				t.Errorf("%s %s in another's role: %d %s", s.operation, s.path, status, body)
			}
		}
	}
	if tried < 100 {
		t.Error("tried only", tried)
	}
}

// The locator enforces each service's access policy on the operations of a batch.
func TestRulesLocator(t *testing.T) {
	t.Parallel()
	r := newRulesRig(t)
	client := vertebrav1.NewLocatorClient((&rig{edge: r.edge}).dial(t))
	person := []byte(`{"resource":{"resourceType":"Patient"}}`)
	read := func(kind vertebrav1.Kind, number string) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := client.Get(ctx, &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: number, Kinds: []vertebrav1.Kind{kind}}})
			return err
		}
	}
	put := func(ctx context.Context) error {
		_, err := client.Write(ctx, &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: person}}})
		return err
	}
	patch := func(number string) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := client.Write(ctx, &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PatchPerson{PatchPerson: &vertebrav1.PatchPerson{
				NhsNumber: number, RequestId: "60E0B220-8136-4CA5-AE46-1D97EF59D068", Version: 1, Json: []byte(`{"patches":[]}`)}}})
			return err
		}
	}
	for name, c := range map[string]struct {
		who, api, scope string
		call            func(context.Context) error
	}{
		"patient":            {"WAPS", "personal-demographics-service", "", read(vertebrav1.Kind_KIND_PATIENT, self)},
		"another's patient":  {"WAP", "personal-demographics-service", "", read(vertebrav1.Kind_KIND_PATIENT, someone)},
		"related people":     {"WAPS", "personal-demographics-service", "", read(vertebrav1.Kind_KIND_RELATED_PERSONS, self)},
		"coverage":           {"S", "personal-demographics-service", "", read(vertebrav1.Kind_KIND_COVERAGE, self)},
		"another's coverage": {"", "personal-demographics-service", "", read(vertebrav1.Kind_KIND_COVERAGE, someone)},
		"pointers":           {"WAP", "record-locator", "", read(vertebrav1.Kind_KIND_POINTERS, self)},
		"another's summary":  {"WAP", "summary-care-record", "", read(vertebrav1.Kind_KIND_SUMMARY, someone)},
		"put":                {"WAP", "", "vertebra:load", put},
		"patch":              {"WS", "personal-demographics-service", "", patch(self)},
		"patch of another's": {"W", "personal-demographics-service", "", patch(someone)},
	} {
		for mode, letter := range letters {
			for scope, right := range map[string]bool{c.scope: true, "x": false} {
				scopes := []string{scope}
				if right {
					scopes = append(scopes, apiScopes[mode]+c.api)
				}
				ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+r.tokenOf(t, callerOf(mode, scopes...))), hangTimeout)
				err := c.call(ctx)
				cancel()
				code := status.Code(err)
				if code == codes.Internal || code == codes.Unavailable || code == codes.DeadlineExceeded {
					t.Errorf("%s as %s: %v", name, mode, err)
				}
				may := right && strings.Contains(c.who, letter)
				if refused := code == codes.PermissionDenied || code == codes.Unauthenticated; refused == may {
					t.Errorf("%s as %s, right scope %v: %v", name, mode, right, err)
				}
			}
		}
	}
}

// A user without roles is denied every healthcare worker operation, whichever role the request names.
func TestRulesWithoutRole(t *testing.T) {
	t.Parallel()
	r := newRulesRig(t)
	tried := 0
	for _, s := range samples() {
		if !strings.Contains(s.who, "W") || s.table == "access" {
			continue
		}
		for _, role := range []string{"", "11"} {
			c := callerOf(access.HealthcareWorker, append(strings.Fields(s.scopes), apiScopes[access.HealthcareWorker]+s.api)...)
			c.RoleIDs, c.Roles, c.Roleless = nil, nil, true
			kind := "application/fhir+json"
			switch {
			case s.method == "PATCH":
				kind = "application/json-patch+json"
			case s.operation == "PublishSignal":
				kind = "application/cloudevents+json"
			}
			tried++
			status, _, body := doURL(t, s.method, r.base+s.path, s.body, "Authorization", "Bearer "+r.tokenOf(t, c), "NHSD-Session-URID", role, "If-Match", `W/"1"`,
				"NHSD-End-User-Organisation-ODS", "A83008", "X-Correlation-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D068", "Content-Type", kind)
			if status != 401 && status != 403 && (status != 400 || !strings.Contains(body, "NHSD-Session-URID")) {
				t.Errorf("%s %s in role %q: %d %s", s.operation, s.path, role, status, body)
			}
		}
	}
	if tried < 40 {
		t.Error("tried only", tried)
	}
}
