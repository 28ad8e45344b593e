package e2e

import (
	"context"
	"fmt"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// unidentifiedMessage is a referralMessage whose Patient has no NHS number.
func unidentifiedMessage(edits ...string) string {
	return referralMessage(self, append([]string{"entry.2.resource", `{"resourceType":"Patient","gender":"unknown"}`}, edits...)...)
}

// crashAt makes the nth mutation and all later ones fail, as if the node had died. If applied is set, the nth one still
// takes effect. The returned function ends the fault and reports whether it struck.
func (r *barsRig) crashAt(n int, applied bool) (heal func() bool) {
	count := 0
	r.stepped.fault = func(_ context.Context, apply func()) error {
		if count++; count < n {
			return nil
		} else if count == n && applied {
			apply()
		}
		return base.ErrOutcomeUnknown
	}
	return func() bool {
		r.stepped.fault = nil
		return count >= n
	}
}

func TestUnidentifiedReferral(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	first, retry := unidentifiedMessage(), []string{"X-Request-Id", uuid.NewString()}
	made := r.send(first, retry...).is(200, msgFocus+"subject.type", "Patient", msgFocus+"subject.reference", "")
	id := made.get(msgFocus + "id")
	r.send(first, retry...).is(200, "@this", made.get("@this"))
	other := r.send(unidentifiedMessage()).is(200).get(msgFocus + "id") // another casualty of the same call
	r.as("X26", centre, "GET", "/ServiceRequest/"+id, "").is(200, "status", "active")
	r.as("A83008", centre, "GET", "/ServiceRequest/"+id, "").is(403)
	r.call("user:clinician", "GET", bars+"/ServiceRequest/"+id, "", "X-Correlation-Id", uuid.NewString()).is(403)

	// A response names only the request. A number in it does not identify the patient.
	r.send(unidentifiedMessage(responding(first, "active")...)).is(200, msgFocus+"id", id)
	r.send(referralMessage(someone, responding(first, "active")...)).is(200, msgFocus+"id", id)
	second, again := unidentifiedMessage(updating(id, "on-hold")...), []string{"X-Request-Id", uuid.NewString()}
	r.send(second, again...).is(200, msgFocus+"meta.versionId", "4")
	r.send(unidentifiedMessage(responding(unidentifiedMessage(), "active")...)).is(404)

	// An update that is rejected does not identify the patient either.
	r.send(referralMessage(someone, updating(id, "active", between(pharmacy, centre)...)...)).is(403)
	r.send(referralMessage(someone, updating(id, "active", msgFocus+"meta.lastUpdated", `"2020-01-01T00:00:00Z"`)...)).is(409)
	r.pointers(someone).is(200, "total", "0")

	third := referralMessage(self, updating(id, "active")...)
	r.send(third).is(200, msgFocus+"id", id, msgFocus+"meta.versionId", "5", msgFocus+"subject.reference", "Patient/"+self)
	r.as("X26", centre, "GET", "/ServiceRequest?patient:identifier="+self, "").is(200, "entry.#.resource.id", `["`+id+`"]`)
	r.as("X26", centre, "GET", "/Encounter?patient:identifier="+self, "").is(200, "total", "1")
	r.pointers(self).is(200, "total", "1")
	r.call("patient-access:"+self, "GET", bars+"/ServiceRequest/"+id, "", "X-Correlation-Id", uuid.NewString()).is(200)
	r.send(first, retry...).is(200, "@this", made.get("@this"))
	r.send(second, again...).is(200, msgFocus+"meta.versionId", "4")
	r.send(referralMessage(someone, updating(id, "active")...)).is(404)
	r.send(unidentifiedMessage(updating(id, "active")...)).is(400, "issue.0.code", "invariant")
	r.send(referralMessage(self, responding(second, "active")...)).is(404) // neither the first nor the newest
	r.send(unidentifiedMessage(responding(first, "active")...)).is(200, msgFocus+"id", id)
	r.send(referralMessage(self, responding(third, "completed")...)).is(200)
	r.send(unidentifiedMessage(updating(other, "revoked")...)).is(200, msgFocus+"status", "revoked")
	r.pointers(self).is(200, "total", "0")
	if notices, line := r.mail(); len(notices) != 9 {
		t.Error(line)
	}

	r.advance(9 * 366 * 24 * time.Hour)
	r.advance(time.Second)
	for _, id := range []string{id, other} {
		r.as("X26", centre, "GET", "/ServiceRequest/"+id, "").is(404)
		placeholder := record.Subject("referral/" + id)
		view, _ := r.cluster.View(t.Context(), placeholder, base.Freshness{})
		for _, table := range []record.Table{record.Aliases, record.ReferralContents, record.ReferralMessages} {
			for range view.Scan(placeholder, table) {
				t.Errorf("table %d still has a record after the retention period", table)
			}
		}
	}
}

func TestUnidentifiedBooking(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	basis := r.send(unidentifiedMessage()).is(200).get(msgFocus + "id")
	booking := func(slot string) string {
		return unidentifiedMessage(msgHeader+"eventCoding.code", `"booking-request"`, "entry.1.resource", appointmentBody(self, slot,
			"participant.0.actor.reference", `"urn:uuid:0b8c0c5e-7a6f-4a53-9d0c-6a3f6f1d2b77"`, "basedOn", `[{"reference":"ServiceRequest/`+basis+`"}]`))
	}
	slot := r.offer()
	message, retry := booking(slot), []string{"X-Request-Id", uuid.NewString()}
	heal := r.crashAt(3, false) // the hold runs out before the retry
	r.send(message, retry...).is(504)
	heal()
	r.advance(time.Minute)
	at := "/Appointment/" + r.send(message, retry...).is(200).get(msgFocus+"id")
	r.send(booking(slot)).is(409)

	stored := r.as("X26", centre, "GET", at, "").is(200).Body.String()
	r.as("X26", centre, "PUT", at, withJSON(stored, "comment", `"x"`), "If-Match", `W/"1"`).is(200, "comment", "x")
	notices, _ := r.mail()
	if last := notices[len(notices)-1].Body; gjson.GetBytes(last, "entry.2.resource.identifier").Exists() || strings.Contains(string(last), "referral/") {
		t.Errorf("the message names a patient: %s", last)
	}
	r.as("X26", centre, "PUT", at, appointmentBody(self, slot), "If-Match", `W/"2"`).is(200, "participant.0.actor.reference", "Patient/"+self)
	r.as("X26", centre, "PUT", at, appointmentBody(someone, slot), "If-Match", `W/"3"`).is(400)
	r.pointers(self).is(200, "total", "1")
	r.as("X27", centre, "PUT", at, appointmentBody(self, slot, "status", `"cancelled"`), "If-Match", `W/"3"`).is(200)
	r.as("X27", centre, "GET", slotsQuery("free"), "").is(200, "total", "1")
}

// TestIdentificationSurvivesACrash fails the request that supplies an NHS number at each of its mutations. Whether the
// client retries or the background task runs first, the record ends up with exactly one patient, exactly once.
func TestIdentificationSurvivesACrash(t *testing.T) {
	t.Parallel()
	services := map[string]func(*barsRig) (identify func(number string, headers ...string) personaResponse, count func(number string) string){
		"referral": func(r *barsRig) (func(string, ...string) personaResponse, func(string) string) {
			id := r.send(unidentifiedMessage()).is(200).get(msgFocus + "id")
			identify := func(number string, headers ...string) personaResponse {
				return r.send(referralMessage(number, updating(id, "active", "id", strconv.Quote(id))...), headers...)
			}
			return identify, func(number string) string {
				total := r.as("X26", centre, "GET", "/ServiceRequest?patient:identifier="+number, "").is(200).get("total")
				r.pointers(number).is(200, "total", total)
				return total
			}
		},
		"vaccination": func(r *barsRig) (func(string, ...string) personaResponse, func(string) string) {
			r.tokens[access.TokenID("app:imms")], _ = access.PersonaCaller("app:imms")
			at := r.call("app:imms", "POST", imms, unidentifiedDose(r, "a")).is(201).get(":Location")
			identify := func(number string, headers ...string) personaResponse {
				return r.call("app:imms", "PUT", at, dose(r, number, "a", "id", strconv.Quote(path.Base(at))), append(headers, "E-Tag", "1")...)
			}
			return identify, func(number string) string {
				r.call("app:imms", "POST", imms, dose(r, number, "a")).is(422)
				return r.call("app:imms", "GET", byPerson+number, "").is(200).get("total")
			}
		},
	}
	for name, create := range services {
		for _, applied := range []bool{false, true} {
			for _, retries := range []bool{false, true} {
				t.Run(fmt.Sprint(name, "/applied=", applied, "/retries=", retries), func(t *testing.T) {
					t.Parallel()
					for n := 1; ; n++ {
						r, request := newBarsRig(t), []string{"X-Request-Id", uuid.NewString()}
						identify, count := create(r)
						heal := r.crashAt(n, applied)
						identify(self, request...)
						if !heal() {
							return
						}
						if retries {
							identify(self, request...).is(200)
						} else {
							r.advance(time.Minute)
						}
						owned := count(self)
						lost := identify(someone).Code != 200
						if got := owned + count(someone); got != map[bool]string{true: "10", false: "01"}[lost] || retries && !lost {
							t.Errorf("mutation %d: the two patients have %s records", n, got)
						}
					}
				})
			}
		}
	}
}

func unidentifiedDose(t testing.TB, value string, edits ...string) string {
	return dose(t, self, value, append([]string{"contained.0.identifier", ""}, edits...)...)
}

func TestUnidentifiedVaccination(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	r.put(t, patientWithLocation(self, "R", "Quincey"))
	call := func(method, at, body string, headers ...string) personaResponse {
		return r.call("app:imms", method, at, body, headers...)
	}
	earlier := call("POST", imms, dose(t, self, "a")).is(201).get(":Location")
	call("DELETE", earlier, "").is(204)

	at := call("POST", imms, unidentifiedDose(t, "a")).is(201).get(":Location")
	id := []string{"id", strconv.Quote(path.Base(at))}
	call("POST", imms, unidentifiedDose(t, "a")).is(422)
	call("GET", bySupplier+"a", "").is(200, "total", "1", "entry.0.resource.patient.identifier", "")
	call("POST", imms, unidentifiedDose(t, "b", "contained.0.identifier", `[{"system":"`+people.NumberSystem+`"}]`)).is(201)
	call("GET", bySupplier+"b", "").is(200, "entry.0.resource.patient.identifier", `{"system":"`+people.NumberSystem+`"}`)
	call("GET", byPerson+self, "").is(200, "total", "0")
	r.call("patient-access:"+self, "GET", at, "").is(403)
	call("PUT", at, unidentifiedDose(t, "a", id...), "E-Tag", "1").is(200)
	call("PUT", at, dose(t, someone, "a", id...), "E-Tag", "1").is(400)
	call("DELETE", at, "").is(204)
	if len(r.signals()) != 2 {
		t.Errorf("a record without an NHS number sent a signal: %v", r.signals())
	}

	retry := []string{"X-Request-Id", uuid.NewString(), "E-Tag", "2"}
	for range 2 {
		call("PUT", at, dose(t, self, "a", id...), retry...).is(200, ":E-Tag", "3")
	}
	if all := r.signals(); len(all) != 3 || all[2].Subject != self || all[2].DataRef != at || all[2].Filtering["action"] != "UPDATE" {
		t.Error(all)
	}
	call("GET", at, "").is(200, "meta.versionId", "3", "contained.0.address.0.postalCode", "ZZ99 3CZ")
	call("GET", byPerson+self, "").is(200, "total", "1", "entry.0.fullUrl", at)
	call("GET", bySupplier+"a", "").is(200, "entry.0.resource.patient.identifier.value", self)
	call("PUT", at, dose(t, someone, "a", id...), "E-Tag", "3").is(400)
	call("PUT", at, unidentifiedDose(t, "a", id...), "E-Tag", "3").is(400)

	// The patient now has two records with the identifier. Either can be restored while the other is deleted.
	restored := dose(t, self, "a", "id", strconv.Quote(path.Base(earlier)))
	call("PUT", earlier, restored, "E-Tag", "1").is(422)
	call("DELETE", at, "").is(204)
	call("PUT", earlier, restored, "E-Tag", "1").is(200, ":E-Tag", "2")
	call("GET", bySupplier+"a", "").is(200, "entry.0.fullUrl", earlier)
	call("DELETE", earlier, "").is(204)
	if fresh := call("POST", imms, unidentifiedDose(t, "a")).is(201, ":E-Tag", "1").get(":Location"); fresh == at {
		t.Error("a record without an NHS number restored one that belongs to a patient")
	}
	call("GET", at, "").is(404)
}
