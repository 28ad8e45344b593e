package system

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"vertebra/lab/testenv"
)

// The tests in this file check that every subscriber gets each signal once, and print the node's CPU time for a delivery.

var fanOut = flag.Int("fan-out", 20, "mailboxes in TestFanOutToMailboxes")

const (
	fanOutSignal = `
> POST //multicast-notification-service/events
> Authorization: as app:publisher
> X-Correlation-ID: {uuid}
> Content-Type: application/cloudevents+json
| {"id":"{uuid}","source":"urn:x","specversion":"1.0","type":"gpreg-change-gp-req-1","time":"{now}","subject":"9995000008"}
< 200`
	// The sandbox responds once it has done the work that is due.
	fanOutWait = `
> POST //sandbox/v1/clock
| {"advance":"PT1S"}
< 200`
	fanOutBurst = 100
)

func TestFanOutToMailboxes(t *testing.T) {
	const singles = 10
	mailboxes := *fanOut
	player := startFanOut(t)
	for i := range mailboxes {
		player.runSteps(t, fmt.Sprintf(`
> POST //admin/v1/mailboxes
| {"mailbox_id":"X26F%[1]d","ods_code":"X26","password":"password","shared_key":"TestKey"}
< 200
> POST //multicast-notification-service/subscriptions
> Authorization: as app:mns
> X-Correlation-ID: {uuid}
> Content-Type: application/fhir+json
| {"resourceType":"Subscription","status":"requested","reason":"Direct care","criteria":"eventType=gpreg-change-gp-req-1",
| "channel":{"type":"message","endpoint":"mesh://X26F%[1]d?workflow_id=SIGNALS","payload":"application/json"}}
< 201`, i))
	}
	logDeliveryCost(t, player, "single events", mailboxes*singles, strings.Repeat(fanOutSignal+fanOutWait, singles))
	logDeliveryCost(t, player, "a burst", mailboxes*fanOutBurst, strings.Repeat(fanOutSignal, fanOutBurst)+fanOutWait)
	for i := range mailboxes {
		player.runSteps(t, fmt.Sprintf(`
> GET //messageexchange/X26F%[1]d/count
> Authorization: mailbox X26F%[1]d
count = %[2]d`, i, singles+fanOutBurst))
	}
}

func TestFanOutToWebhooks(t *testing.T) {
	var received [20]atomic.Int64
	player := startFanOut(t)
	for i := range received {
		hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { received[i].Add(1) }))
		t.Cleanup(hook.Close)
		player.runSteps(t, fmt.Sprintf(`
> POST //admin/v1/events/webhook
| {"criteria":"eventType=gpreg-change-gp-req-1","url":%q}
< 200`, hook.URL))
	}
	logDeliveryCost(t, player, "a burst", len(received)*fanOutBurst, strings.Repeat(fanOutSignal, fanOutBurst)+fanOutWait)
	for i := range received {
		if got := received[i].Load(); got != fanOutBurst {
			t.Errorf("webhook %d received %d signals, want %d", i, got, fanOutBurst)
		}
	}
}

// startFanOut starts an empty sandbox with one shard.
func startFanOut(t *testing.T) *transcriptPlayer {
	testenv.RequireLong(t)
	p := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--shards", "1")
	return &transcriptPlayer{base: p.base(), admin: "http://" + p.admin, names: map[string]string{}}
}

// logDeliveryCost runs steps, and divides the node's CPU time among their deliveries.
func logDeliveryCost(t *testing.T, player *transcriptPlayer, name string, deliveries int, steps string) {
	t.Helper()
	player.runSteps(t, fanOutWait)
	before := sandboxCPUSeconds(t, player)
	player.runSteps(t, steps)
	used := sandboxCPUSeconds(t, player) - before
	t.Logf("%s: %.2f ms of CPU for each of %d deliveries", name, 1000*used/float64(deliveries), deliveries)
}

func sandboxCPUSeconds(t *testing.T, player *transcriptPlayer) float64 {
	t.Helper()
	_, page := get(t, player.admin+"/metrics")
	_, rest, _ := strings.Cut(page, "\nprocess_cpu_seconds_total ")
	var seconds float64
	if _, err := fmt.Sscan(rest, &seconds); err != nil {
		t.Fatal("read the CPU time:", err)
	}
	return seconds
}
