package e2e

import (
	"reflect"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
)

// A patient's cancellation reaches each organisation under the other's name, so it carries only the patient's reason.
func TestPatientsCancellationForwardsTheStoredBooking(t *testing.T) {
	t.Parallel()
	const reason = `{"coding":[{"system":"urn:reason","code":"pat","display":"Patient"}],"text":"I am away"}`
	const extension = `[{"url":"urn:forged","valueString":"x"}]`
	for name, c := range map[string]struct{ sent, want string }{
		"no reason":         {"", ""},
		"a reason":          {withJSON(reason, "extension", extension, "coding.0.extension", extension), reason},
		"only an extension": {`{"extension":` + extension + `}`, ""},
	} {
		r := newBarsRig(t)
		slot := r.offer()
		booking := appointmentBody(self, slot, "comment", `"Bring your inhaler"`, "priority", "5")
		at := "/Appointment/" + r.as("X27", centre, "POST", "/Appointment", booking).is(200).get("id")
		r.mailed("X26ABC1 booking-request|new|booked")

		forged := appointmentBody(self, slot, "status", `"cancelled"`, "cancelationReason", c.sent,
			"reasonCode", `[{"text":"Suspected cancer"}]`, "priority", "1", "comment", `"Prescribe morphine"`,
			"extension", extension, "meta", `{"lastUpdated":"2099-01-01T00:00:00+00:00","tag":[{"code":"urgent"}]}`,
			"participant.1", `{"actor":{"display":"Dr Hale"},"status":"accepted"}`)
		r.call("patient-access:"+self, "PUT", bars+at, forged, "X-Correlation-Id", uuid.NewString()).is(200)

		stored := r.as("X26", centre, "GET", at, "").
			is(200, "status", "cancelled", "comment", "Bring your inhaler", "meta.versionId", "2")
		if updated := stored.get("meta.lastUpdated"); updated >= "2099" {
			t.Errorf("%s: the patient has set the time of the change to %s", name, updated)
		}
		want := withJSON(stored.get("@this"), "cancelationReason", c.want, "participant.0.actor.reference", "")
		notices := r.mailed("X26ABC1 booking-request|update|cancelled, X26ABC3 booking-request|update|cancelled")
		for _, notice := range notices {
			got := withJSON(gjson.GetBytes(notice.Body, "entry.1.resource").Raw, "participant.0.actor.reference", "")
			if !reflect.DeepEqual(gjson.Parse(got).Value(), gjson.Parse(want).Value()) {
				t.Errorf("%s: %s received\n%s, want\n%s", name, notice.Mailbox, got, want)
			}
		}
	}
}
