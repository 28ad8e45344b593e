package e2e

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/pointers"
	"vertebra/api/services/referrals"
	"vertebra/storage/record"
)

const ofReferredPatient = "?patient:identifier=" + identified

func TestAnUnmergeSeparatesReferrals(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	r.merge(someone, self)
	id := r.send(referralMessage(someone)).is(200, "entry.2.resource.subject.reference", "Patient/"+self).get(msgFocus + "id")
	r.send(referralMessage(self, updating(id, "on-hold")...)).is(200)
	booking := r.as("X27", centre, "POST", "/Appointment", appointmentBody(someone, r.offer())).is(200).get("id")
	r.as("A83008", centre, "POST", "/Encounter", encounterBody(someone, "2026-11-20")).is(200, "subject.identifier.value", self)
	r.advance(0)
	totals := map[string]string{"/ServiceRequest": "1", "/Appointment": "1", "/Encounter": "2"}
	for kind, total := range totals {
		r.as("X26", centre, "GET", kind+ofReferredPatient+self, "").is(200, "total", total)
	}

	r.loadPerson(patientWithLocation(someone, "U", "Quarles"))
	for kind, total := range totals {
		r.as("X26", centre, "GET", kind+ofReferredPatient+self, "").is(200, "total", "0")
		r.as("X26", centre, "GET", kind+ofReferredPatient+someone, "").is(200, "total", total)
	}
	r.pointers(someone).is(200, "total", "2")
	r.as("X26", centre, "GET", "/ServiceRequest/"+id, "").is(200, "status", "on-hold", "subject.reference", "Patient/"+someone)
	r.as("X27", centre, "PUT", "/Appointment/"+booking, `{"resourceType":"Appointment","status":"cancelled"}`, "If-Match", `W/"1"`).is(200)
	r.as("X27", centre, "GET", slotsQuery("free"), "").is(200, "total", "1")
}

func TestADeathOvertakesAReferralForAMergedNumber(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	r.merge(someone, self)
	// After a first write under the merged number, the referral reads the patient only once.
	r.as("X27", centre, "POST", "/Appointment", appointmentBody(someone, r.offer())).is(200)
	r.stepped.fault = func(context.Context, func()) error { // the patient has been read, and nothing is stored yet
		r.stepped.fault = nil
		r.put(t, withJSON(patientWithLocation(self, "U", "Quincey"), "resource.deceasedDateTime", `"2026-11-19T10:00:00+00:00"`))
		return nil
	}
	id := r.send(referralMessage(someone)).is(200).get(msgFocus + "id")
	r.advance(0)
	r.as("X26", centre, "GET", "/ServiceRequest/"+id, "").is(200, "status", "revoked")
	r.as("X27", centre, "POST", "/Appointment", appointmentBody(someone, r.offer())).is(422)
}

func TestReferralsFollowANewIdentity(t *testing.T) {
	t.Parallel()
	const text = "Lives with her aunt"
	r := newBarsRig(t)
	kind := carriedKind{t: t, from: self, to: someone, now: r.stepped.Now()}
	r.edge.Mount(func(env *service.Env) service.Module {
		kind.RecordType, kind.store = referrals.Config{Pointers: pointers.Registrar{}}.New(env).Records[0], env.Store
		return service.Module{}
	})
	request, slot := referralMessage(self, msgFocus+"note", `[{"text":"`+text+`"}]`), r.offer()
	old := r.send(request).is(200).get(msgFocus + "id")
	oldBooking := r.as("X27", centre, "POST", "/Appointment",
		appointmentBody(self, slot, "basedOn", `[{"reference":"ServiceRequest/`+old+`"}]`)).is(200).get("id")
	r.mail()

	r.loadPerson(strings.TrimSuffix(patientWithLocation(self, "U", "Quincey"), "}") + `,"pds":{"invalidated":true}}`)
	r.as("X26", centre, "GET", "/ServiceRequest/"+old, "").is(404)
	r.as("X26", centre, "GET", "/Appointment"+ofReferredPatient+self, "").is(200, "total", "0")
	r.as("X26", centre, "GET", "/Encounter"+ofReferredPatient+self, "").is(200, "total", "0")
	kind.release(kind.carry(old, oldBooking, text))
	kind.check(kind.store.Update(t.Context(), self, func(tx *txn.Tx) error {
		people.Decision{Kind: people.DecidedNewIdentity}.Put(tx)
		return nil
	}))
	r.advance(0)
	r.mailed("")
	r.send(referralMessage(self, responding(request, "completed")...)).is(404)
	r.send(referralMessage(someone, responding(request, "completed")...)).is(404)
	r.as("X27", centre, "PUT", "/Appointment/"+oldBooking, `{"resourceType":"Appointment","status":"cancelled"}`, "If-Match", `W/"2"`).is(404)
	r.as("X27", centre, "GET", slotsQuery("busy"), "").is(200, "total", "1")

	r.pointers(someone).is(200, "total", "2")
	r.as("X26", centre, "GET", "/Encounter"+ofReferredPatient+someone, "").is(200, "total", "1")
	id := r.as("X26", centre, "GET", "/ServiceRequest"+ofReferredPatient+someone, "").
		is(200, "entry.0.resource.status", "active", "entry.0.resource.note.0.text", text).get("entry.0.resource.id")
	booking := r.as("X26", centre, "GET", "/Appointment"+ofReferredPatient+someone, "").
		is(200, "entry.0.resource.basedOn.0.reference", "ServiceRequest/"+id).get("entry.0.resource")
	if strings.Contains(booking, slot) {
		t.Error("the copy shows the ID of the slot")
	}
	parsed, err := fhir.ParseJSON([]byte(booking))
	kind.check(err)
	path := "/Appointment/" + parsed.Get("id").Str()
	r.as("X26", centre, "PUT", path, booking, "If-Match", `W/"1"`).is(200)
	r.as("X26", centre, "PUT", path, withJSON(booking, "status", `"cancelled"`), "If-Match", `W/"2"`).is(200)
	r.as("X27", centre, "GET", slotsQuery("free"), "").is(200, "total", "1")
	r.send(referralMessage(someone, responding(`{"id":`+strconv.Quote(id)+`}`, "completed")...)).is(200, msgFocus+"id", id)
	r.pointers(someone).is(200, "total", "0")
	kind.check(kind.store.View(t.Context(), self, func(v record.Reader) error {
		for rec := range v.Scan(self, record.Referrals) {
			if status := fhir.StringField(rec.Body, "status"); status == "active" || status == "booked" {
				t.Errorf("an original is still %s", status)
			}
		}
		return nil
	}))
}
