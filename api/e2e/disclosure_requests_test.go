package e2e

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// Resources that repeat the patient's redacted details and relatives, for submission to other services.
const (
	relative  = `{"resourceType":"RelatedPerson","id":"r","patient":{"reference":"Patient/me"},"name":[{"family":"Quillon","given":["Thomas"]}],"telecom":[{"system":"phone","value":"01632960111"}],"address":[{"line":["1 Secret Street"],"postalCode":"LS1 6AE"}]}`
	practice  = `{"resourceType":"Organization","id":"gp","identifier":[{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"Y12345"}],"name":"Hidden Town Surgery"}`
	storyText = "Lives at 1 secret street, ls16ae. Ring 01632 960587 or Thomas Quillon on 01632 960111."
	story     = "<div>" + storyText + "</div>"
)

// person returns the patient's load line, with extra fields.
func (w *disclosureRig) person(more string) string {
	line := strings.Replace(w.elsewhere.Replace(patientWithLocation(w.number, w.code, "Quincey")), `"versionId":"1",`, "", 1)
	return strings.TrimSuffix(line, "}") + more + "}"
}

// copied returns the Patient as another system would embed it.
func (w *disclosureRig) copied(id string) string {
	return fmt.Sprintf(`{"resourceType":"Patient","id":%q,"identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}],"text":{"status":"generated","div":%q},
		"name":[{"use":"usual","family":"Quincey","given":["Jane"]}],"gender":"female","birthDate":"1984-03-02","address":[{"use":"home","line":["1 Secret Street","Hidden Town"],"postalCode":"LS1 6AE"},
		{"use":"old","line":["9 Older Road"],"postalCode":"M1 1AE"}],"telecom":[{"system":"phone","value":"01632960587"},{"system":"email","value":"secret@example.org"}],
		"generalPractitioner":[{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"Y12345"}}],"managingOrganization":{"reference":"urn:uuid:gp","display":"Hidden Town Surgery"}}`, id, w.number, story)
}

func (w *disclosureRig) pointer(id string) string {
	return fmt.Sprintf(`{"resourceType":"DocumentReference","id":%q,"status":"current","type":{"coding":[{"system":"http://snomed.info/sct","code":"736253002"}]},
		"category":[{"coding":[{"system":"http://snomed.info/sct","code":"734163000","display":"Care plan"}]}],"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q},"display":"Jane, LS1 6AE"},
		"author":[{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"HAR1"}}],"custodian":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"A83008"}},
		"contained":[%s,%s],"context":{"sourcePatientInfo":{"reference":"#me","display":"1 Secret Street"}},"text":{"status":"generated","div":%q},
		"content":[{"attachment":{"contentType":"application/pdf","url":"https://example.org/my-doc.pdf"}}]}`, id, w.number, w.copied("me"), relative, story)
}

// undatedDeath is a new registration of the person's death. It has no date, so that the person lives on for the other requests.
func (w *disclosureRig) undatedDeath() string {
	w.deaths++
	return deathEvent(w.deaths, "", "", details{"", "Quincey", "Jane", "female", "1984-03-02", "LS1 6AE"})
}

func (w *disclosureRig) summary() string {
	return fmt.Sprintf(`{"resourceType":"Bundle","id":"b","identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":%q},"type":"document","timestamp":"2026-11-20T11:00:00+00:00","entry":[
		{"fullUrl":"urn:uuid:me","resource":%s},{"fullUrl":"urn:uuid:gp","resource":%s},{"fullUrl":"urn:uuid:r","resource":%s},
		{"fullUrl":"urn:uuid:c","resource":{"resourceType":"Composition","id":"c","meta":{"lastUpdated":"2026-11-20T11:00:00+00:00"},"identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":%q},"status":"final",
		"type":{"coding":[{"system":"http://snomed.info/sct","code":"196981000000101","display":"General Practice Summary"}]},"category":[{"coding":[{"system":"http://snomed.info/sct","code":"163171000000105","display":"Care Professional Documentation"}]}],
		"subject":{"reference":"Patient/me","display":"of Hidden Town"},"date":"2026-11-20","author":[{"reference":"PractitionerRole/r1"}],"section":[{"title":"Allergies","text":{"status":"generated","div":%q}}]}}]}`,
		uuid.NewString(), w.copied("me"), practice, relative, uuid.NewString(), story)
}

// prescription returns a fixture message about the patient's newest prescription. An order starts a new one.
func (w *disclosureRig) prescription(name string) string {
	if name == "order.json" {
		w.ids++
	}
	body := strings.ReplaceAll(prescriptionMessage(w.T, name), "E725A8-A83008-E4287S", prescriptionID(w.ids))
	if patient := gjson.Get(body, `entry.#(resource.resourceType=="Patient").resource`).Raw; patient != "" {
		body = strings.Replace(body, patient, w.copied("me"), 1)
	}
	return strings.ReplaceAll(body, "9995000008", w.number)
}

// following orders and releases a prescription, and returns a message that refers to the release.
func (w *disclosureRig) following(name string) string {
	w.ordered()
	_, resp := w.ask("Prescriptions/ReleasePrescriptions", "worker", "HTTP", disclosureRequest{method: "POST", path: eps + "/Task/$release", body: w.prescription("release.json")})
	w.release = gjson.Get(resp[strings.Index(resp, `{"resourceType"`):], "id").String()
	return w.behind(name)
}

// behind returns a message that refers to the last release.
func (w *disclosureRig) behind(name string) string {
	body := w.prescription(name)
	for _, path := range []string{"focus.identifier.value", "entry.0.resource.response.identifier"} {
		if gjson.Get(body, path).Exists() {
			body, _ = sjson.Set(body, path, w.release)
		}
	}
	return body
}

// prescriptionID returns a practice's nth prescription ID, with its check character.
func prescriptionID(n int) string {
	id, sum := fmt.Sprintf("%06X-A83008-%05X", n, n), 0
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ+"
	for _, c := range strings.ReplaceAll(id, "-", "") {
		sum = (sum + strings.IndexRune(digits, c)) * 2 % 37
	}
	return id + digits[(38-sum)%37:][:1]
}

// handedOver marks every item of a dispense notification as dispensed.
func handedOver(body string) string {
	for path, code := range map[string]string{"entry.1.resource.extension.0.valueCoding.code": "0006", "entry.2.resource.extension.0.valueCoding.code": "0006", "entry.2.resource.type.coding.0.code": "0001"} {
		body, _ = sjson.Set(body, path, code)
	}
	return body
}

func (w *disclosureRig) ordered() {
	if ok, resp := w.ask("Prescriptions/ProcessMessage", "worker", "HTTP", w.asking["Prescriptions/ProcessMessage"](w)); !ok {
		w.Fatal(resp)
	}
}

func (w *disclosureRig) consent() string {
	return fmt.Sprintf(`{"resourceType":"Consent","text":{"status":"generated","div":"`+story+`"},"extension":[{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-OptOutSource-1","valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/STU3/CodeSystem/NDOP-OptOutSource-1","code":"OP"}]}}],
		"status":"active","patient":{"reference":"https://demographics.spineservices.nhs.uk/STU3/Patient/%[1]s"},"dateTime":"2017-12-14T11:15:33+00:00",
		"consentingParty":[{"reference":"https://demographics.spineservices.nhs.uk/STU3/Patient/%[1]s"}],"organization":[{"reference":"https://directory.spineservices.nhs.uk/STU3/Organization/X26"}],
		"policy":[{"authority":"https://www.gov.uk/","uri":"https://www.gov.uk/x"}],"purpose":[{"system":"https://snomed.info/sct","code":"370856009"}]}`, w.number)
}

func signals(status string) string {
	return `{"resourceType":"Subscription","status":"` + status + `","reason":"x","criteria":"eventType=pds-change-of-gp-2","channel":{"type":"message","endpoint":"mesh://MAILBOX?workflow_id=MNS_A","payload":"application/json"}}`
}

const identified = "https://fhir.nhs.uk/Id/nhs-number|"

// getRequest returns a builder for a GET request. It replaces NUMBER in the path with the NHS number.
func getRequest(path string, headers ...string) func(*disclosureRig) disclosureRequest {
	return func(w *disclosureRig) disclosureRequest {
		return disclosureRequest{method: "GET", path: strings.ReplaceAll(path, "NUMBER", w.number), headers: headers}
	}
}

func sending(method, path string, body func(*disclosureRig) string, headers ...string) func(*disclosureRig) disclosureRequest {
	return func(w *disclosureRig) disclosureRequest {
		text := body(w)
		return disclosureRequest{method: method, path: strings.ReplaceAll(path, "NUMBER", w.number), body: strings.ReplaceAll(text, "NUMBER", w.number), headers: headers}
	}
}

func saying(s string) func(*disclosureRig) string { return func(*disclosureRig) string { return s } }

const plain = "application/json"

// disclosureRequests returns a builder for each operation. Each request succeeds for at least one caller.
func disclosureRequests() map[string]func(*disclosureRig) disclosureRequest {
	system := identified + "NUMBER"
	subscription := `{"resourceType":"Subscription","status":"requested","contact":[{"system":"url","value":"https://directory.spineservices.nhs.uk/STU3/Organization/A83008","use":"work"}],"reason":"Direct care",
		"criteria":"/Bundle?type=message&serviceType=GP&Patient.identifier=http://fhir.nhs.net/Id/nhs-number|NUMBER&MessageHeader.event=pds-record-change-1&MessageHeader.event=pds-change-of-address-1&MessageHeader.event=vaccinations-1","channel":{"type":"message","endpoint":"MAILBOX"}}`
	pointerID := func(w *disclosureRig) string {
		return w.idIn("PointerProducer/CreatePointer", "/DocumentReference/", "]")
	}
	consentID := func(w *disclosureRig) string {
		_, resp := w.ask("Preferences/FindConsent", "worker", "HTTP", w.asking["Preferences/FindConsent"](w))
		_, rest, _ := strings.Cut(resp, `"resourceType":"Consent","id":"`)
		return rest[:min(36, len(rest))]
	}
	signalID := func(w *disclosureRig) string { return w.idIn("EventSignals/SubscribeSignals", `"id":"`, `"`) }
	with := func(id func(*disclosureRig) string, r func(*disclosureRig) disclosureRequest) func(*disclosureRig) disclosureRequest {
		return func(w *disclosureRig) disclosureRequest {
			one, made := id(w), r(w)
			made.path, made.body = strings.ReplaceAll(made.path, "ID!", one), strings.ReplaceAll(made.body, "ID!", one)
			return made
		}
	}
	selection := func(w *disclosureRig) *vertebrav1.Selection { return &vertebrav1.Selection{NhsNumber: w.number} }
	prescription := func(name string) func(*disclosureRig) string {
		return func(w *disclosureRig) string { return w.prescription(name) }
	}
	registered := func(w *disclosureRig) string {
		w.ask("Deaths/RegisterDeath", "application", "HTTP", w.asking["Deaths/RegisterDeath"](w))
		return strconv.Itoa(w.deaths)
	}
	nemsID := func(w *disclosureRig) string {
		return w.idIn("EventMessages/CreateSubscription", "/Subscription/", "]")
	}
	all := map[string]func(*disclosureRig) disclosureRequest{
		"Demographics/SearchPatients":     getRequest(pds + "/Patient?family=Quincey&given=Jane&gender=female&birthdate=1984-03-02"),
		"Demographics/ReadPatient":        getRequest(pds + "/Patient/NUMBER"),
		"Demographics/ReadRelatedPersons": getRequest(pds + "/Patient/NUMBER/RelatedPerson"),
		"Demographics/MatchPatient": func(*disclosureRig) disclosureRequest {
			return disclosureRequest{method: "POST", path: pds + "/Patient/$match", headers: []string{"Content-Type", plain},
				body: matchBody(details{"", "Quincey", "Jane", "female", "1984-03-02", ""})}
		},
		"Demographics/ReadPatientVersion": func(w *disclosureRig) disclosureRequest {
			return getRequest(pds + "/Patient/NUMBER/_history/" + strings.Trim(w.version(), `W/"`))(w)
		},
		"Demographics/PatchPatient": func(w *disclosureRig) disclosureRequest {
			return disclosureRequest{method: "PATCH", path: pds + "/Patient/" + w.number, body: `{"patches":[{"op":"replace","path":"/gender","value":"female"}]}`,
				headers: []string{"If-Match", w.version(), "Content-Type", "application/json-patch+json"}}
		},
		"Demographics/CreatePatient": func(w *disclosureRig) disclosureRequest {
			w.ids++
			return disclosureRequest{method: "POST", path: pds + "/Patient", body: createPatientBody("Ng"+strings.Repeat("a", w.ids), "LS2 9JT"), headers: []string{"Content-Type", plain}}
		},
		"Demographics/ProcessBirthDetails": func(w *disclosureRig) disclosureRequest {
			w.ids++
			return disclosureRequest{method: "POST", path: pds + "/Patient/$process-birth-details", body: strings.NewReplacer("NUMBER", w.number, "Newcombe", "Ng"+strings.Repeat("b", w.ids)).Replace(birth), headers: []string{"Content-Type", plain}}
		},
		"Demographics/ReadPatient of a newborn": func(w *disclosureRig) disclosureRequest {
			return disclosureRequest{method: "GET", path: pds + "/Patient/" + w.child}
		},
		"Demographics/ReadRelatedPersons of a newborn": func(w *disclosureRig) disclosureRequest {
			return disclosureRequest{method: "GET", path: pds + "/Patient/" + w.child + "/RelatedPerson"}
		},
		"Demographics/ReadPatient of a merged number": getRequest(pds + "/Patient/" + formerNumber),
		"Demographics/ReadCoverage":                   getRequest(pds + "/Coverage?subscriber:identifier=NUMBER"),
		"Demographics/ReplaceCoverage": func(w *disclosureRig) disclosureRequest {
			_, resp := w.ask("Demographics/ReadCoverage", "patient", "HTTP", w.asking["Demographics/ReadCoverage"](w))
			_, rest, _ := strings.Cut(resp, "Etag:[")
			version, _, _ := strings.Cut(rest, "]")
			return sending("POST", pds+"/Coverage", saying(`{"resourceType":"Coverage","status":"active","identifier":[{"value":"UK 123/45"}],"subscriber":{"identifier":{"value":"NUMBER"}},
			"beneficiary":{"identifier":{"value":"NUMBER"}},"period":{"end":"2030-01-01"},"payor":[{"identifier":{"value":"NHSBSA: Newcastle"}}]}`), "Content-Type", plain, "If-Match", version)(w)
		},

		"Summaries/FindSummary":   getRequest(scr + "/DocumentReference?patient=" + system),
		"Summaries/GetSummary":    with(func(w *disclosureRig) string { return w.idIn("Summaries/FindSummary", "composition.identifier=", "&") }, getRequest(scr+"/Bundle?composition.identifier=ID!&composition.subject:Patient.identifier="+system)),
		"Summaries/UploadSummary": sending("POST", scr+"/Bundle", (*disclosureRig).summary),
		"Summaries/SetPermission": sending("POST", scr+"/$setPermission", saying(`{"resourceType":"Parameters","parameter":[{"name":"setPermissions","part":[{"name":"nhsNumber","valueString":"NUMBER"},{"name":"permissionCode","valueCoding":{"system":"https://fhir.nhs.uk/CodeSystem/SCR-ACSPermission","code":"Ask"}}]}]}`)),
		"Summaries/RaiseAlert":    sending("POST", scr+"/AuditEvent", saying(strings.Replace(alert, `"Alert"`, strconv.Quote(story), 1))),

		"PointerProducer/CreatePointer": sending("POST", producer, func(w *disclosureRig) string { return w.pointer("A83008-new") }, "Content-Type", plain),
		"PointerProducer/UpsertPointer": sending("PUT", producer, func(w *disclosureRig) string { return w.pointer("A83008-" + uuid.NewString()) }, "Content-Type", plain),
		"PointerProducer/UpdatePointer": with(pointerID, sending("PUT", producer+"/ID!", func(w *disclosureRig) string { return w.pointer("ID!") }, "Content-Type", plain)),
		"PointerProducer/DeletePointer": with(pointerID, func(*disclosureRig) disclosureRequest {
			return disclosureRequest{method: "DELETE", path: producer + "/ID!"}
		}),
		"PointerProducer/ReadOwnPointer":          with(pointerID, getRequest(producer+"/ID!")),
		"PointerProducer/ListOwnPointers":         getRequest(producer + "/$inventory"),
		"PointerProducer/SearchOwnPointers":       getRequest(producer + "?subject:identifier=" + system),
		"PointerProducer/SearchOwnPointersByBody": sending("POST", producer+"/_search", saying(`{"subject:identifier":"`+system+`"}`), "Content-Type", plain),
		"PointerConsumer/ReadPointer":             with(pointerID, getRequest(consumer+"/ID!")),
		"PointerConsumer/SearchPointers":          getRequest(consumer + "?subject:identifier=" + system),
		"PointerConsumer/CountPointers":           getRequest(consumer + "/_count?subject:identifier=" + system),
		"PointerConsumer/SearchPointersByBody":    sending("POST", consumer+"/_search", saying(`{"subject:identifier":"`+system+`"}`), "Content-Type", plain),

		"Preferences/FindConsent":        getRequest(optOut + "?patient=https://demographics.spineservices.nhs.uk/STU3/Patient/NUMBER"),
		"Preferences/CreateConsent":      sending("POST", optOut, (*disclosureRig).consent),
		"Preferences/ReadConsent":        with(consentID, getRequest(optOut+"/ID!")),
		"Preferences/ReadConsentHistory": with(consentID, getRequest(optOut+"/ID!/_history")),
		"Preferences/ReadConsentVersion": with(consentID, getRequest(optOut+"/ID!/_history/1")),
		"Preferences/UpdateConsent": with(consentID, sending("PUT", optOut+"/ID!", func(w *disclosureRig) string {
			return strings.Replace(w.consent(), `"Consent",`, `"Consent","id":"ID!",`, 1)
		})),

		"Safeguarding/StorePlan": sending("PUT", cpis+"/plans/NUMBER/CPP", saying(`{"nhsNumber":"NUMBER","planType":"CPP","startDate":"2024-01-01","localAuthority":{"code":"A83008","name":"City Council","officeHoursPhone":"01130000001","emergencyDutyTeamPhone":"01130000002"}}`)),
		"Safeguarding/FindPlans": getRequest(cpis + "/CareTeam?patient=NUMBER&setting=ED&care=unscheduled"),

		"Deaths/RegisterDeath":    sending("POST", deathsPath, (*disclosureRig).undatedDeath, "Content-Type", plain),
		"Deaths/ListDeaths":       with(registered, getRequest(deathsPath+"?limit=2")),
		"Deaths/ReadDeath":        with(registered, getRequest(deathsPath+"/ID!")),
		"Deaths/ResolveDeath":     with(registered, sending("POST", deathsPath+"/ID!/resolution", saying(`{"dismiss":true}`), "Content-Type", plain)),
		"Deaths/ReadDeathFigures": getRequest(deathsPath + "/figures?from=2026-11-01&to=2026-11-30"),

		"Quality/ReadIssues":      getRequest(qualityPath + "/Patient/NUMBER"),
		"Quality/ConfirmRecord":   sending("POST", qualityPath+"/Patient/NUMBER/confirmation", saying("")),
		"Quality/ReportDuplicate": sending("POST", qualityPath+"/Patient/NUMBER/duplicates", saying(`{"nhsNumber":"NUMBER","reason":"Case 31"}`), "Content-Type", plain),
		"Quality/ListIssues":      getRequest(qualityPath + "/issues?practice=A83008"),
		"Quality/SummariseIssues": getRequest(qualityPath + "/summary"),

		"Recall/FindRecipients":     getRequest(recallPath + "?lot=1"),
		"RecordSearch/SearchRecord": getRequest(recordSearchPath + "NUMBER?_content=hidden"),

		"PatientRecord/ReadEverything":           getRequest(recordPath + "NUMBER/$everything"),
		"PatientRecord/ReadEverythingByBody":     sending("POST", recordPath+"NUMBER/$everything", saying("")),
		"PatientRecord/ReadPatientSummary":       getRequest(recordPath + "NUMBER/$summary"),
		"PatientRecord/ReadPatientSummaryByBody": sending("POST", recordPath+"NUMBER/$summary", saying("")),
		"PatientRecord/IssueHealthCards":         sending("POST", recordPath+"NUMBER/$health-cards-issue", saying(cardRequest)),
		"PatientRecord/ReadCardKeys":             getRequest(cardKeysPath),
		"PatientRecord/ReadCardConfiguration":    getRequest(recordBase + "/.well-known/smart-configuration"),

		"Deidentify/Pseudonymise": sending("POST", "/de-id/v1/pseudonymise", saying(`{"domain":"dars-0001","type":"nhs-number","values":["NUMBER"]}`), "Content-Type", plain),
		"Deidentify/Reidentify": with(func(w *disclosureRig) string { return w.idIn("Deidentify/Pseudonymise", `"values":["`, `"`) },
			sending("POST", "/de-id/v1/reidentify", saying(`{"domain":"dars-0001","type":"nhs-number","values":["ID!"]}`), "Content-Type", plain)),

		"EventMessages/CreateSubscription": sending("POST", nems+"/Subscription", saying(subscription), "InteractionID", synchronising+"Post"),
		"EventMessages/ReadSubscription":   with(nemsID, getRequest(nems+"/Subscription/ID!", "InteractionID", synchronising+"Get")),
		"EventMessages/DeleteSubscription": with(nemsID, func(*disclosureRig) disclosureRequest {
			return disclosureRequest{method: "DELETE", path: nems + "/Subscription/ID!", headers: []string{"InteractionID", synchronising + "Delete"}}
		}),
		"EventMessages/PublishMessage": sending("POST", nems+"/Events/1/$process-message", func(w *disclosureRig) string {
			return strings.NewReplacer(`{"resourceType":"Patient"}`, w.copied("me"), `"Immunization"`, `"Immunization","note":[{"text":`+strconv.Quote(story)+`}]`).Replace(vaccination)
		}, "InteractionID", "urn:nhs:names:services:events:Vaccinations.Write"),
		"EventSignals/SubscribeSignals": sending("POST", mns+"/subscriptions", saying(signals("requested"))),
		"EventSignals/ListSignals":      getRequest(mns + "/subscriptions"),
		"EventSignals/ListEventTypes":   getRequest(mns + "/event-types"),
		"EventSignals/ReadSignals":      with(signalID, getRequest(mns+"/subscriptions/ID!")),
		"EventSignals/ReplaceSignals":   with(signalID, sending("PUT", mns+"/subscriptions/ID!", saying(signals("active")))),
		"EventSignals/UnsubscribeSignals": with(signalID, func(*disclosureRig) disclosureRequest {
			return disclosureRequest{method: "DELETE", path: mns + "/subscriptions/ID!"}
		}),
		"EventSignals/AddToList": sending("PUT", mns+"/lists/ward/NUMBER", saying("")),
		"EventSignals/CheckList": with(func(w *disclosureRig) string {
			w.ask("", "application", "HTTP", sending("PUT", mns+"/lists/ward/NUMBER", saying(""))(w))
			return "ward"
		}, getRequest(mns+"/lists/ID!/NUMBER")),
		"EventSignals/DeleteList":     sending("DELETE", mns+"/lists/other", saying("")),
		"EventSignals/RemoveFromList": sending("DELETE", mns+"/lists/other/NUMBER", saying("")),
		"EventSignals/PublishSignal": sending("POST", mns+"/events", func(*disclosureRig) string {
			return `{"specversion":"1.0","id":"` + uuid.NewString() + `","source":"https://fhir.nhs.uk/Id/nhsSpineASID/477121000324","type":"gpreg-x-1","time":"2026-06-01T13:00:00Z","subject":"NUMBER"}`
		}, "Content-Type", "application/cloudevents+json"),

		"Prescriptions/ProcessMessage": sending("POST", eps+"/$process-message", prescription("order.json")),
		"Prescriptions/PrepareOrder":   sending("POST", eps+"/$prepare", prescription("order.json")),
		"Prescriptions/ReleasePrescriptions": func(w *disclosureRig) disclosureRequest {
			w.ordered()
			return disclosureRequest{method: "POST", path: eps + "/Task/$release", body: w.prescription("release.json")}
		},
		"Prescriptions/SendTask": sending("POST", eps+"/Task", func(w *disclosureRig) string { return w.following("return.json") }),
		"Prescriptions/SendClaim": sending("POST", eps+"/Claim", func(w *disclosureRig) string {
			if ok, resp := w.ask("Prescriptions/ProcessMessage", "worker", "HTTP", disclosureRequest{method: "POST", path: eps + "/$process-message", body: handedOver(w.following("dispense.json"))}); !ok {
				w.Error(resp)
			}
			return w.prescription("claim.json")
		}),
		"Prescriptions/UpdateStatus": sending("POST", eps, func(w *disclosureRig) string {
			return strings.ReplaceAll(w.prescription("update.json"), "4d70678c-81e4-4ff4-8c67-17596fd0aa46", uuid.NewString())
		}),
		"Prescriptions/VerifySignature":       sending("POST", eps+"/$verify-signature", prescription("order.json")),
		"Prescriptions/ValidateMessage":       sending("POST", eps+"/$validate", prescription("order.json")),
		"Prescriptions/DescribePrescriptions": getRequest(eps + "/metadata"),
		"Prescriptions/TrackPrescriptions":    getRequest(eps + "/Task?patient:identifier=" + system),
		"Prescriptions/FindPrescriptions":     getRequest(tracker + "?nhsNumber=NUMBER"),
		"Prescriptions/ViewPrescription": func(w *disclosureRig) disclosureRequest {
			w.ordered()
			return disclosureRequest{method: "GET", path: tracker + "/" + prescriptionID(w.ids)}
		},

		"Immunisations/CreateImmunization": sending("POST", imms, func(w *disclosureRig) string { return w.immunization(uuid.NewString()) }),
		"Immunisations/ReadImmunization":   with((*disclosureRig).immunizationID, getRequest(imms+"/ID!")),
		"Immunisations/UpdateImmunization": (*disclosureRig).correctImmunization,
		"Immunisations/DeleteImmunization": with((*disclosureRig).immunizationID, func(*disclosureRig) disclosureRequest {
			return disclosureRequest{method: "DELETE", path: imms + "/ID!"}
		}),
		"Immunisations/SearchImmunizations":       getRequest(imms + "?-immunization.target=FLU&patient.identifier=" + system),
		"Immunisations/SearchImmunizationsByForm": sending("POST", imms+"/_search", saying("-immunization.target=FLU&patient.identifier="+system), "Content-Type", formType),

		"AccessRecord/FindAccesses": func(w *disclosureRig) disclosureRequest {
			w.ship()
			return getRequest("/access-record/FHIR/R4/AuditEvent?patient=" + system)(w)
		},

		"Locator/Get": func(w *disclosureRig) disclosureRequest {
			return disclosureRequest{message: &vertebrav1.GetRequest{Selection: selection(w)}}
		},
		"Locator/GetMany": func(w *disclosureRig) disclosureRequest {
			return disclosureRequest{message: &vertebrav1.GetManyRequest{Selections: []*vertebrav1.Selection{selection(w), selection(w)}}}
		},
		"Locator/Write": func(w *disclosureRig) disclosureRequest {
			return disclosureRequest{message: &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(w.person(""))}}}}
		},
		"Locator/Stream": func(w *disclosureRig) disclosureRequest {
			return disclosureRequest{message: &vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{{Operation: &vertebrav1.Operation_Get{Get: selection(w)}}}}}
		},
		"Locator/Leaders": func(*disclosureRig) disclosureRequest {
			return disclosureRequest{message: &vertebrav1.LeadersRequest{}}
		},
	}
	maps.Copy(all, referralRequests())
	maps.Copy(all, eReferralRequests())
	maps.Copy(all, serviceDirectoryRequests())
	maps.Copy(all, registryRequests())
	maps.Copy(all, identityRequests())
	maps.Copy(all, proxyDisclosureRequests())
	return all
}

// A birth, an alert and a published message, as the transcripts of package main have them.
const (
	birth = `{"resourceType":"Bundle","type":"transaction","entry":[{"resource":{"resourceType":"Patient","name":[{"use":"usual","period":{"start":"2025-05-30"},"given":["Zadie"],"family":"Newcombe"}],"gender":"female",` +
		`"birthDate":"2025-05-30","address":[{"use":"home","period":{"start":"2025-05-30"},"line":["1 SECRET STREET","","","LEEDS",""],"postalCode":"LS1 6AE"}],` +
		`"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-RegisteringAuthority","extension":[{"url":"registeringAuthorityType",` +
		`"valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/UKCore-RegisteringAuthorityType","code":"x"}]}},{"url":"organisationIdentifier","valueString":"RGS"}]}],"multipleBirthInteger":1,` +
		`"_birthDate":{"extension":[{"url":"http://hl7.org/fhir/StructureDefinition/patient-birthTime","valueDateTime":"2025-05-30T11:59:00+00:00"}]}}},{"resource":{"resourceType":"Observation",` +
		`"code":{"coding":[{"system":"http://snomed.info/sct","code":"364589006"}]},"valueQuantity":{"value":3552,"unit":"g"}}},{"resource":{"resourceType":"Observation",` +
		`"code":{"coding":[{"system":"http://snomed.info/sct","code":"237364002"}]},"valueCodeableConcept":{"coding":[{"code":"1"}]}}},{"resource":{"resourceType":"Observation",` +
		`"code":{"coding":[{"system":"http://snomed.info/sct","code":"268477000"}]},"valueQuantity":{"value":38}}},{"resource":{"resourceType":"Observation","code":{"coding":[{"system":"http://snomed.info/sct",` +
		`"code":"246435002"}]},"valueInteger":1}},{"resource":{"resourceType":"Observation","code":{"coding":[{"system":"http://snomed.info/sct","code":"66091009"}]},"valueCodeableConcept":{"coding":[{"code":"N"}]}}},` +
		`{"resource":{"resourceType":"RelatedPerson","relationship":[{"coding":[{"code":"GESTM"}]}]}},{"resource":{"resourceType":"Patient","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"NUMBER"}],` +
		`"birthDate":"1980-02-03"}},{"resource":{"resourceType":"Organization"}},{"resource":{"resourceType":"Location"}},{"resource":{"resourceType":"CareTeam"}},{"resource":{"resourceType":"Practitioner"}}]}`
	alert = `{"resourceType":"AuditEvent","id":"example","extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-SCR-NotificationMessage","valueString":"Alert"}],` +
		`"type":{"system":"https://fhir.nhs.uk/CodeSystem/SCR-AlertType","code":"2"},"subtype":[{"system":"https://fhir.nhs.uk/CodeSystem/SCR-AlertReason","code":"5","display":"x"}],` +
		`"recorded":"2020-11-13T00:00:00+00:00","agent":[{"who":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"NUMBER"}},"requestor":false},` +
		`{"who":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"T1"}},"requestor":false},{"who":{"identifier":{"system":"https://fhir.nhs.uk/Id/sds-user-id","value":"U1"}},` +
		`"requestor":false,"role":[{"coding":[{"code":"R0260"}]}]}],"entity":[{"what":{"identifier":{"value":"1"}}}]}`
	vaccination = `{"resourceType":"Bundle","type":"message","entry":[{"fullUrl":"urn:uuid:h","resource":{"resourceType":"MessageHeader","id":"3cfdf880-13e9-4f6b-8299-53e96ef5ec02","meta":{"versionId":"1",` +
		`"lastUpdated":"2017-11-01T15:00:33+00:00"},"extension":[{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-RoutingDemographics-1","extension":[{"url":"nhsNumber",` +
		`"valueIdentifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"NUMBER"}},{"url":"name","valueHumanName":{"family":"QUILLBY"}},{"url":"birthDateTime","valueDateTime":"1980-02-03"}]},` +
		`{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-MessageEventType-1","valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/STU3/CodeSystem/MessageEventType-1","code":"new"}]}}],` +
		`"event":{"system":"https://fhir.nhs.uk/STU3/CodeSystem/EventType-1","code":"vaccinations-1"},"timestamp":"2017-02-14T15:00:00+00:00","source":{"contact":{"system":"phone","value":"1"},` +
		`"endpoint":"urn:nhs:addressing:asid:200000000115"},"responsible":{"reference":"urn:uuid:a"},"focus":[{"reference":"urn:uuid:b"}]}},` +
		`{"fullUrl":"urn:uuid:b","resource":{"resourceType":"Immunization","status":"completed","notGiven":false,"primarySource":true,"vaccineCode":{"text":"MMR"},"patient":{"reference":"Patient/me"}}},` +
		`{"resource":{"resourceType":"Patient"}}]}`
)
