package e2e

import (
	"fmt"
	"net/http/httptest"
	"net/url"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
)

// coreServices names the access policies of demographics, summaries, pointers, prescriptions and events.
var coreServices = []string{"demographics", "summaries", "pointers", "prescriptions", "patientprescriptions", "events"}

// withoutHistory gives the reason why an operation of the coreServices has no historyRequest.
var withoutHistory = map[string]string{
	"CreatePatient":         "its patient has no records yet",
	"CountPointers":         "its answer is the number of all pointers",
	"ListOwnPointers":       "it lists all pointers",
	"DescribePrescriptions": "it reads no records",
	"SubscribeSignals":      "subscriptions to signals are in the control group",
	"ListSignals":           "likewise", "ReadSignals": "likewise", "ReplaceSignals": "likewise",
	"UnsubscribeSignals": "likewise", "ListEventTypes": "likewise",
	"AddToList": "a membership has no history", "CheckList": "likewise", "RemoveFromList": "likewise",
	"DeleteList": "likewise",
}

// historyRequest is a request whose answer does not depend on the past that historyRig.newPatient stores.
type historyRequest struct {
	// name is the operation, and after a comma the variant.
	name   string
	status int
	// send returns nil for a timer, which runs only where there is a replica.
	send func() *httptest.ResponseRecorder
	// calls is the number of reads from another node that its hints may leave.
	calls int
	// If set, then runs afterwards and is not measured.
	then func()
}

func (h historyRequest) operation() string {
	operation, _, _ := strings.Cut(h.name, ",")
	return operation
}

// requests returns the requests about a patient. They must be sent in order, and can then be repeated.
func (r *historyRig) requests(p *historyPatient) (all []historyRequest) {
	add := func(name string, status, calls int, send func() *httptest.ResponseRecorder) *historyRequest {
		all = append(all, historyRequest{name: name, status: status, calls: calls, send: send})
		return &all[len(all)-1]
	}
	r.demographicRequests(p, add)
	r.summaryRequests(p, add)
	r.pointerRequests(p, add)
	r.prescriptionRequests(p, add)
	r.eventRequests(p, add)
	return all
}

type (
	recorded   = *httptest.ResponseRecorder
	addRequest = func(name string, status, calls int, send func() recorded) *historyRequest
)

func (r *historyRig) demographicRequests(p *historyPatient, add addRequest) {
	patient, owner := pds+"/Patient", "patient-access:"+p.number
	add("PatchPatient", 200, 0, func() recorded { return r.patchBirthDate(p) })
	add("ReadPatient", 200, 0, func() recorded { return r.get(patient + "/" + p.number) })
	add("SearchPatients", 200, 0, func() recorded { return r.get(patient + "?family=" + p.family + "&birthdate=eq" + p.birth) })
	add("SearchPatients, by number", 200, 0, func() recorded { return r.get(patient + "?identifier=" + identified + p.number) })
	add("MatchPatient", 200, 0, func() recorded {
		return r.ask("user:clinician", "POST", patient+"/$match", fmt.Sprintf(`{"resourceType":"Parameters","parameter":[
			{"name":"resource","resource":{"resourceType":"Patient","name":[{"family":%q,"given":[%q]}],"gender":%q,
			"birthDate":%q}}]}`, p.family, p.given, p.gender, p.birth))
	})
	add("ReplaceCoverage", 201, 0, func() recorded {
		return r.ask(owner, "POST", pds+"/Coverage", fmt.Sprintf(`{"resourceType":"Coverage","status":"active",
			"identifier":[{"value":%q}],"subscriber":{"identifier":{"value":%[2]q}},"beneficiary":{"identifier":{"value":%[2]q}},
			"period":{"end":"2040-01-01"},"payor":[{"identifier":{"value":"NHSBSA"}}]}`, r.nextDate(), p.number), "If-Match", p.etag)
	})
	add("ReadCoverage", 200, 0, func() recorded { return r.ask(owner, "GET", pds+"/Coverage?subscriber:identifier="+p.number, "") })
	add("ReadRelatedPersons", 200, 0, func() recorded { return r.get(patient + "/" + p.number + "/RelatedPerson") })
	add("ProcessBirthDetails", 201, 4, func() recorded {
		r.cluster.serial++
		born := time.Date(2010, 1, r.cluster.serial, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
		return r.ask("user:clinician", "POST", patient+"/$process-birth-details", birthNotification(p.number, "Newborn", born))
	}).then = func() { p.etag = r.get(patient + "/" + p.number).Header().Get("ETag") }
}

func (r *historyRig) summaryRequests(p *historyPatient, add addRequest) {
	add("UploadSummary", 201, 0, func() recorded { return r.upload(p) })
	add("FindSummary", 200, 0, func() recorded { return r.summary(p.number) })
	add("GetSummary", 200, 0, func() recorded {
		return r.get(scr + "/Bundle?composition.identifier=" + p.summary + "&composition.subject:Patient.identifier=" + identified + p.number)
	})
	add("SetPermission", 201, 0, func() recorded {
		return r.send("user:clinician", "POST", scr+"/$setPermission", permissionOf(p.number, "Ask"))
	})
	add("RaiseAlert", 201, 0, func() recorded {
		agent := func(system, value string) string {
			return `"requestor":false,"who":{"identifier":{"system":"https://fhir.nhs.uk/Id/` + system + `","value":"` + value + `"}}`
		}
		return r.send("user:clinician", "POST", scr+"/AuditEvent", `{"resourceType":"AuditEvent","id":"a","extension":[
			{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-SCR-NotificationMessage","valueString":"Alert"}],
			"type":{"system":"https://fhir.nhs.uk/CodeSystem/SCR-AlertType","code":"2"},"recorded":"2026-11-20T00:00:00Z",
			"subtype":[{"system":"https://fhir.nhs.uk/CodeSystem/SCR-AlertReason","code":"5","display":"Access made in an emergency"}],
			"agent":[{`+agent("nhs-number", p.number)+`},{`+agent("ods-organization-code", "A83008")+`},
			{`+agent("sds-user-id", "555254239107")+`,"role":[{"coding":[{"code":"R0260"}]}]}],
			"entity":[{"what":{"identifier":{"value":"1"}}}]}`)
	})
}

// emergencyPlan is a type of pointer that no patient's past has.
const emergencyPlan = "http://snomed.info/sct|887701000000100"

func emergencyPointer(number string, edits ...string) string {
	return ownPointer(number, append([]string{"type.coding.0.code", `"887701000000100"`}, edits...)...)
}

func (r *historyRig) pointerRequests(p *historyPatient, add addRequest) {
	send := func(method, at, body string, headers ...string) recorded {
		return r.send("user:clinician", method, at, body, headers...)
	}
	create := func(method, body string, headers ...string) recorded {
		w := send(method, producer, body, headers...)
		p.pointer = path.Base(w.Header().Get("Location"))
		return w
	}
	remove := func() recorded { return send("DELETE", producer+"/"+p.pointer, "") }
	query := "?subject:identifier=" + identified + p.number
	byType := `{"subject:identifier":"` + identified + p.number + `","type":"` + emergencyPlan + `"}`

	// No hint can list an ID that the server has yet to choose, or both a pointer and its alias in the same view.
	add("CreatePointer", 201, 3, func() recorded { return create("POST", emergencyPointer(p.number)) })
	add("ReadPointer", 200, 2, func() recorded { return r.get(consumer + "/" + p.pointer) })
	add("ReadOwnPointer", 200, 2, func() recorded { return r.get(producer + "/" + p.pointer) })
	add("SearchPointers, by type", 200, 0, func() recorded { return r.get(consumer + query + "&type=" + emergencyPlan) })
	add("SearchPointers, by category", 200, 0, func() recorded {
		return r.get(consumer + query + "&category=http://snomed.info/sct|1102421000000108")
	})
	add("SearchPointers, by custodian", 200, 0, func() recorded {
		return r.get(consumer + query + "&custodian:identifier=" + odsCode + "|X26")
	})
	add("SearchPointersByBody", 200, 0, func() recorded { return send("POST", consumer+"/_search", byType) })
	add("SearchOwnPointers", 200, 0, func() recorded { return r.get(producer + query + "&type=" + emergencyPlan) })
	add("SearchOwnPointersByBody", 200, 0, func() recorded { return send("POST", producer+"/_search", byType) })
	add("UpdatePointer", 200, 0, func() recorded {
		return send("PUT", producer+"/"+p.pointer, emergencyPointer(p.number, "id", strconv.Quote(p.pointer), "description", `"New"`))
	})
	add("CreatePointer, superseding", 201, 4, func() recorded {
		replaces := `[{"code":"replaces","target":{"identifier":{"value":"` + p.pointer + `"}}}]`
		return create("POST", emergencyPointer(p.number, "relatesTo", replaces))
	})
	add("DeletePointer", 200, 4, remove)
	add("CreatePointer, unless its identifier exists", 201, 3, func() recorded {
		return create("POST", ownPointer(p.number, "masterIdentifier", `{"system":"urn:x","value":"new"}`), "If-None-Exist", "identifier=new")
	}).then = func() { r.expect(remove(), 200) }
	add("UpsertPointer", 201, 2, func() recorded {
		r.cluster.serial++
		return create("PUT", emergencyPointer(p.number, "id", fmt.Sprintf(`"A83008-%06d"`, r.cluster.serial)))
	})
	add("ReadPointer, by a client's ID", 200, 0, func() recorded { return r.get(consumer + "/" + p.pointer) })
	add("DeletePointer, by a client's ID", 200, 0, remove)
}

func (r *historyRig) track(at string) recorded {
	return r.ask("user:dispenser", "GET", at, "", "nhsd-organization-uuid", "A83008", "nhsd-session-urid", "555086689106",
		"nhsd-identity-uuid", "1", "nhsd-session-jobrole", "R8000")
}

func (r *historyRig) ownPrescriptions(p *historyPatient) recorded {
	return r.ask("patient-access:"+p.number, "GET", "/prescriptions-for-patients/Bundle", "")
}

func (r *historyRig) prescriptionRequests(p *historyPatient, add addRequest) {
	add("ProcessMessage, order", 200, 0, func() recorded { return r.order(p) })
	add("PrepareOrder", 200, 0, func() recorded { return r.prescriber(p, "/$prepare", "order.json") })
	add("ValidateMessage", 200, 0, func() recorded { return r.prescriber(p, "/$validate", "order.json") })
	add("VerifySignature", 200, 0, func() recorded { return r.dispenser(p, "/$verify-signature", "order.json") })
	add("TrackPrescriptions, by patient", 200, 0, func() recorded { return r.track(eps + "/Task?patient:identifier=" + p.number) })
	add("TrackPrescriptions, by ID", 200, 0, func() recorded {
		return r.track(eps + "/Task?identifier=" + url.QueryEscape(p.prescription))
	})
	add("FindPrescriptions", 200, 1, func() recorded { return r.track(tracker + "?nhsNumber=" + p.number) })
	add("ViewPrescription", 200, 0, func() recorded { return r.track(tracker + "/" + p.prescription) })
	add("ListOwnPrescriptions", 200, 0, func() recorded { return r.ownPrescriptions(p) })
	add("ReleasePrescriptions, nominated", 200, 0, func() recorded { return r.dispenser(p, "/Task/$release", "release-nominated.json") })
	add("SendTask, return", 200, 0, func() recorded { return r.dispenser(p, "/Task", "return.json") })
	add("ReleasePrescriptions, by ID", 200, 0, func() recorded { return r.dispenser(p, "/Task/$release", "release.json") })
	add("UpdateStatus", 201, 0, func() recorded { return r.dispenser(p, "", "update.json") })
	add("ProcessMessage, notification", 200, 0, func() recorded { return r.notify(p) })
	add("SendTask, withdrawal", 200, 0, func() recorded {
		return r.dispenser(p, "/Task", "withdraw.json")
	}).then = func() { r.expect(r.notify(p), 200) }
	add("SendClaim", 200, 0, func() recorded {
		return r.dispenser(p, "/Claim", "claim.json")
	}).then = func() { r.runTimer(p, untilHidden) }
	add("purge", 0, 0, func() recorded {
		r.runTimer(p, untilPurged)
		return nil
	}).then = func() { r.expect(r.order(p), 200) }
	add("ProcessMessage, cancellation", 200, 0, func() recorded {
		return r.prescriber(p, "/$process-message", "cancel.json")
	}).then = func() {
		r.runTimer(p, untilHidden) // any other item expires
		r.runTimer(p, untilHidden)
	}
}

func (r *historyRig) eventRequests(p *historyPatient, add addRequest) {
	const practice = "https://directory.spineservices.nhs.uk/STU3/Organization/A83008"
	send := func(method, at, body string, headers ...string) recorded {
		return r.ask("nems:A83008", method, nems+at, body, append(headers, "Content-Type", "application/fhir+json")...)
	}
	add("CreateSubscription", 201, 2, func() recorded {
		w := send("POST", "/Subscription", `{"resourceType":"Subscription","status":"requested","reason":"Direct care",
			"channel":{"type":"message","endpoint":"A83008OT001"},"contact":[{"system":"url","value":"`+practice+`","use":"work"}],
			"criteria":"/Bundle?type=message&serviceType=GP&Patient.identifier=http://fhir.nhs.net/Id/nhs-number|`+p.number+
			`&MessageHeader.event=vaccinations-1"}`, subscriptionHeaders("Post")...)
		p.subscription = path.Base(w.Header().Get("Location"))
		return w
	})
	add("ReadSubscription", 200, 2, func() recorded {
		return send("GET", "/Subscription/"+p.subscription, "", subscriptionHeaders("Get")...)
	})
	add("DeleteSubscription", 200, 2, func() recorded {
		return send("DELETE", "/Subscription/"+p.subscription, "", subscriptionHeaders("Delete")...)
	})
	add("PublishMessage", 202, 0, func() recorded {
		return send("POST", "/Events/1/$process-message", vaccinationEvent(p.number, practice),
			"fromASID", "200000000115", "toASID", "999999999999", "InteractionID", "urn:nhs:names:services:events:Vaccinations.Write")
	})
	add("PublishSignal", 200, 0, func() recorded {
		return r.ask("app:publisher", "POST", mns+"/events", fmt.Sprintf(`{"specversion":"1.0","id":%q,"type":"pds-change-of-gp-2",
			"time":"2026-11-20T00:00:00Z","source":"https://fhir.nhs.uk/Id/nhsSpineASID/200000000115","subject":%[2]q,
			"dataref":"https://vertebra.example/Patient/%[2]s"}`, uuid.NewString(), p.number),
			"Content-Type", "application/cloudevents+json", "X-Correlation-ID", uuid.NewString())
	})
}

// vaccinationEvent returns an event message from a practice.
func vaccinationEvent(number, practice string) string {
	const stu3, focus, patient = "https://fhir.nhs.uk/STU3/", "6e825372-9b0a-4c1e-8a55-3f0d6b1c7a02", "5d5845f3-398f-474b-af59-14882fc7b0ca"
	id, identifier := uuid.NewString(), `{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"`+number+`"}`
	return `{"resourceType":"Bundle","type":"message","entry":[{"fullUrl":"urn:uuid:` + id + `","resource":{
		"resourceType":"MessageHeader","id":"` + id + `","meta":{"versionId":"1","lastUpdated":"2017-11-01T15:00:33+00:00"},
		"extension":[{"url":"` + stu3 + `StructureDefinition/Extension-RoutingDemographics-1","extension":[
			{"url":"nhsNumber","valueIdentifier":` + identifier + `},{"url":"name","valueHumanName":{"family":"TWITCHETT"}},
			{"url":"birthDateTime","valueDateTime":"1987-10-21"}]},
			{"url":"` + stu3 + `StructureDefinition/Extension-MessageEventType-1",
			"valueCodeableConcept":{"coding":[{"system":"` + stu3 + `CodeSystem/MessageEventType-1","code":"new"}]}}],
		"event":{"system":"` + stu3 + `CodeSystem/EventType-1","code":"vaccinations-1"},"timestamp":"2017-02-14T15:00:00+00:00",
		"source":{"contact":{"system":"phone","value":"01274000000"},"endpoint":"urn:nhs:addressing:asid:200000000115"},
		"responsible":{"reference":"` + practice + `"},"focus":[{"reference":"urn:uuid:` + focus + `"}]}},
		{"fullUrl":"urn:uuid:` + focus + `","resource":{"resourceType":"Immunization","status":"completed","notGiven":false,
		"primarySource":true,"vaccineCode":{"coding":[{"system":"http://snomed.info/sct","code":"34925111000001104"}]},
		"patient":{"reference":"urn:uuid:` + patient + `"},"date":"2017-02-14T14:30:00+00:00"}},
		{"fullUrl":"urn:uuid:` + patient + `","resource":{"resourceType":"Patient","identifier":[` + identifier + `]}}]}`
}
