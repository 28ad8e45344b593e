package referrals

import (
	"encoding/base64"
	"errors"
	"net/url"
	"os"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

var testNow = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// accepted reports whether err is nil, and fails the test for anything but a client error.
func accepted(t *testing.T, err error) bool {
	t.Helper()
	if issue := new(fhir.Issue); err != nil && (!errors.As(err, &issue) || issue.Status/100 != 4) {
		t.Fatal(err)
	}
	return err == nil
}

// FuzzReferralBodies passes a body to every parser. An accepted body must survive planning, storing and reading.
func FuzzReferralBodies(f *testing.F) {
	message, err := os.ReadFile("testdata/referral.json")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(message)
	f.Add([]byte(`{"resourceType":"Appointment","status":"booked","slot":[{"reference":"Slot/79120f41-a431-4f08-bcc5-1e67006fcae0"}],"start":"2030-01-01T10:00:00Z",
		"end":"2030-01-01T10:10:00Z","participant":[{"actor":{"reference":"Patient/9990000018"}},{"actor":1},2],"basedOn":[{"reference":"x"}]}`))
	f.Add([]byte(`{"resourceType":"Bundle","type":"collection","entry":[{"resource":{"resourceType":"Slot","status":"free","start":"2030-01-01T10:00:00Z","end":"2030-01-01T10:10:00Z"}}]}`))
	f.Add([]byte(`{"resourceType":"HealthcareService","meta":[],"identifier":{"system":"http://fhir.nhs.uk/id/dos-service-id","value":"1"},"providedBy":[{"identifier":{"system":"` + odsSystem + `","value":"X26"}}]}`))
	target := provider{party{"2000099991", "X26", "X26ABC1"}, fhir.NewObject()}
	f.Fuzz(func(t *testing.T, body []byte) {
		plan := func(tr *transition, err error) {
			if !accepted(t, err) || tr.sent != nil && !accepted(t, tr.readFocus()) {
				return
			}
			tr.person.Number, tr.person.numbers = tr.number, []fhir.Number{tr.number}
			if !accepted(t, tr.plan(&call{organisation: "X27", target: target, now: testNow})) {
				return
			}
			var again state
			if err := decode(encode(tr.next), &again); err != nil || !tr.creates() {
				t.Fatal(err, tr.next)
			}
			if _, err := fhir.ParseJSON(again.message(envelope{}, again.applyTo(tr.content)).JSON()); err != nil && len(body) < 200 { // a longer one may be nested to the limit
				t.Fatal(err)
			}
		}
		plan(parseMessage(body, target.Service))
		plan(parseAppointment(body, "new"))

		slots, _, err := parseSlots(body, target.party, record.RequestID{}, testNow)
		for _, one := range slots {
			again, err := decodeSlot(record.Record{Attributes: one.write().Attributes})
			if err != nil || !fhir.IsUUID(one.record.Key.Rest) || again.Start.Sub(one.Start).Abs() >= time.Microsecond || again.Holder != nil {
				t.Fatal(err, one, again)
			}
		}
		accepted(t, err)

		for _, in := range []registryKind{services, endpoints} {
			if resource, err := in.parse(body, "X26"); accepted(t, err) {
				for _, key := range in.indexKeys(stamp(resource, "id", fhir.NewObject())) {
					if len(key.Rest) > record.MaxRestBytes {
						t.Fatal(key.Rest)
					}
				}
			}
		}
	})
}

func FuzzReferralHeaders(f *testing.F) {
	f.Add(`{"identifier":[{"system":"`+odsSystem+`","value":"x26"}]}`, `{"system":"`+serviceSystem+`","value":"1"}`)
	f.Fuzz(func(t *testing.T, organisation, target string) {
		for _, encode := range []func([]byte) string{base64.StdEncoding.EncodeToString, func(b []byte) string { return string(b) }} {
			sent := map[string]string{"X-Request-Id": derivedID(), "X-Correlation-Id": derivedID(),
				"NHSD-End-User-Organisation": encode([]byte(organisation)), "NHSD-Target-Identifier": encode([]byte(target))}
			h, err := readHeaders(func(name string) (string, bool) { return sent[name], true }, access.Caller{Mode: access.Application, Organisation: "X26"}, true)
			if accepted(t, err) && (h.organisation != "X26" || !idPattern.MatchString(h.target)) {
				t.Fatal(h)
			}
		}
	})
}

func FuzzSlotQuery(f *testing.F) {
	f.Add("status=free,busy&start=ge2030-01-01T00:00:00+00:00&start=le2030-01-02T00:00:00Z&_include=Slot:schedule,Schedule:actor:HealthcareService&patient:identifier=9990000018")
	f.Fuzz(func(t *testing.T, text string) {
		sent, _ := url.ParseQuery(text)
		q, err := parseSlotQuery(parameters(sent), "1")
		if accepted(t, err) && (!q.free && !q.busy || q.to.Sub(q.from) > maxSlotRange+time.Hour || slotID(q.from, [10]byte{}) > slotID(q.to, [10]byte{})) {
			t.Fatal(q)
		}
		_, err = parameters(sent).person()
		accepted(t, err)
	})
}
