package e2e

import (
	"slices"
	"strings"
	"testing"

	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/txn"
	"vertebra/api/services/pointers"
	"vertebra/api/services/referrals"
	"vertebra/cluster/clustertest"
)

func TestASearchForServicesUsesOnlyWhatThePatientsRecordShows(t *testing.T) {
	t.Parallel()
	const (
		found, miles = "entry.#.item.identifier.value", "entry.#.extension.0.extension.1.valueUnsignedInt"
		nearby       = `{"name":"distanceLimit","valueUnsignedInt":5}`
		byAge        = `{"name":"ageAndGenderAppropriate","valueBoolean":true}`
	)
	r := newERSRig(t)
	locateLeeds(t, r.rig)
	search := func(criteria ...string) personaResponse {
		return r.ers(referrer, "POST", ersSearch, clinicSearchBody(self, criteria...))
	}
	child := func(code string) {
		r.put(t, withJSON(patientWithLocation(self, code, "Quincey"), "resource.birthDate", `"2008-11-21"`))
	}
	search(byAge, codingArg("namedClinician", "1")).is(200, found, `["3102","3101"]`, miles, "[0,20]", "note", "~namedClinician")
	search(nearby).is(200, found, `["3102"]`, "note", "")
	search(`{"name":"organisation","valueIdentifier":{"value":"x27"}}`).is(200, found, `["3101"]`)
	child("R")
	search().is(200, found, `["3101","3102"]`, miles, "[]")
	search(nearby).is(422, errorCode, "MISSING_VALUE")
	search(nearby, `{"name":"postcode","valueString":"ls16ae"}`).is(200, found, `["3102"]`)
	search(byAge).is(200, found, "[]", "emptyReason.coding.0.code", "nilknown")
	child("V")
	search(byAge).is(200, found, `["3101","3102"]`, "note", "~ageAndGenderAppropriate")
}

func TestARestrictionHidesThePatientsChoice(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"R", "V"} {
		r := newERSRig(t)
		ubrn := r.shortlist(self)
		r.put(t, patientWithLocation(self, code, "Quincey"))
		booking := "/Appointment/" + r.choose(referred, ubrn, nearClinic).is(201).get("id")
		r.listedOn(ubrn, forReview)
		r.read(nearProvider, ubrn).is(200, ersShortlist, `["3102"]`)
		r.read(referred, ubrn).is(200, ersShortlist, `["3102","3101"]`)
		request := "/" + r.as("X26", nearClinic, "GET", booking, "").is(200, "slot.#", "1").get("basedOn.0.reference")
		for path, secrets := range map[string][]string{
			booking: {`"3102"`, "Slot/", "2026-11-23"}, request: {`"3102"`, "Clinic", "A83008"},
		} {
			for persona, sees := range map[string]bool{
				referred: true, "user:clinician:X26": true, "user:clinician:A83008": true, "user:clinician:X27": false,
			} {
				body := r.call(persona, "GET", bars+path, "", barsHeaders("", "")...).is(200).Body.String()
				wrong := slices.ContainsFunc(secrets, func(s string) bool { return strings.Contains(body, s) != sees })
				if err := validate.JSON(schema.R4, []byte(body)); wrong || err != nil {
					t.Errorf("%s as %s (error %v): %s", code, persona, err, body)
				}
			}
		}
		r.decide(referrer, ubrn, "cancel", "Left LS1 6AE").is(200, "parameter.0.resource."+ersComments, "Left LS1 6AE")
		r.read(nearProvider, ubrn).is(200, ersComments, "Left [withheld]")
	}
}

func TestAnExportHidesARestrictedPatientsReferrer(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newLifeWorld(t, 0, nil)
		for number, code := range map[string]string{self: "R", someone: "U"} {
			w.load(patientWithLocation(number, code, "Quincey"))
			if err := eReferralDriver().write(w, &lifeRecord{under: &lifeNumber{details: details{number: number}}}); err != nil {
				t.Fatal(err)
			}
		}
		lines := w.extract("app:bulk", "/$export?_type=ServiceRequest").output
		for _, line := range lines {
			if strings.Contains(line.Raw, "A83008") != strings.Contains(line.Raw, someone) {
				t.Errorf("only the unrestricted patient's referrer must be exported: %s", line.Raw)
			}
		}
		if len(lines) != 2 {
			t.Errorf("%d referrals were exported, want 2", len(lines))
		}
	})
}

func TestAnEReferralsBookingFollowsItsNumber(t *testing.T) {
	t.Parallel()
	r := newERSRig(t)
	r.merge(someone, self)
	ubrn := r.shortlist(someone)
	r.choose(referred, ubrn, nearClinic).is(201)
	r.loadPerson(patientWithLocation(someone, "U", "Quarles"))
	r.read(referred, ubrn).is(404)
	r.as("X26", nearClinic, "GET", "/Appointment"+ofReferredPatient+self, "").is(200, "total", "0")
	r.read("patient-access:"+someone, ubrn).is(200, "contained.1.participant.1.actor.identifier.value", someone)

	r.loadPerson(withJSON(patientWithLocation(someone, "U", "Quarles"), "resource.deceasedDateTime", `"2026-11-19T10:00:00+00:00"`))
	r.advance(0)
	r.advance(0)
	r.read(referrer, ubrn).is(200, ersState, "CANCELLED_REFERRAL", "contained.1.status", "cancelled")
	r.listedOn(ubrn, returnedList)
	r.ers(referrer, "GET", ersSlots+nearClinic, "").is(200, "total", "1")
}

func TestEReferralsFollowANewIdentity(t *testing.T) {
	t.Parallel()
	const text = "Lives with her aunt"
	r := newERSRig(t)
	booked, rejected := r.shortlist(self), r.shortlist(self)
	booking := r.choose(referred, booked, nearClinic).is(201).get("id")
	r.choose(referred, rejected, farClinic).is(201)
	r.decide(farProvider, rejected, "reject", text).is(200)
	r.loadPerson(strings.TrimSuffix(patientWithLocation(self, "U", "Quincey"), "}") + `,"pds":{"invalidated":true}}`)
	r.read(referrer, booked).is(404)
	r.listedOn(booked, "")

	kind := carriedKind{t: t, from: self, to: someone, now: r.stepped.Now(), store: r.env.Store,
		RecordType: referrals.Config{Pointers: pointers.Registrar{}}.New(r.env).Records[0]}
	kind.release(kind.carry(booked, rejected, booking, text, "LS1 6AE"))
	r.read(referrer, strings.Join(r.worklist(referrer, rejectedList), "")).is(200, ersComments, text)
	r.decide(nearProvider, strings.Join(r.worklist(nearProvider, forReview), ""), "reject", "").
		is(200, "subject.identifier.value", someone, "contained.1.status", "cancelled")
	r.ers(referrer, "GET", ersSlots+nearClinic, "").is(200, "total", "1")
	r.pointers(someone).is(200, "total", "0")
}

func TestASuccessorTakesOverEReferrals(t *testing.T) {
	t.Parallel()
	r := newERSRig(t)
	succeed := func(old string) {
		key := directory.OrganisationKey("RR8")
		listOrganisation(t, r.env.Store, old, true, "RR8")
		r.update(key.Subject, func(tx *txn.Tx) error {
			txn.Table[directory.Organisation]{ID: key.Table}.Put(tx, key, directory.Organisation{
				Details: directory.Details{Code: "RR8"}, Successions: []directory.Succession{{Old: old, New: "RR8"}},
			})
			return nil
		})
	}
	ubrn := r.shortlist(self)
	booking := r.choose(referred, ubrn, nearClinic).is(201).get("id")
	succeed("X26")
	r.read("RR8 SERVICE_PROVIDER_ADMIN", strings.Join(r.worklist("RR8 SERVICE_PROVIDER_ADMIN", forReview), "")).is(200)
	r.setBooking("RR8", booking, "cancelled").is(200)
	r.choose(referred, ubrn, nearClinic).is(422, errorCode, "SERVICE_UNAVAILABLE")
	r.choose(referred, ubrn, farClinic).is(201)

	succeed("A83008")
	listOrganisation(t, r.env.Store, "A83008", true, "RR8", "RX1")
	r.ers(referrer, "POST", ersCreate, shortlistBody(self, farClinic)).is(403)
	r.read("RR8 REFERRING_ADMIN", ubrn).is(422, errorCode, "NO_RELATIONSHIP")
	r.decide(farProvider, ubrn, "reject", "").is(422, errorCode, "INVALID_REQUEST_STATE")
	succeed("A83008")
	r.decide(farProvider, ubrn, "reject", "").is(200)
	r.choose("RR8 REFERRING_ADMIN", strings.Join(r.worklist("RR8 REFERRING_ADMIN", rejectedList), ""), farClinic).is(201)
}
