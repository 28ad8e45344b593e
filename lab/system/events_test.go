package system

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// startMailboxes starts a sandbox that has nothing but its mailboxes.
func startMailboxes(t *testing.T) *transcriptPlayer {
	p := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	return &transcriptPlayer{base: p.base(), admin: "http://" + p.admin, seed: []byte(`{"reset":true,"seed":{"mailboxes":"fixtures"}}`)}
}

// Replay redelivers messages that are too large to be stored in their event, and messages that are too large for one
// batch once decompressed.
func TestLargeMessagesAreReplayed(t *testing.T) {
	t.Parallel()
	noise := make([]byte, 100_000) // it cannot be compressed
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	const headers = `
> Authorization: as nems:A83008
> fromASID: 200000000115
> toASID: 999999999999
> Content-Type: application/fhir+json
`
	inbox := `
> POST //sandbox/v1/clock
| {"advance":"PT1S"}
< 200
> GET //messageexchange/A83008OT001/inbox
> Authorization: mailbox A83008OT001
> Accept: application/vnd.mesh.v2+json
messages.# = `
	publish := func(text string) string {
		return `
> POST //nems/STU3/Events/1/$process-message` + headers + `
> InteractionID: urn:nhs:names:services:events:Vaccinations.Write
| {"resourceType":"Bundle","type":"message","entry":[{"resource":{"resourceType":"MessageHeader","id":"1","meta":{"lastUpdated":"2026-12-22T10:00:00+00:00"},"extension":[
| {"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-RoutingDemographics-1","extension":[{"url":"nhsNumber","valueIdentifier":{"value":"9995000008"}},
| {"url":"name","valueHumanName":{"family":"A"}},{"url":"birthDateTime","valueDateTime":"2000-01-01"}]},
| {"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-MessageEventType-1","valueCodeableConcept":{"coding":[{"code":"new"}]}}],
| "event":{"code":"vaccinations-1"},"timestamp":"2026-12-22T10:00:00+00:00","source":{"endpoint":"urn:nhs:addressing:asid:200000000115","contact":{"value":"1"}},"responsible":{"reference":"x"},"focus":[{"reference":"x"}]}},
| {"resource":{"resourceType":"Patient","text":{"status":"generated","div":"` + text + `"}}}]}
< 202`
	}
	startMailboxes(t).play(t, `
> POST //nems/STU3/Subscription`+headers+`
> InteractionID: urn:nhs:names:services:clinicals-sync:SubscriptionsApiPost
| {"resourceType":"Subscription","status":"requested","contact":[{"system":"url","value":"https://directory.spineservices.nhs.uk/STU3/Organization/A83008","use":"work"}],
| "reason":"Direct care","criteria":"/Bundle?type=message&serviceType=GP&Patient.identifier=http://fhir.nhs.net/Id/nhs-number|9995000008&MessageHeader.event=vaccinations-1",
| "channel":{"type":"message","endpoint":"A83008OT001"}}
< 201`+publish(hex.EncodeToString(noise))+strings.Repeat(publish(strings.Repeat("x", 235_000)), 6)+inbox+`7
> POST //admin/v1/events/replay
| {"mailbox":"A83008OT001","since":"`+time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)+`"}
replayed = 7`+inbox+`14`)
}

// A signal that a webhook rejects for days becomes a dead letter. It can be resent, unless the patient has since become
// restricted.
func TestRejectedSignalsBecomeDeadLetters(t *testing.T) {
	t.Parallel()
	var taken atomic.Int64
	var open atomic.Bool
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !open.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		taken.Add(1)
	}))
	defer hook.Close()
	player := startMailboxes(t)
	// Advance hour by hour, because no retries happen during a single jump.
	threeDays := strings.Repeat("> POST //sandbox/v1/clock\n| {\"advance\":\"PT1H\"}\n< 200\n", 74)
	player.play(t, fmt.Sprintf(`
> POST //admin/v1/events/webhook
| {"criteria":"eventType=gpreg-change-gp-req-1","url":%q}
< 200
> POST //multicast-notification-service/events
> Authorization: as app:publisher
> X-Correlation-ID: {uuid}
> Content-Type: application/cloudevents+json
| {"id":"1","source":"urn:x","specversion":"1.0","type":"gpreg-change-gp-req-1","time":"2026-12-22T10:00:00Z"}
< 200
> POST //multicast-notification-service/events
> Authorization: as app:publisher
> X-Correlation-ID: {uuid}
> Content-Type: application/cloudevents+json
| {"id":"2","source":"urn:x","specversion":"1.0","type":"gpreg-change-gp-req-1","time":"2026-12-22T10:00:00Z","subject":"9995000008"}
< 200
> POST //sandbox/v1/clock
| {"advance":"PT1S"}
< 200
%s
> GET //admin/v1/events/dead-letters
letters.# = 2
letters.0.kind = "hook"
letters.0.reason ~ the webhook did not accept it
$ letter letters.0.id
$ other letters.1.id`, hook.URL, threeDays))
	open.Store(true)
	player.runSteps(t, `
> POST //sandbox/v1/seed
| {"seed":{"patients":[{"resource":{"resourceType":"Patient","id":"9995000008","meta":{"security":[{"code":"R"}]},"gender":"female","birthDate":"1980-06-02"}}]}}
< 200
> POST //admin/v1/events/resend
| {"id":"{letter}"}
< 200
> POST //admin/v1/events/resend
| {"id":"{other}"}
< 200
> POST //sandbox/v1/clock
| {"advance":"PT1M"}
< 200
> GET //admin/v1/events/dead-letters
letters !`)
	if taken.Load() != 1 {
		t.Errorf("sent again, the URL has %d", taken.Load())
	}
}
