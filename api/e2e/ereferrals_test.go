package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
)

// The worklists.
const (
	awaitingBooking, forReview = "AWAITING_BOOKING", "REFERRALS_FOR_REVIEW"
	rejectedList, returnedList = "REJECTED_TRIAGE_RESPONSE", "ASSESSMENT_RETURNED_CANCELLED_DNA"
)

// listedOn checks that a referral is on one worklist only, or on none if want is "".
func (r *ersRig) listedOn(ubrn, want string) {
	r.Helper()
	for list, owner := range map[string]string{
		awaitingBooking: referrer, rejectedList: referrer, returnedList: referrer, forReview: nearProvider,
	} {
		if got := slices.Contains(r.worklist(owner, list), ubrn); got != (list == want) {
			r.Errorf("on %s: %t, want the referral on %q", list, got, want)
		}
	}
}

func TestEReferralStates(t *testing.T) {
	t.Parallel()
	// A step is a caller and an action. The state must forbid one that starts with an exclamation mark.
	for _, c := range []struct{ steps, status, state, list, busy string }{
		{"", "active", "NOT_BOOKED", awaitingBooking, "0"},
		{"patient:book !referrer:book", "active", "BOOKED", forReview, "1"},
		{"referrer:book provider:accept !provider:accept !provider:reject", "active", "BOOKED", "", "1"},
		{"patient:book provider:reject !patient:book !provider:accept", "active", "REJECTED", rejectedList, "0"},
		{"patient:book provider:reject referrer:book", "active", "BOOKED", forReview, "1"},
		{"patient:book X26:cancelled", "active", "APPT_CANCELLED_BY_PROVIDER", awaitingBooking, "0"},
		{"patient:book A83008:entered-in-error", "active", "APPT_CANCELLED_BY_PATIENT", awaitingBooking, "0"},
		{"patient:book provider:accept X26:cancelled patient:book", "active", "BOOKED", forReview, "1"},
		{"patient:book X26:noshow", "active", "DID_NOT_ATTEND", returnedList, "1"},
		{"patient:book X26:noshow patient:book", "active", "BOOKED", forReview, "2"},
		{"patient:book X26:arrived !patient:cancel X26:fulfilled !patient:book !referrer:cancel", "completed", "BOOKED", "", "1"},
		{"patient:book referrer:cancel !patient:book !patient:cancel", "cancelled", "CANCELLED_REFERRAL", "", "0"},
		{"patient:book provider:cancel", "cancelled", "CANCELLED_REFERRAL", returnedList, "0"},
		{"patient:cancel", "cancelled", "CANCELLED_REFERRAL", returnedList, "0"},
	} {
		t.Run(c.steps, func(t *testing.T) {
			r := newERSRig(t)
			ubrn, booking := r.shortlist(self), ""
			for step := range strings.FieldsSeq(c.steps) {
				who, action, _ := strings.Cut(strings.TrimPrefix(step, "!"), ":")
				caller := map[string]string{"patient": referred, "referrer": referrer, "provider": nearProvider}[who]
				before, resp := r.read(referrer, ubrn).get(":ETag"), personaResponse{}
				switch {
				case caller == "":
					resp = r.setBooking(who, booking, action)
				case action == "book":
					resp = r.choose(caller, ubrn, nearClinic)
					booking = resp.get("id")
				default:
					resp = r.decide(caller, ubrn, action, "Why")
				}
				if step[0] == '!' {
					resp.is(422, errorCode, "INVALID_REQUEST_STATE")
				}
				if changed := r.read(referrer, ubrn).get(":ETag") != before; changed == (step[0] == '!') {
					t.Fatalf("%s: new version: %t, after %d %s", step, changed, resp.Code, resp.Body)
				}
			}
			r.read(referred, ubrn).is(200, "status", c.status, ersState, c.state)
			r.listedOn(ubrn, c.list)
			r.as("X26", nearClinic, "GET", slotsQuery("busy"), "").is(200, "total", c.busy)
			r.pointers(self).is(200, "total", "0")
		})
	}
}

func TestEReferralAccess(t *testing.T) {
	t.Parallel()
	const proxy, stranger = "proxy:" + someone + ":" + self, "patient-access:" + someone
	r := newERSRig(t)
	ubrn := r.shortlist(self)
	r.read(nearProvider, ubrn).is(422, errorCode, "NO_RELATIONSHIP")
	r.read(stranger, ubrn).is(404)
	r.choose(stranger, ubrn, nearClinic).is(404)
	r.ers(stranger, "GET", ersSlots+nearClinic, "").is(403)
	for _, caller := range []string{proxy, "app:bars:A83008", "user:clinician", "A83008 ADMIN", "A83008 SERVICE_PROVIDER_ADMIN"} {
		r.read(caller, ubrn).is(403, errorCode, "FORBIDDEN")
	}
	r.ers("X26 REFERRING_ADMIN", "GET", "/ReferralRequest/"+ubrn, "", "NHSD-End-User-Organisation-ODS", "A83008").is(403)
	r.ers(referrer, "POST", ersWorklist, ersParameters(codingArg("listType", forReview))).is(403)

	r.call("app:proxies", "POST", proxyRoles, proxyRoleBody(self, someone)).is(201)
	r.choose(proxy, ubrn, nearClinic).is(201)
	r.decide(proxy, ubrn, "cancel", "").is(403, errorCode, "FORBIDDEN")
	r.decide(referrer, ubrn, "accept", "").is(403)
	r.decide(nearProvider, ubrn, "reject", "Private").is(200, ersShortlist, `["3102","3101"]`)
	r.read(referred, ubrn[:4]+"-"+ubrn[4:8]+"%20"+ubrn[8:]).is(200, ersComments, "Private")
	r.read(proxy, ubrn).is(200, ersComments, "")
	r.choose(referrer, ubrn, farClinic).is(201)
	r.read(farProvider, ubrn).is(200, ersComments, "")
	r.read(nearProvider, ubrn).is(422, errorCode, "NO_RELATIONSHIP")
	r.grant(t, "sandbox", "A83008", crisisPlan) // the providers may read no pointers
	for persona, want := range map[string]string{
		referred: ubrn, "user:clinician:A83008": ubrn, "user:clinician:X27": ubrn, "user:clinician:X26": "",
	} {
		r.call(persona, "GET", recordPath+self+"/$everything?_type=ServiceRequest", "").
			is(200, `entry.#(resource.resourceType=="ServiceRequest").resource.identifier.0.value`, want)
	}
	r.decide(referrer, ubrn, "cancel", "").is(200, "parameter.1.resource.status", "cancelled")
	r.ers(referred, "GET", ersSlots+nearClinic, "").is(403)
}

func TestEReferralsShareBookingsWithBaRS(t *testing.T) {
	t.Parallel()
	r := newERSRig(t)
	ubrn := r.shortlist(self)
	id := r.as("A83008", farClinic, "GET", "/ServiceRequest"+ofReferredPatient+self, "").
		is(200, "entry.0.resource.identifier.0.value", ubrn).get("entry.0.resource.id")
	r.as("X27", farClinic, "GET", "/ServiceRequest/"+id, "").is(403)
	booking := "/Appointment/" + r.choose(referrer, ubrn, nearClinic).is(201).get("id")
	r.mailed("X26ABC1 booking-request|new|booked")
	r.as("X26", farClinic, "GET", "/ServiceRequest/"+id, "").is(404) // the provider cannot probe the shortlist
	r.send(referralMessage(self, between(pharmacy, nearClinic, updating(id, "revoked")...)...)).is(403)
	r.as("A83008", nearClinic, "POST", "/Appointment",
		appointmentBody(self, r.slotAt(nearClinic), "basedOn", `[{"reference":"ServiceRequest/`+id+`"}]`)).is(400)
	detached := withJSON(r.as("X26", nearClinic, "GET", booking, "").is(200).Body.String(), "basedOn", "", "extension", "")
	r.as("X26", nearClinic, "PUT", booking, detached).is(200, "basedOn.0.identifier.value", ubrn)
	r.decide(nearProvider, ubrn, "reject", "").is(200, "contained.1.status", "cancelled")
	r.mailed("A83008OT001 booking-request|update|booked, A83008OT001 booking-request|update|cancelled")
}

func TestEReferralRetriesRepeatTheResponse(t *testing.T) {
	t.Parallel()
	r := newERSRig(t)
	var retries []func()
	send := func(status int, caller, path, body, version string) personaResponse {
		headers := []string{"X-Request-ID", uuid.NewString(), "If-Match", version}
		first := r.ers(caller, "POST", path, body, headers...).is(status)
		retries = append(retries, func() { r.ers(caller, "POST", path, body, headers...).is(status, "@this", first.get("@this")) })
		return first
	}
	ubrn, slot := send(201, referrer, ersCreate, shortlistBody(self, nearClinic), "").get("id"), r.slotAt(nearClinic)
	send(201, referred, "/Appointment", slotChoiceBody(self, ubrn, "1", nearClinic, slot), "")
	send(200, nearProvider, decisionPath(ubrn, "reject"), decisionBody("reject", strings.Repeat("語", 2000)), `W/"2"`)
	r.ers(referrer, "POST", "/Appointment", slotChoiceBody(self, ubrn, "3", nearClinic, slot), "X-Request-ID", "").is(201)
	before := r.cluster.Writes()
	for _, retry := range retries {
		retry()
	}
	if r.cluster.Writes() != before {
		t.Error("a retry stored something")
	}
}

func TestInvalidEReferralRequestsNameTheFieldAndStoreNothing(t *testing.T) {
	t.Parallel()
	const missing, invalid, inappropriate = "MISSING_VALUE", "INVALID_VALUE", "INAPPROPRIATE_VALUE"
	r := newERSRig(t)
	ubrn := r.shortlist(self)
	create, cancel := shortlistBody(self, nearClinic), decisionPath(ubrn, "cancel")
	book := slotChoiceBody(self, ubrn, "1", nearClinic, r.slotAt(nearClinic))
	list, before := ersParameters(codingArg("listType", awaitingBooking)), r.cluster.Writes()
	for _, c := range []struct{ path, body, code, names string }{
		{ersCreate, `[]`, invalid, "resourceType"},
		{ersCreate, withJSON(create, "parameter", `{}`), invalid, "parameter"},
		{ersCreate, withJSON(create, "parameter.0", ""), missing, "patient"},
		{ersCreate, withJSON(create, "parameter.-1", ersPatientArg(someone)), invalid, "patient"},
		{ersCreate, shortlistBody("9990000019", nearClinic), invalid, "patient"},
		{ersCreate, shortlistBody("9990000034", nearClinic), "PATIENT_ERROR", "patient"},
		{ersCreate, shortlistBody(self), missing, "shortlist.entry"},
		{ersCreate, shortlistBody(self, nearClinic, nearClinic), invalid, "entry[1]"},
		{ersCreate, shortlistBody(self, slices.Repeat([]string{"1"}, 21)...), inappropriate, "shortlist.entry"},
		{ersCreate, shortlistBody(self, nearClinic, "77"), "SERVICE_UNAVAILABLE", "77"},
		{ersCreate, shortlistBody(self, centre), "SERVICE_UNAVAILABLE", centre},
		{ersCreate, withJSON(create, ersPriority, `"SOON"`), invalid, "priority"},
		{ersCreate, withJSON(create, ersSpecialty, `7`), invalid, "specialty"},
		{ersCreate, withJSON(create, "parameter.1.resource.contained", ""), missing, "priority"},
		{"/Appointment", withJSON(book, "status", `"waitlist"`), inappropriate, "status"},
		{"/Appointment", withJSON(book, "slot", ""), missing, "slot"},
		{"/Appointment", withJSON(book, "slot.0.reference", `"Slot/7"`), "SLOT_NOT_AVAILABLE", "slot"},
		{"/Appointment", withJSON(book, "start", `"2026-11-23T10:00:00+01:00"`), invalid, "start"},
		{"/Appointment", withJSON(book, "end", `"2026-11-23"`), invalid, "end"},
		{"/Appointment", withJSON(book, "participant.1", ""), missing, "participant"},
		{"/Appointment", strings.Replace(book, self, someone, 1), inappropriate, "participant"},
		{"/Appointment", withJSON(book, "participant.0.actor.identifier.value", `"77"`), inappropriate, "shortlist"},
		{cancel, ersParameters(), missing, "cancellationReason"},
		{cancel, decisionBody("cancel", strings.Repeat("a", 2001)), inappropriate, "cancellationComments"},
		{ersWorklist, ersParameters(codingArg("listType", "LETTERS_OUTSTANDING")), inappropriate, "listType"},
		{ersWorklist + "?_count=0", list, invalid, "_count"},
		{ersWorklist + "?_after=x", list, invalid, "_after"},
		{ersSearch, clinicSearchBody(self, `{"name":"postcode","valueString":"ZZ9 9ZZ"}`), invalid, "postcode"},
		{ersSearch, clinicSearchBody(self, `{"name":"distanceLimit","valueUnsignedInt":-1}`), invalid, "distanceLimit"},
		{ersSearch, withJSON(clinicSearchBody(self), "parameter.1.resource.parameter", `[]`), missing, "specialty"},
	} {
		r.ers(referrer, "POST", c.path, c.body, "If-Match", `W/"1"`).is(422, errorCode, c.code, "issue.0.diagnostics", "~"+c.names)
	}
	r.ers(referrer, "GET", ersSlots+nearClinic+"&_count=101", "").is(422, "issue.0.expression.0", "_count")
	r.ers(referrer, "POST", ersCreate, "{").is(400)
	r.ers(referrer, "POST", ersCreate, create+strings.Repeat(" ", 64<<10)).is(413)
	r.ers(referrer, "POST", cancel, decisionBody("cancel", "")).is(412)
	r.ers(referrer, "POST", cancel, decisionBody("cancel", ""), "If-Match", `W/"2"`).is(409)
	r.ers(referrer, "POST", "/Appointment", strings.Replace(book, "/_history/1", "", 1)).is(412)
	r.read(referrer, ubrn+"/_history/2").is(409)
	if r.cluster.Writes() != before {
		t.Error("a rejected request stored something")
	}
	r.ers(referrer, "POST", "/Appointment", withJSON(book, "start", `"2026-11-23T11:00:00+01:00"`)).
		is(201, "start", "2026-11-23T10:00:00+00:00")
}

func TestWorklistOrderAndFilters(t *testing.T) {
	t.Parallel()
	r := newERSRig(t)
	oldest, urgent := r.shortlist(self), r.shortlist(someone, ersPriority, `"URGENT"`, "parameter.1.resource.entry.1", "")
	newest, cancer := r.shortlist(self, ersSpecialty, `"UROLOGY"`), r.shortlist(self, ersPriority, `"TWO_WEEK_WAIT"`)
	for filter, want := range map[string][]string{
		"":                                {cancer, urgent, oldest, newest},
		codingArg("specialty", "UROLOGY"): {newest},
		`{"name":"service","valueIdentifier":` + ersID("ers-service", farClinic) + `}`: {cancer, oldest, newest},
	} {
		if got := r.worklist(referrer, awaitingBooking, strings.Fields(filter)...); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", filter, got, want)
		}
	}
}

func TestWorklistsAreFilteredByWhetherASpecialtyIsAssigned(t *testing.T) {
	t.Parallel()
	r := newERSRig(t)
	const indicator = "specialtyAssignedIndicator"
	for code, want := range map[string]string{
		"ASSIGNED":     r.shortlist(self),
		"NOT_ASSIGNED": r.shortlist(self, "parameter.1.resource.contained.0.parameter.1", ""),
	} {
		if got := r.worklist(referrer, awaitingBooking, codingArg(indicator, code)); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %v, want %s", code, got, want)
		}
	}
	r.ers(referrer, "POST", ersWorklist, ersParameters(codingArg("listType", awaitingBooking), codingArg(indicator, "X"))).is(422)
}

func TestEReferralResponsesHaveTheFieldsOfTheNationalSchemas(t *testing.T) {
	t.Parallel()
	r := newERSRig(t)
	const profiles = "https://fhir.nhs.uk/STU3/StructureDefinition/eRS-"
	ubrn, other := r.shortlist(self), r.shortlist(self)
	id := r.read(referrer, ubrn).is(200, "supportingInfo", "[]").get("identifier.0.value")
	if !strings.HasPrefix(id, "r.") || len(id) != 38 || id == r.read(referrer, other).get("identifier.0.value") {
		t.Errorf("the request ID is %q", id)
	}
	r.slotAt(nearClinic)
	r.ers(referrer, "GET", "/Slot?schedule.actor:HealthcareService="+nearClinic, "").is(200,
		"meta.profile.#", "1", "entry.#.resource.meta.profile.#", "[1,1]", "entry.#.resource.identifier.0.system",
		`["https://fhir.nhs.uk/Id/alternative-slot","https://fhir.nhs.uk/Id/ers-schedule"]`)
	r.choose(referrer, ubrn, nearClinic).is(201)
	r.read(referrer, ubrn).is(200, "identifier.0.value", id)

	for status, response := range map[int]personaResponse{
		401: r.call("", "GET", ersBase+"/ReferralRequest/"+ubrn, ""),
		403: r.call("app", "GET", ersBase+"/ReferralRequest/"+ubrn, ""),
		404: r.ers(referrer, "GET", "/Nothing", ""),
		405: r.ers(referrer, "DELETE", "/Slot", ""),
		422: r.ers(referrer, "POST", ersWorklist, ersParameters()),
	} {
		response.is(status, "meta.profile.0", profiles+"OperationOutcome-1")
		if response.get("issue.0.details.coding.0.code") == "" || response.get("issue.0.details.coding.0.display") == "" {
			t.Errorf("%d has no complete coding: %s", status, response.Body)
		}
	}
}

func TestEReferralsOverTime(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	r := newERSRig(t)
	open, cancelled, slot := r.shortlist(self), r.shortlist(self), r.slotAt(nearClinic)
	r.setBooking("X26", r.choose(referred, open, nearClinic).is(201).get("id"), "noshow").is(200)
	r.decide(referred, cancelled, "cancel", "").is(200, "parameter.#", "1")
	r.advance(30*day - time.Second)
	r.ers(referred, "GET", ersSlots+nearClinic, "").is(200, "total", "0")
	r.ers(referred, "POST", "/Appointment", slotChoiceBody(self, open, "3", nearClinic, slot)).
		is(422, errorCode, "SLOT_NOT_AVAILABLE")
	r.listedOn(cancelled, returnedList)
	r.advance(time.Second)
	r.listedOn(cancelled, "")
	r.read(referrer, cancelled).is(200)
	r.advance(8 * 366 * day)
	r.read(referrer, cancelled).is(404)
	r.listedOn(open, returnedList)
	r.decide(referrer, open, "cancel", "").is(200)
}
