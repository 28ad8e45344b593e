package e2e

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

func TestReferralHeaders(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	const organisation, target = "NHSD-End-User-Organisation", "NHSD-Target-Identifier"
	for _, c := range []struct {
		headers       []string
		status        int
		coding, issue string
	}{ // with two invalid headers, the first is reported
		{[]string{"Authorization", "", "X-Request-Id", ""}, 401, "SEND_UNAUTHORIZED", "unknown"},
		{[]string{"Authorization", "Bearer nothing"}, 401, "SEND_UNAUTHORIZED", "security"},
		{[]string{"Authorization", "Bearer app", "X-Request-Id", ""}, 403, "SEND_FORBIDDEN", "forbidden"},
		{[]string{"X-Request-Id", "", organisation, "x"}, 400, "SEND_BAD_REQUEST", "required"},
		{[]string{"X-Correlation-Id", "1", organisation, ""}, 400, "SEND_BAD_REQUEST", "value"},
		{[]string{organisation, "", target, "!"}, 400, "SEND_BAD_REQUEST", "required"},
		{[]string{organisation, "e30="}, 400, "SEND_BAD_REQUEST", "value"},
		{append(barsHeaders("X26", centre), target, ""), 403, "SEND_FORBIDDEN", "forbidden"},
		{[]string{target, "!"}, 400, "BAD_REQUEST", "invalid"},
		{[]string{target, "e30="}, 400, "BAD_REQUEST", "structure"},
		{barsHeaders("X27", "1"), 404, "NOT_FOUND", "not-found"},
		{[]string{"Content-Type", "application/fhir+xml"}, 415, "SEND_UNSUPPORTED_MEDIA_TYPE", "not-supported"},
	} {
		r.send(referralMessage(self), c.headers...).is(c.status, errorCode, c.coding, "issue.0.code", c.issue)
	}
	r.send(referralMessage(self), "Content-Type", "application/fhir+json;version=1.1.0").is(200)
	r.as("X27", centre, "POST", "/ServiceRequest", "{}").is(405, errorCode, "SEND_METHOD_NOT_ALLOWED", ":Allow", "GET")
	r.as("X27", centre, "GET", "/DocumentReference", "").is(404, errorCode, "NOT_FOUND")
	r.as("X27", centre, "GET", "/metadata", "").is(200, "resourceType", "CapabilityStatement")
	r.send(referralMessage(self, msgFocus+"note", strconv.Quote(strings.Repeat("x", 1<<20)))).is(413)
}

func TestReferralMessagesAreChecked(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	const category, encounter = msgFocus + "category.0.coding.", "entry.3.resource.status"
	plan := func(status string) string {
		return `{"resource":{"resourceType":"CarePlan","status":"` + status + `","intent":"plan","subject":{"display":"The patient"}}}`
	}
	for _, c := range []struct {
		status int
		issue  string
		edits  []string
	}{
		{400, "structure", []string{"type", `"collection"`}},
		{400, "structure", []string{"id", `"1"`}},
		{400, "structure", []string{"entry.0", ""}},
		{400, "invariant", []string{msgHeader + "eventCoding.code", `"other"`}},
		{400, "invariant", []string{msgHeader + "reason.coding.0.code", `"delete"`}},
		{404, "not-found", between("1", centre)},
		{403, "forbidden", between(pharmacy, centre)},
		{400, "required", []string{msgHeader + "focus.0.reference", `"urn:uuid:c1d1d0a7-5a0e-4d5b-8a39-0d9a7f6f7c01"`}},
		{400, "required", []string{"entry.4", `{"resource":{"resourceType":"Patient"}}`}},
		{400, "value", []string{"entry.2.resource.identifier.0.value", `"9990000019"`}},
		{404, "not-found", []string{"entry.2.resource.identifier.0.value", `"9990000034"`}},
		{400, "invariant", []string{msgFocus + "status", `"on-hold"`}},
		{400, "value", []string{msgFocus + "meta.lastUpdated", `"yesterday"`}},
		{400, "invariant", []string{category + "0", ""}},
		{422, "not-supported", []string{category + "1.code", `"a9t9"`}},
		{400, "required", []string{"entry.3", ""}},
		{400, "invariant", []string{encounter, `"in-progress"`}},
		{400, "invariant", []string{"entry.4", plan("active")}},
		{400, "invariant", []string{category + "0.code", `"validation"`}},
		{413, "too-long", []string{msgFocus + "note", strconv.Quote(strings.Repeat("x", 950<<10))}},
		{400, "required", []string{msgHeader + "reason.coding.0.code", `"update"`}},
		{404, "not-found", updating(uuid.NewString(), "revoked")},
		{400, "invariant", []string{msgHeader + "eventCoding.code", `"booking-response"`, "entry.1.resource", appointmentBody(self, uuid.NewString())}},
	} {
		resp := r.as("X27", centre, "POST", "/$process-message", referralMessage(self, c.edits...))
		if resp.Code != c.status || resp.get("issue.0.code") != c.issue || strings.Contains(resp.Body.String(), "99900000") {
			t.Errorf("%.200q: %d %s", c.edits, resp.Code, resp.Body)
		}
	}
	r.mailed("")
	r.send(referralMessage(self, category+"0.code", `"validation"`, encounter, `"in-progress"`, "entry.4", plan("active"),
		msgHeader+"source.endpoint", `"http://fhir.nhs.uk/id/dos-service-id|`+helpline+`"`)).is(200)
}

func TestReferralLife(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	first, retry := referralMessage(self), []string{"X-Request-Id", uuid.NewString()}
	made := r.send(first, retry...).is(200, msgHeader+"response.code", "ok", msgFocus+"meta.versionId", "1", msgFocus+"subject.reference", "Patient/"+self, "entry.2.resource.status", "planned")
	id := made.get(msgFocus + "id")
	if sent := r.mailed("X26ABC1 servicerequest-request|new|active"); gjson.GetBytes(sent[0].Body, msgFocus+"id").Str != id {
		t.Error(string(sent[0].Body))
	}
	pointer := r.pointers(self).is(200, "total", "1", "entry.0.resource.category.0.coding.0.code", "419891008", "entry.0.resource.content.0.format.code", "servicerequest-request")
	r.call("app", "GET", consumer+"/"+pointer.get("entry.0.resource.id"), "", "NHSD-End-User-Organisation-ODS", "A83008").is(200)
	r.call("user:clinician", "GET", pointer.get("entry.0.resource.content.0.attachment.url"), "", "X-Correlation-Id", uuid.NewString()).is(200, "id", id)
	r.send(referralMessage(someone), retry...).is(409, "issue.0.code", "duplicate")
	r.send(referralMessage(self)).is(409, "issue.0.code", "conflict")

	updated := msgFocus + "meta.lastUpdated"
	r.send(referralMessage(self, updating(id, "on-hold", updated, `"2026-11-20T11:19:59+01:00"`)...)).is(409)
	r.send(referralMessage(someone, updating(id, "on-hold")...)).is(404)
	r.send(referralMessage(self, updating(id, "revoked", between(pharmacy, centre)...)...)).is(403)
	r.send(referralMessage(self, updating(id, "revoked", between(centre, helpline)...)...)).is(400, "issue.0.code", "invariant")
	second := referralMessage(self, updating(id, "on-hold", msgFocus+"priority", `"urgent"`, updated, `"2026-11-20T12:00:00+01:00"`)...)
	r.send(second).is(200, msgFocus+"meta", `{"versionId":"2","lastUpdated":"2026-11-20T12:00:00+01:00"}`, "entry.#", "2")
	r.send(first, retry...).is(200, "@this", made.get("@this"))

	r.send(referralMessage(self, responding(referralMessage(self), "active")...)).is(404)
	r.send(referralMessage(self, responding(second, "active", msgHeader+"response", "")...)).is(400, "issue.0.code", "invariant")
	r.send(referralMessage(self, responding(second, "active", between(helpline, centre)...)...)).is(400, "issue.0.code", "invariant")
	r.send(referralMessage(self, responding(second, "active", msgHeader+"focus.0.reference", `"urn:uuid:c1d1d0a7-5a0e-4d5b-8a39-0d9a7f6f7c01"`,
		"entry.3.resource.status", `"in-progress"`)...)).is(200, msgFocus+"status", "active")
	r.send(referralMessage(self, responding(first, "completed")...)).is(200, msgFocus+"id", id, msgFocus+"priority", "urgent")
	r.send(referralMessage(self, responding(second, "revoked")...)).is(200, msgFocus+"status", "completed", msgFocus+"meta.versionId", "4")
	r.mailed("X26ABC1 servicerequest-request|update|on-hold, X26ABC3 servicerequest-response|new|active, X26ABC3 servicerequest-response|new|completed, " +
		"X26ABC3 servicerequest-response|new|revoked")
	r.pointers(self).is(200, "total", "0")

	r.advance(time.Hour)
	again := r.send(referralMessage(self)).is(200).get(msgFocus + "id")
	search, both := "/ServiceRequest?patient:identifier="+identified+self, `["`+again+`","`+id+`"]`
	r.as("X26", centre, "GET", search, "").is(200, "total", "2", "entry.#.resource.id", both, "link.0.relation", "self")
	r.as("X27", centre, "GET", search, "").is(200, "total", "2")
	r.as("X27", pharmacy, "GET", search, "").is(200, "total", "0", "entry", "")
	r.as("A83008", centre, "GET", search, "").is(200, "total", "0")
	r.as("X26", centre, "GET", "/ServiceRequest", "").is(400, "issue.0.code", "required")
	r.as("X26", centre, "GET", "/Appointment/"+id, "").is(404)
	for path, status := range map[string]int{search: 200, "/ServiceRequest/" + id: 200} {
		r.call("patient-access:"+self, "GET", bars+path, "", "X-Correlation-Id", uuid.NewString()).is(status)
		r.call("patient-access:"+someone, "GET", bars+path, "", "X-Correlation-Id", uuid.NewString()).is(403)
	}

	// After eight years, the ended referral has been deleted.
	r.advance(8 * 366 * 24 * time.Hour)
	r.as("X26", centre, "GET", search, "").is(200, "entry.#.resource.id", `["`+again+`"]`)
	view, _ := r.cluster.View(t.Context(), self, base.Freshness{})
	for table, want := range map[record.Table]int{record.ReferralContents: 1, record.ReferralMessages: 1, record.CareContacts: 0} {
		for range view.Scan(self, table) {
			want--
		}
		if want != 0 {
			t.Errorf("table %d has %d records more than it should", table, -want)
		}
	}
}

func TestOneOfManyEqualReferralsIsTaken(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	statuses := make([]int, 8)
	var ruled, clients sync.WaitGroup
	ruled.Add(len(statuses))
	r.stepped.fault = meetAtDecision(2, &ruled)
	for i := range statuses {
		clients.Go(func() { statuses[i] = r.send(referralMessage(self)).Code })
	}
	clients.Wait()
	slices.Sort(statuses)
	if statuses[0] != 200 || statuses[1] != 409 || statuses[7] != 409 {
		t.Error(statuses)
	}
}

func TestLargeReferralMessagesAreKeptInParts(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	attachment := strings.Repeat("x", 1000<<10)
	r.send(referralMessage(self, "entry.4", `{"resource":{"resourceType":"Binary","contentType":"application/pdf","data":"`+attachment+`"}}`)).is(200)

	// The parts of a message that is rejected in its last step expire after a day. Those of the delivered message
	// remain.
	id := r.as("X27", centre, "GET", "/ServiceRequest?patient:identifier="+self, "").get("entry.0.resource.id")
	r.send(referralMessage(self, updating(id, "revoked", msgFocus+"meta.lastUpdated", `"2020-01-01T00:00:00Z"`, msgFocus+"note", `[{"text":"`+attachment[:100<<10]+`"}]`)...)).is(409)
	for _, want := range []int{6, 5} {
		view, _ := r.cluster.View(t.Context(), self, base.Freshness{})
		for range view.Scan(self, record.ReferralMessages) {
			want--
		}
		if want != 0 {
			t.Errorf("%d records of messages too many", -want)
		}
		r.advance(24 * time.Hour)
	}
	if sent := r.mailed("X26ABC1 servicerequest-request|new|active"); gjson.GetBytes(sent[0].Body, "entry.4.resource.data").Str != attachment {
		t.Error(len(sent[0].Body))
	}
}

func TestRegisterOfServices(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	const falls = "2000099994"
	x26 := func(method, path, body string, headers ...string) personaResponse {
		return r.as("X26", "", method, path, body, append(headers, "NHSD-Target-Identifier", "")...)
	}
	x26("POST", "/Endpoint", endpointBody("X26", "https://records.example/bars")).is(400, "issue.0.code", "value")
	x26("POST", "/Endpoint", endpointBody("X26", "mesh://NOWHERE")).is(400, "issue.0.code", "value")
	x26("POST", "/Endpoint", endpointBody("X26", "mesh://X26ABC3")).is(403)
	x26("POST", "/Endpoint", endpointBody("X27", "mesh://X26ABC3")).is(403)
	x26("PUT", "/Endpoint/"+helpline, endpointBody("X26", "mesh://X26ABC2")).is(403)
	x26("DELETE", "/Endpoint/"+helpline, "").is(403)
	endpoint := x26("PUT", "/Endpoint/falls", endpointBody("X26", "mesh://X26ABC2")).is(201, "id", "falls", "meta.versionId", "1")
	x26("GET", "/Endpoint?Endpoint.identifier=urn:e|"+endpoint.get("identifier.0.value"), "").is(200, "entry.#.resource.id", `["falls"]`)

	x26("POST", "/HealthcareService", serviceBody("X26", helpline, "falls")).is(409, "issue.0.code", "conflict")
	x26("POST", "/HealthcareService", serviceBody("X26", falls, helpline)).is(403)
	x26("POST", "/HealthcareService", serviceBody("X26", falls, "falls", "identifier", "")).is(400, "issue.0.code", "required")
	team, retry := serviceBody("X26", falls, "falls", "category", `[{"coding":[{"code":"a4t2"}]}]`), []string{"X-Request-Id", uuid.NewString()}
	id := x26("POST", "/HealthcareService", team, retry...).is(200).get("id")
	at := "/HealthcareService/" + id
	x26("POST", "/HealthcareService", team, retry...).is(200, "id", id)
	x26("PUT", at, serviceBody("X26", "other", "falls")).is(400, "issue.0.code", "invariant")
	x26("PUT", at, team, "If-Match", `W/"7"`).is(409)
	x26("GET", "/HealthcareService?HealthcareService.providedBy="+odsCode+"|X26", "").is(200, "total", "2")
	x26("GET", "/HealthcareService?HealthcareService.identifier="+dosID+"|"+falls, "").is(200, "entry.#.resource.id", `["`+id+`"]`)
	x26("GET", "/HealthcareService?HealthcareService.identifier="+dosID+"|"+falls+"&HealthcareService.providedBy="+odsCode+"|X27", "").is(200, "total", "0")
	x26("GET", "/Endpoint?_has:HealthcareService.Identifier="+dosID+"|"+falls, "").is(200, "entry.0.resource.address", "mesh://X26ABC2")
	x26("GET", "/Endpoint", "").is(400, "issue.0.code", "required")

	definitions := "/MessageDefinition?context=" + dosID + "|" + falls
	r.as("X27", falls, "GET", definitions, "").is(200, "total", "3", "entry.0.resource.useContext.0.code.#.code", `["`+falls+`","a4t2"]`,
		"entry.0.resource.url", "https://fhir.nhs.uk/MessageDefinition/bars-message-servicerequest-request")
	r.send(referralMessage(self, between(helpline, falls)...)).is(422, "issue.0.code", "not-supported")
	toTeam := between(helpline, falls, msgFocus+"category.0.coding.1.code", `"a4t2"`)
	referral := r.send(referralMessage(self, toTeam...)).is(200).get(msgFocus + "id")
	x26("DELETE", at, "").is(409)
	x26("PUT", at, withJSON(team, "active", "false")).is(200, "meta.versionId", "2")
	r.as("X27", falls, "GET", definitions, "").is(200, "total", "0")
	r.send(referralMessage(someone, toTeam...)).is(422, "issue.0.code", "not-supported")
	x26("PUT", "/Endpoint/falls", endpointBody("X26", "mesh://X26ABC1")).is(200)
	r.send(referralMessage(self, updating(referral, "revoked", toTeam...)...)).is(200)
	r.mailed("X26ABC2 servicerequest-request|new|active, X26ABC1 servicerequest-request|update|revoked")
	x26("DELETE", at, "").is(200, "resourceType", "OperationOutcome")
	x26("GET", at, "").is(404)

	// Another organisation can reuse the service ID, but does not inherit the referrals.
	r.as("A83008", "", "POST", "/HealthcareService", serviceBody("A83008", falls, pharmacy)).is(200)
	r.as("A83008", falls, "GET", "/ServiceRequest/"+referral, "").is(403)
}

func TestSlots(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	r.as("X27", centre, "POST", "/Slot", slotsBody(1)).is(403)
	r.as("X26", centre, "POST", "/Slot", slotsBody(501)).is(422, "issue.0.code", "too-costly")
	for _, edit := range [][]string{{"status", `"busy"`}, {"end", `"2026-11-23T10:00:00Z"`}, {"start", `"2026-11-20T11:59:00Z"`}, {"start", `"2026-11-23T10:00:00"`}, {"end", ""}} {
		r.as("X26", centre, "POST", "/Slot", withJSON(slotsBody(2), "entry.1.resource."+edit[0], edit[1])).is(400, errorCode, "REC_BAD_REQUEST")
	}
	r.as("RR8", centre, "GET", slotsQuery("free"), "").is(200, "total", "0")
	for change, want := range map[[2]string]string{
		{"status=free&", ""}: "required", {"=free", "=open"}: "value", {"&start=le", "&x="}: "required", {"=le", "=ge"}: "value", {":00Z", ":00"}: "value",
		{"Slot:schedule", "x"}: "required", {"le2026-11", "le2027-01"}: "too-costly", {"status=", "Schedule.actor:HealthcareService=1&status="}: "value",
	} {
		if got := r.as("RR8", centre, "GET", strings.Replace(slotsQuery("free"), change[0], change[1], 1), "").get("issue.0.code"); got != want {
			t.Errorf("%q: %s", change, got)
		}
	}

	outside := withJSON(slotsBody(3), "entry.0.resource.start", `"2026-11-23T10:00:01Z"`, "entry.2.resource.start", `"2026-11-23T09:59:59Z"`)
	retry := []string{"X-Request-Id", uuid.NewString()}
	offered := r.as("X26", centre, "POST", "/Slot", outside, retry...).is(200, "entry.0.resource.start", "2026-11-23T10:00:01Z", "entry.0.resource.schedule.reference", "Schedule/"+centre)
	r.as("X26", centre, "POST", "/Slot", outside, retry...).is(200, "@this", offered.get("@this"))
	r.as("RR8", centre, "GET", strings.Replace(slotsQuery("free"), "T10:00:00Z", "T09:00:00Z", 1), "").is(200, "entry.0.resource.id", offered.get("entry.2.resource.id"),
		"entry.#.resource.resourceType", `["Slot","Slot","Schedule","HealthcareService"]`, "entry.#.search.mode", `["match","match","include","include"]`)
	r.as("X26", centre, "POST", "/Slot", slotsBody(500)).is(200)
	page := r.as("RR8", centre, "GET", slotsQuery("free,busy"), "").is(200, "total", "501", "entry.#", "502", "link.1.relation", "next")
	last := r.as("RR8", centre, "GET", page.get("link.1.url"), "").is(200, "entry.#", "3", "link.#", "1").get("entry.0.resource.id")
	if strings.Contains(page.Body.String(), last) {
		t.Error("a slot is on both pages")
	}

	r.as("X27", centre, "DELETE", "/Slot/"+last, "").is(403)
	r.as("X26", centre, "DELETE", "/Slot/"+last, "").is(200)
	r.as("X26", centre, "DELETE", "/Slot/"+last, "").is(404)
	r.advance(92 * 24 * time.Hour)
	r.as("RR8", centre, "GET", slotsQuery("free"), "").is(200, "total", "500")
	r.advance(24 * time.Hour)
	r.as("RR8", centre, "GET", slotsQuery("free"), "").is(200, "total", "0")
}

func TestBookingLife(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	slot := r.offer()
	book := func(body string, headers ...string) personaResponse {
		return r.as("X27", centre, "POST", "/Appointment", body, headers...)
	}
	basedOn := func(id string) string {
		return appointmentBody(self, slot, "basedOn", `[{"reference":"ServiceRequest/`+id+`"}]`)
	}
	referral := r.send(referralMessage(self)).is(200).get(msgFocus + "id")
	elsewhere := r.send(referralMessage(self, between(helpline, pharmacy)...)).is(200).get(msgFocus + "id")
	r.send(referralMessage(self, updating(referral, "on-hold")...)).is(200)
	book(basedOn(referral)).is(409)
	r.send(referralMessage(self, updating(referral, "active")...)).is(200)
	book(basedOn(elsewhere)).is(400, "issue.0.code", "invariant")
	book(basedOn(uuid.NewString())).is(404)
	book(appointmentBody(self, uuid.NewString())).is(404)
	book(appointmentBody(self, slot, "end", `"2026-11-23T10:20:00Z"`)).is(400, "issue.0.code", "invariant")
	book(appointmentBody(self, slot, "participant", "")).is(400, "issue.0.code", "required")
	r.mail()

	retry := []string{"X-Request-Id", uuid.NewString()}
	made := book(basedOn(referral), retry...).is(200, "status", "booked", ":ETag", `W/"1"`)
	at, first := "/Appointment/"+made.get("id"), made.Body.String()
	book(basedOn(referral), retry...).is(200, "@this", first)
	book(appointmentBody(someone, slot)).is(409)
	r.as("X26", centre, "DELETE", "/Slot/"+slot, "").is(409)
	sent := string(r.mailed("X26ABC1 booking-request|new|booked")[0].Body)
	if gjson.Get(sent, msgHeader+"source.endpoint").Str != dosID+"|"+helpline || gjson.Get(sent, msgFocus+"participant.0.actor.reference").Str != gjson.Get(sent, "entry.2.fullUrl").Str {
		t.Error(sent)
	}
	r.pointers(self).is(200, "total", "3")

	r.as("X27", centre, "PUT", at, withJSON(first, "meta", "")).is(409)
	r.as("X27", centre, "PUT", at, first, "If-Match", `W/"2"`).is(409)
	r.as("X27", centre, "PUT", at, withJSON(first, "slot.0.reference", `"Slot/`+r.offer()+`"`)).is(400, "issue.0.code", "invariant")
	r.as("X27", centre, "PUT", at, strings.Replace(first, self, someone, 1)).is(400, "issue.0.code", "invariant")
	r.as("A83008", centre, "PUT", at, first).is(403)
	r.as("X27", centre, "PUT", at, withJSON(first, "status", `"arrived"`)).is(403)
	r.as("X26", centre, "PUT", at, withJSON(first, "comment", `"Bring your inhaler"`)).is(200, "meta.versionId", "2", "comment", "Bring your inhaler")
	r.as("X27", centre, "PUT", at, first).is(409) // based on the same read
	r.mailed("X26ABC3 booking-request|update|booked")

	patient := func(number, status string) personaResponse {
		return r.call("patient-access:"+number, "PUT", bars+at, withJSON(first, "status", strconv.Quote(status)), "X-Correlation-Id", uuid.NewString(), "If-Match", `W/"2"`)
	}
	patient(someone, "cancelled").is(403)
	patient(self, "booked").is(403)
	patient(self, "cancelled").is(200, "status", "cancelled")
	r.mailed("X26ABC1 booking-request|update|cancelled, X26ABC3 booking-request|update|cancelled")
	r.pointers(self).is(200, "total", "2")

	// The slot is free immediately, and the cancellation's follow-up task does not take it from the next booking.
	message := func(edits ...string) string {
		return referralMessage(someone, append([]string{msgHeader + "eventCoding.code", `"booking-request"`, "entry.1.resource",
			appointmentBody(someone, slot, "participant.0.actor.reference", `"urn:uuid:0b8c0c5e-7a6f-4a53-9d0c-6a3f6f1d2b77"`)}, edits...)...)
	}
	id := r.send(message()).is(200, msgFocus+"participant.0.actor.reference", "Patient/"+someone).get(msgFocus + "id")
	r.advance(time.Hour)
	r.send(message(updating(id, "arrived", between(centre, helpline)...)...)).is(400, "issue.0.code", "invariant")
	for version, status := range []string{"arrived", "fulfilled"} {
		r.as("X26", centre, "PUT", "/Appointment/"+id, `{"resourceType":"Appointment","status":"`+status+`"}`, "If-Match", fmt.Sprintf(`W/"%d"`, version+1)).is(200, "status", status, "slot.0.reference", "Slot/"+slot)
	}
	last := r.mailed("X26ABC1 booking-request|new|booked, X26ABC3 booking-request|update|arrived, X26ABC3 booking-request|update|fulfilled")[2].Body
	if gjson.GetBytes(last, msgFocus+"slot.0.reference").Str != "Slot/"+slot || gjson.GetBytes(last, msgFocus+"participant.0.actor.reference").Str != gjson.GetBytes(last, "entry.2.fullUrl").Str {
		t.Error(string(last))
	}
	r.send(message(updating(id, "cancelled")...)).is(409)
	r.as("X27", centre, "GET", slotsQuery("busy"), "").is(200, "entry.0.resource.id", slot, "entry.0.resource.status", "busy")
	r.pointers(someone).is(200, "total", "0")
}

func TestAServiceHasTwoHundredThousandSlots(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	counter := record.Key{Subject: "slots/X26/" + centre, Table: record.TimeSlots}
	_, err := r.cluster.Update(t.Context(), counter.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		return record.Mutation{Subject: counter.Subject, Writes: []record.Write{{Key: counter, Version: 1, Body: binary.AppendVarint(nil, 199_998)}}}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	later := func(n int) string { return strings.ReplaceAll(slotsBody(n), "2026", "2027") }
	r.as("X26", centre, "POST", "/Slot", later(3)).is(422, "issue.0.code", "too-costly")
	r.as("X26", centre, "DELETE", "/Slot/"+r.offer(), "").is(200)
	r.offer()
	r.advance(100 * 24 * time.Hour)
	r.as("X26", centre, "POST", "/Slot", later(2)).is(200) // those that were deleted or have expired do not count
	r.as("X26", centre, "POST", "/Slot", later(1)).is(422)
}

func TestAPersonHasAHundredOpenBookings(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	slots := gjson.Get(r.as("X26", centre, "POST", "/Slot", slotsBody(101)).is(200).Body.String(), "entry.#.resource.id").Array()
	for _, slot := range slots[:99] {
		r.as("RR8", centre, "POST", "/Appointment", appointmentBody(self, slot.Str)).is(200) // an organisation without a service of its own
	}
	// Two requests race for the last permitted booking.
	responses := make([]personaResponse, 2)
	var ruled, clients sync.WaitGroup
	ruled.Add(len(responses))
	r.stepped.fault = meetAtDecision(3, &ruled)
	for i := range responses {
		clients.Go(func() {
			responses[i] = r.as("RR8", centre, "POST", "/Appointment", appointmentBody(self, slots[99+i].Str))
		})
	}
	clients.Wait()
	slices.SortFunc(responses, func(a, b personaResponse) int { return a.Code - b.Code })
	responses[0].is(200)
	responses[1].is(422, "issue.0.code", "too-costly")
	r.as("RR8", centre, "GET", slotsQuery("free"), "").is(200, "total", "1")
}

func TestADeathEndsReferralsAndBookings(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	r.put(t, patientWithLocation(formerNumber, "U", "Quincey"))
	first := referralMessage(formerNumber)
	old := r.send(first).is(200).get(msgFocus + "id")
	r.merge(formerNumber, self)

	// An existing referral is reachable under all of the patient's numbers.
	r.send(referralMessage(self)).is(409)
	r.send(referralMessage(self, responding(first, "active")...)).is(200, msgFocus+"id", old)
	r.send(referralMessage(self, between(helpline, pharmacy)...)).is(200, "entry.2.resource.subject.reference", "Patient/"+self)
	r.as("X27", centre, "POST", "/Appointment", appointmentBody(self, r.offer())).is(200)
	search := "/ServiceRequest?patient:identifier=" + identified + self
	r.as("X27", helpline, "GET", search, "").is(200, "total", "2")
	r.mail()

	writes := r.cluster.Writes()
	r.recordDeath()
	notices, _ := r.mail()
	var lines []string
	for _, n := range notices {
		lines = append(lines, n.Mailbox+" "+n.Subject+" "+strings.TrimPrefix(gjson.GetBytes(n.Body, msgHeader+"source.endpoint").Str, dosID+"|"))
	}
	slices.Sort(lines)
	if r.cluster.Writes() != writes+1 || !slices.Equal(lines, []string{
		"A83008OT001 servicerequest-request|update|revoked " + helpline, "X26ABC1 booking-request|update|cancelled " + helpline,
		"X26ABC3 booking-request|update|cancelled " + centre, "X26ABC3 servicerequest-request|update|revoked " + pharmacy}) {
		t.Errorf("%d mutations, %q", r.cluster.Writes()-writes, lines)
	}
	r.advance(0)
	r.mailed("X26ABC1 servicerequest-request|update|revoked, X26ABC3 servicerequest-request|update|revoked")
	r.as("X27", helpline, "GET", search, "").is(200, "entry.#.resource.status", `["revoked","revoked"]`)
	r.as("X27", centre, "GET", slotsQuery("free"), "").is(200, "total", "1")
	r.pointers(self).is(200, "total", "0")
	r.send(referralMessage(formerNumber)).is(422, "issue.0.code", "business-rule")
}

func TestWhereAPersonHasSoughtHelp(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	search := "/Encounter?patient:identifier=" + identified + self
	r.send(referralMessage(self)).is(200)
	for _, start := range []string{"2026-11-16T12:00:00Z", "2026-11-16T11:59:59Z", "2026-10-22", "2026-10-21"} {
		r.as("A83008", centre, "POST", "/Encounter", encounterBody(self, start)).is(200, "serviceProvider.display", "The Simple Pharmacy")
	}
	r.as("A83008", centre, "POST", "/Encounter", encounterBody(self, "2026-11-22")).is(400)
	r.as("A83008", centre, "POST", "/Encounter", encounterBody("9990000034", "2026-11-20")).is(404)
	r.as("RR8", centre, "POST", "/Encounter", encounterBody(self, "2026-11-20")).is(403)
	r.as("RR8", centre, "GET", search, "").is(403)
	r.as("X26", centre, "GET", search+"&date=2026-11-01", "").is(400, "issue.0.code", "value")
	const places = "entry.#.resource.serviceProvider.display"
	r.as("X26", centre, "GET", search, "").is(200, "total", "2", places, `["West Yorkshire 111","The Simple Pharmacy"]`,
		"entry.0.resource.period.start", "2026-11-20T10:05:00+00:00", "entry.0.resource.type.0.coding.0.code", "a1t2")
	r.as("X26", centre, "GET", search+"&date=ge2026-01-01", "").is(200, "total", "4")

	r.put(t, strings.Replace(patientWithLocation(self, "R", "Quincey"), `"versionId":"1",`, "", 1))
	r.as("X27", centre, "GET", search, "").is(200, "total", "2", places, `["West Yorkshire 111"]`)

	for range 100 {
		r.as("X26", centre, "POST", "/Encounter", encounterBody(someone, "2026-11-19")).is(200)
	}
	r.send(referralMessage(someone)).is(200)
	r.as("X26", centre, "GET", "/Encounter?patient:identifier="+someone, "").is(200, "total", "100", "entry.0.resource.class.code", "EMER")
}
