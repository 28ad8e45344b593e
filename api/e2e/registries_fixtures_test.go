package e2e

import (
	"fmt"
	"regexp"
	"strconv"

	"github.com/google/uuid"

	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

const (
	gpTasks     = "/register-with-a-gp-surgery/FHIR/R4/Task"
	implantPath = "/implant-registry/FHIR/R4/DeviceUseStatement"
	labPath     = "/pathology-laboratory-reporting/FHIR/R4/Bundle"
	resultPath  = "/patient-data-manager/FHIR/R4/Bundle/"
	reportsPath = "/patient-data-manager/FHIR/R4/DiagnosticReport"
	choicesPath = "/invitation-preferences/FHIR/R4/Consent/"
	ofPatient   = "?patient:identifier=" + identified
	ofOwner     = "?owner:identifier=" + odsCode + "|"
	// labReportAt is the JSON path of the DiagnosticReport in a labDocument.
	labReportAt = "entry.4.resource."
)

func numberReference(number string) string {
	return string(rest.Reference(people.NumberSystem, number).JSON())
}

func gpApplication(number, practice string, edits ...string) string {
	return withJSON(`{"resourceType":"Task","status":"requested","intent":"order","for":`+numberReference(number)+`,
		"code":{"coding":[{"system":"urn:vertebra:task","code":"gp-registration"}]},
		"owner":`+string(rest.Reference(odsCode, practice).JSON())+`}`, edits...)
}

func taskStatus(status string) string {
	return `{"resourceType":"Task","status":"` + status + `","statusReason":{"text":"As agreed"}}`
}

func hipImplant(number, serial string, edits ...string) string {
	return withJSON(`{"resourceType":"DeviceUseStatement","status":"active","subject":`+numberReference(number)+`,
		"timingPeriod":{"start":"2024-11-04"},"device":{"reference":"#d"},"contained":[{"resourceType":"Device","id":"d",
		"udiCarrier":[{"deviceIdentifier":"5012345678900"}],"lotNumber":"H-4471","serialNumber":"`+serial+`"}]}`, edits...)
}

// labDocument returns a final result that A83008 requested.
func labDocument(number, identifier string, edits ...string) string {
	return withJSON(`{"resourceType":"Bundle","type":"document","identifier":{"system":"urn:lab","value":"`+identifier+`"},
		"entry":[{"resource":{"resourceType":"Composition","subject":`+numberReference(number)+`,"extension":[{
			"url":"http://hl7.eu/fhir/StructureDefinition/composition-basedOn-order-or-requisition",
			"valueReference":{"reference":"request"}}]}},
		{"fullUrl":"request","resource":{"resourceType":"ServiceRequest","requester":{"reference":"role"}}},
		{"fullUrl":"role","resource":{"resourceType":"PractitionerRole","organization":{"reference":"org"}}},
		{"fullUrl":"org","resource":{"resourceType":"Organization","identifier":[{"system":"`+odsCode+`","value":"A83008"}]}},
		{"resource":{"resourceType":"DiagnosticReport","status":"final",
			"code":{"coding":[{"system":"http://snomed.info/sct","code":"26604007"}]}}}]}`, edits...)
}

// declining returns invitation preferences that decline screening categories.
func declining(categories ...string) string {
	body := `{"resourceType":"Consent","status":"active","provision":{"type":"permit","provision":[]}}`
	for _, category := range categories {
		body = withJSON(body, "provision.provision.-1",
			`{"type":"deny","code":[{"coding":[{"system":"urn:screening","code":"`+category+`"}]}]}`)
	}
	return body
}

// practiceMailbox returns the transaction that registers a mailbox for all workflows. The ID starts with its ODS code.
func practiceMailbox(id string) func(record.Reader) (record.Mutation, error) {
	return txn.Rule("", func(tx *txn.Tx) error {
		return mailboxes.Register(tx,
			mailboxes.Mailbox{ID: id, ODS: id[:6], Password: "password", SharedKey: "key", Receives: []string{"*"}})
	})
}

// applyToPractice stores a Task. The patient must not be restricted yet.
func (w *secretWorld) applyToPractice(p secretPatient) {
	body := gpApplication(p.number(), "A83008", "description", strconv.Quote(w.typed(p)+w.word(p.place(), p, "refuge")))
	w.addRead("Task", gpTasks+"/"+w.checkWrite(w.ask("user:clinician", "POST", gpTasks, body), 201).Get("id").Str)
	w.addRead("Task", gpTasks+ofOwner+"A83008")
}

func (w *secretWorld) storeImplant(p secretPatient) {
	serial := w.word(p.identity(), p, "serial number")
	body := hipImplant(p.number(), serial, "contained.0.id", strconv.Quote(serial), "device.reference", `"#`+serial+`"`,
		"contained.0.lotNumber", `"LOTDeviceUseStatement"`, "contained.0.owner", w.site(p),
		"bodySite", w.typedConcept(p, "287579007"), "note", `[{"text":"`+w.word(p.place(), p, "ward")+`"}]`)
	w.addRead("DeviceUseStatement", implantPath+"/"+w.checkWrite(w.ask("app:implants", "POST", implantPath, body), 201).Get("id").Str)
	w.addRead("DeviceUseStatement", implantPath+ofPatient+p.number())
}

func (w *secretWorld) storeLabResult(p secretPatient) {
	lodging := w.word(p.place(), p, "refuge") + " House" // only the document has this address
	body := labDocument(p.number(), "1", labReportAt+"conclusion", strconv.Quote(w.typed(p)+", or at "+lodging), "entry.-1",
		fmt.Sprintf(`{"resource":{"resourceType":"Patient","name":[{"given":[%q]}],"address":[%s,{"line":[%q]}],"generalPractitioner":[%s]}}`,
			w.word(p.identity(), p, "given"), w.address(p), lodging, w.site(p)))
	w.addRead("DiagnosticReport", resultPath+w.checkWrite(w.ask("app:lab", "POST", labPath, body), 200).Get("id").Str)
	w.addRead("DiagnosticReport", reportsPath+ofPatient+p.number())
}

// registrySamples returns the requests of TestRulesEveryModeAndScope for registration and the registries.
func registrySamples() []sample {
	const (
		id                             = "3d0c1c5e-8f0a-4c55-9a1b-2f2f8f0f6a01"
		registration, devices, choices = "register-with-a-gp-surgery", "implant-registry", "invitation-preferences"
	)
	return []sample{
		{"registration", "CreateRegistrationTask", "POST", gpTasks, gpApplication(someone, "A83008"), "WAP", "", registration, "", ""},
		{"registration", "CreateRegistrationTask", "POST", gpTasks, gpApplication(self, "B86016"), "S", "", registration, "", ""},
		{"registration", "ReadRegistrationTask", "GET", gpTasks + "/" + id, "", "WAPS", "", registration, "", ""},
		{"registration", "UpdateRegistrationTask", "PUT", gpTasks + "/" + id, "{}", "WAPS", "", registration, "", ""},
		{"registration", "SearchRegistrationTasks", "GET", gpTasks + ofPatient + self, "", "S", "", registration, "", ""},
		{"registration", "SearchRegistrationTasks", "GET", gpTasks + ofPatient + someone, "", "", "", registration, "", ""},
		{"registration", "SearchRegistrationTasks", "GET", gpTasks + ofOwner + "A83008", "", "WAP", "", registration, "", ""},
		{"registration", "SearchRegistrationTasks", "GET", gpTasks + ofOwner + "B86016", "", "", "", registration, "", ""},
		{"implants", "CreateImplant", "POST", implantPath, "{}", "AP", "implants:record", devices, "", ""},
		{"implants", "UpdateImplant", "PUT", implantPath + "/" + id, "{}", "AP", "implants:record", devices, "", ""},
		{"implants", "ReadImplant", "GET", implantPath + "/" + id, "", "WS", "", devices, "", ""},
		{"implants", "SearchImplants", "GET", implantPath + ofPatient + someone, "", "WAP", "implants:record", devices, "", ""},
		{"pathology", "ReportResult", "POST", labPath, "{}", "AP", "pathology:report", "pathology", "", ""},
		{"results", "ReadResult", "GET", resultPath + id, "", "WAPS", "", "pathology", "", ""},
		{"results", "SearchResults", "GET", reportsPath + ofPatient + someone, "", "WAP", "", "pathology", "", ""},
		{"invitations", "ReadInvitationPreferences", "GET", choicesPath + self, "", "WS", "", choices, "", ""},
		{"invitations", "UpdateInvitationPreferences", "PUT", choicesPath + someone, "{}", "W", "", choices, "", ""},
	}
}

// registryRequests returns the requests of TestDisclosurePaths for registration and the registries.
func registryRequests() map[string]func(*disclosureRig) disclosureRequest {
	type builder = func(*disclosureRig) disclosureRequest
	apply := sending("POST", gpTasks, func(w *disclosureRig) string {
		return gpApplication(w.number, "A83008", "description", strconv.Quote(story))
	})
	device := func(w *disclosureRig) string {
		return hipImplant(w.number, uuid.NewString(), "bodySite.text", strconv.Quote(story))
	}
	implant := sending("POST", implantPath, device)
	report := sending("POST", labPath, func(w *disclosureRig) string {
		return labDocument(w.number, "1", "entry.-1", `{"resource":`+w.copied("me")+`}`, labReportAt+"conclusion", strconv.Quote(story))
	})
	ownTasks := getRequest(gpTasks + ofPatient + "NUMBER")
	// then appends to the path of a request the first ID in the response to an earlier one.
	firstID := regexp.MustCompile(`"id":"([0-9a-f-]{36})"`)
	then := func(caller string, first, next builder) builder {
		return func(w *disclosureRig) disclosureRequest {
			_, response := w.ask("", caller, "HTTP", first(w))
			r := next(w)
			r.path += firstID.FindStringSubmatch(response + `"id":"` + uuid.NewString() + `"`)[1]
			return r
		}
	}
	return map[string]builder{
		"PracticeRegistration/CreateRegistrationTask":  apply,
		"PracticeRegistration/SearchRegistrationTasks": ownTasks,
		"PracticeRegistration/ReadRegistrationTask":    then("patient", ownTasks, getRequest(gpTasks+"/")),
		"PracticeRegistration/UpdateRegistrationTask": then("patient", ownTasks,
			sending("PUT", gpTasks+"/", saying(taskStatus("cancelled")), "If-Match", `W/"1"`)),
		"Implants/CreateImplant":          implant,
		"Implants/ReadImplant":            then("application", implant, getRequest(implantPath+"/")),
		"Implants/UpdateImplant":          then("application", implant, sending("PUT", implantPath+"/", device, "If-Match", `W/"1"`)),
		"Implants/SearchImplants":         getRequest(implantPath + ofPatient + "NUMBER"),
		"Pathology/ReportResult":          report,
		"LaboratoryResults/ReadResult":    then("application", report, getRequest(resultPath)),
		"LaboratoryResults/SearchResults": getRequest(reportsPath + ofPatient + "NUMBER"),

		"InvitationPreferences/ReadInvitationPreferences":   getRequest(choicesPath + "NUMBER"),
		"InvitationPreferences/UpdateInvitationPreferences": sending("PUT", choicesPath+"NUMBER", saying(declining("breast")), "If-Match", `W/"0"`),
	}
}
