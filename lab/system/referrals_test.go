package system

import (
	"cmp"
	"encoding/base64"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/lab/testenv"
)

var (
	bookingRounds  = flag.Int("booking.rounds", 0, "slots to book, with a node stopped for each (default 1, or 2 with long tests)")
	bookingClients = flag.Int("booking.clients", 9, "clients that want each of them")
)

// retryingClient sends a request to one node after the other until its outcome is known.
type retryingClient struct {
	t     *testing.T
	nodes []string
}

// call sends a request, starting at the given node. header returns name-value pairs for each attempt.
func (c retryingClient) call(node int, method, path, body string, header func() []string) (status int, respHeader http.Header, resp string) {
	id, tick := uuid.NewString(), time.NewTicker(100*time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(3 * time.Minute); time.Now().Before(deadline) && !c.t.Failed(); node++ {
		request, err := http.NewRequestWithContext(c.t.Context(), method, c.nodes[node%len(c.nodes)]+path, strings.NewReader(body))
		if err != nil {
			break
		}
		for pair := range slices.Chunk(append([]string{"X-Request-Id", id, "X-Correlation-Id", id, "Content-Type", "application/fhir+json"}, header()...), 2) {
			request.Header.Set(pair[0], pair[1])
		}
		if response, err := plainClient.Do(request); err == nil {
			text, err := io.ReadAll(response.Body)
			_ = response.Body.Close()
			status, respHeader, resp = response.StatusCode, response.Header, string(text)
			if err == nil && status < 500 && response.Header.Get("Retry-After") == "" {
				return status, respHeader, resp
			}
		}
		<-tick.C
	}
	c.t.Errorf("%s %s has no outcome: %d %s", method, path, status, resp)
	return 0, nil, ""
}

// Clients of three nodes compete for one slot while a node restarts. Exactly one wins, and exactly one wins again after
// a cancellation. A referral is concurrently created, updated and revoked, partly in large messages, and the receiver's
// mailbox must have each message once and in order. `vertebra bench bookings` is the long version, with crashes.
func TestBookingsAndReferralsWhileNodesStop(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	p := startSandbox(t, builtBinary(t), 3, "--patients", "0")
	c := retryingClient{t: t}
	host, port, _ := net.SplitHostPort(p.http)
	first, _ := strconv.Atoi(port)
	for k := range 3 {
		c.nodes = append(c.nodes, fmt.Sprintf("http://%s:%d", host, first+k))
	}
	must := func(node int, method, path, body string, header func() []string) string {
		status, _, resp := c.call(node, method, path, body, header)
		if status != http.StatusOK {
			t.Errorf("%s %s: %d %.500s", method, path, status, resp)
		}
		return resp
	}
	plain := func() []string { return []string{"Content-Type", "application/json"} }
	people := []string{"9990000018", "9990000026", "9990000034"}
	must(0, "POST", "/sandbox/v1/seed", `{"seed":{"mailboxes":"fixtures","patients":["`+strings.Join(people, `","`)+`"]}}`, plain)
	as := func(organisation, target string) func() []string {
		token := gjson.Get(must(0, "POST", "/sandbox/v1/token", `{"persona":"app:bars:`+organisation+`"}`, plain), "access_token").Str
		encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
		return func() []string {
			return []string{"Authorization", "Bearer " + token, "If-Match", `W/"1"`,
				"NHSD-Target-Identifier", encode(`{"system":"https://fhir.nhs.uk/Id/dos-service-id","value":"` + target + `"}`),
				"NHSD-End-User-Organisation", encode(`{"identifier":[{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"` + organisation + `"}]}`)}
		}
	}
	template, err := os.ReadFile("../../api/services/referrals/testdata/referral.json")
	if err != nil {
		t.Fatal(err)
	}

	const bars = "/booking-and-referral/FHIR/R4"
	day := time.Now().AddDate(0, 0, 20).Format(time.DateOnly)
	times := `"start":"` + day + `T10:00:00Z","end":"` + day + `T10:10:00Z"`
	var sent []string // Bundle ids
	for round := 0; round < cmp.Or(*bookingRounds, testenv.Size(1, 2)) && !t.Failed(); round++ {
		provider, booker, referrer := as("X26", "2000099991"), as("X27", "2000099991"), as("X27", "2000099993")
		slot := gjson.Get(must(round, "POST", bars+"/Slot", `{"resourceType":"Bundle","type":"collection","entry":[{"resource":{"resourceType":"Slot","status":"free",`+times+`}}]}`, provider), "entry.0.resource.id").Str

		var others sync.WaitGroup
		others.Go(func() {
			for _, kind := range []string{"stop", "start"} {
				if status, text := fault(t, c.nodes[(round+1)%3], fmt.Sprintf(`{"node":"n%d","kind":%q}`, round%3+1, kind)); status != http.StatusOK {
					t.Errorf("%s: %d %s", kind, status, text)
				}
			}
		})
		others.Go(func() {
			message := strings.Replace(string(template), "2000099991", "2000099993", 1)
			for i, status := range []string{"active", "on-hold", "active", "revoked"} {
				sent = append(sent, uuid.NewString())
				for path, value := range map[string]string{"id": sent[len(sent)-1], "entry.1.resource.status": status,
					"entry.3.resource.serviceType.text": strings.Repeat("x", 1+(1-i%2)*(300<<10))} {
					message, _ = sjson.Set(message, path, value)
				}
				id := gjson.Get(must(i, "POST", bars+"/$process-message", message, referrer), "entry.1.resource.id").Str
				message, _ = sjson.Set(message, "entry.1.resource.id", id)
				message, _ = sjson.Set(message, "entry.0.resource.reason.coding.0.code", "update")
			}
		})
		for _, phase := range []string{"booked", "rebooked"} {
			won := make([]string, *bookingClients)
			var clients sync.WaitGroup
			for i := range won {
				clients.Go(func() {
					status, _, resp := c.call(i, "POST", bars+"/Appointment", `{"resourceType":"Appointment","status":"booked","slot":[{"reference":"Slot/`+slot+`"}],`+times+
						`,"participant":[{"actor":{"reference":"Patient/`+people[i%3]+`"},"status":"accepted"}]}`, booker)
					won[i] = gjson.Get(resp, "id").Str
					if status != http.StatusOK && status != http.StatusConflict {
						t.Errorf("round %d: %d %s", round, status, resp)
					}
				})
			}
			clients.Wait()
			won = slices.DeleteFunc(won, func(id string) bool { return id == "" })
			var stored []string
			for i, number := range people {
				for _, id := range gjson.Get(must(i, "GET", bars+"/Appointment?patient:identifier="+number, "", provider), `entry.#(resource.status=="booked")#.resource.id`).Array() {
					stored = append(stored, id.Str)
				}
			}
			if len(won) != 1 || !slices.Equal(won, stored) {
				t.Errorf("round %d, %s: %q were answered 200, and %q are booked", round, phase, won, stored)
				break
			}
			must(round, "PUT", bars+"/Appointment/"+won[0], `{"resourceType":"Appointment","status":"cancelled"}`, booker)
			awaitLong(t, "every slot is free", func() bool {
				query := "/Slot?status=busy&start=ge" + day + "T00:00:00Z&start=le" + day + "T23:00:00Z&_include=Slot:schedule&_include=Schedule:actor:HealthcareService"
				return gjson.Get(must(round, "GET", bars+query, "", booker), "total").Int() == 0
			})
		}
		others.Wait()
	}

	const inbox = "/messageexchange/A83008OT001/inbox"
	mailbox := func() []string {
		return []string{"Authorization", mailboxAuthorization("A83008OT001"), "Accept", "application/vnd.mesh.v2+json"}
	}
	var arrived []string
	awaitLong(t, "all messages arrive", func() bool {
		for _, id := range gjson.Get(must(0, "GET", inbox, "", mailbox), "messages").Array() {
			_, header, bundle := c.call(0, "GET", inbox+"/"+id.Str, "", mailbox)
			arrived = append(arrived, header.Get("Mex-LocalID"))
			if gjson.Get(bundle, "id").Str != header.Get("Mex-LocalID") || !strings.HasPrefix(header.Get("Mex-Subject"), "servicerequest-request|") {
				t.Errorf("%v %.200s", header, bundle)
			}
			must(0, "PUT", inbox+"/"+id.Str+"/status/acknowledged", "", mailbox)
		}
		return len(arrived) >= len(sent) || t.Failed()
	})
	if !slices.Equal(arrived, sent) {
		t.Errorf("sent %q\narrived %q", sent, arrived)
	}
}
