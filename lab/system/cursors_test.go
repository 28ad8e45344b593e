package system

import (
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/client"
	"vertebra/api/fhir"
	"vertebra/lab/testenv"
)

// A sealed cursor from one node gives the same page on every node, after that node has restarted, and after a split.
func TestCursorsOutliveNodesAndShards(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	p := startSandbox(t, builtBinary(t), 3, "--patients", "0", "--shards", "1")
	first := netip.MustParseAddrPort(p.http)
	var nodes [3]exampleSandbox
	for i := range nodes {
		nodes[i].process = &process{http: netip.AddrPortFrom(first.Addr(), first.Port()+uint16(i)).String()}
	}
	// must retries while a shard has no leader.
	must := func(node int, method, path, body, token string) gjson.Result {
		t.Helper()
		status, response, id := 0, "", uuid.NewString()
		awaitLong(t, "a node is available", func() bool {
			status, response = nodes[node].call(t, method, path, body, "Authorization", "Bearer "+token, "X-Request-ID", id)
			return status != 503
		})
		if status != 200 {
			t.Fatalf("%s on node %d: %d %s", path, node+1, status, response)
		}
		return gjson.Parse(response)
	}
	var patients []string
	var number fhir.Number
	for i := 0; len(patients) < 12; i++ {
		if n, ok := fhir.NumberFor(fmt.Sprint(999_399_000 + i)); ok {
			number = n
			patients = append(patients, fmt.Sprintf(`{"resource":{"resourceType":"Patient","id":%q,"gender":"female",
				"name":[{"use":"usual","family":"Quincey","given":["Ann"]}],"birthDate":"19%d-03-02","generalPractitioner":[
				{"type":"Organization","identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"A83008"}}]}}`,
				n, 30+5*len(patients)))
		}
	}
	must(0, "POST", "/sandbox/v1/seed", `{"seed":{"mailboxes":"fixtures","patients":[`+strings.Join(patients, ",")+`]}}`, "")
	var file []byte
	for i := range 560 { // only a record of over 16 MiB has pages
		file = fmt.Appendf(file, `{"resourceType":"Observation","identifier":[{"value":"%d"}],"status":"final",`+
			`"code":{"text":%q},"effectiveDateTime":"2025-01-01",`+
			`"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}}}`+"\n",
			i, strings.Repeat("x", 30_000), number)
	}
	mailbox := connectClient(t, client.Config{Endpoints: []string{p.base()}}).Mailbox("X26ABC1", "password", "TestKey")
	resultOf(mailbox.Send(t.Context(), "X26HC038", "DSP_SUBMISSION", file)).must(t)
	awaitLong(t, "the submission's report arrives", func() bool {
		for _, err := range mailbox.Inbox(t.Context(), "DSP_SUBMISSION_REPORT") {
			return err == nil
		}
		return false
	})

	lists := []struct{ persona, path, items, token, next, want string }{
		{persona: "user:clinician:A83008", path: "/data-quality/v1/issues?practice=A83008&limit=4", items: "people.#.nhsNumber"},
		{persona: "patient-access:" + string(number), items: "entry.#.resource.id",
			path: "/patient-record/FHIR/R4/Patient/" + string(number) + "/$everything?_count=4"},
	}
	for i := range lists {
		l := &lists[i]
		l.token = must(0, "POST", "/sandbox/v1/token", `{"persona":"`+l.persona+`"}`, "").Get("access_token").Str
		page := must(0, "GET", l.path, "", l.token)
		if link := page.Get(`link.#(relation=="next").url`).Str; link != "" {
			l.next = resultOf(url.Parse(link)).must(t).RequestURI()
		} else if next := page.Get("next"); next.Exists() {
			l.next = l.path + "&after=" + next.Str
		} else {
			t.Fatalf("%s has only one page: %.500s", l.path, page)
		}
		items := must(0, "GET", l.next, "", l.token).Get(l.items)
		if l.want = items.Raw; !strings.Contains(l.next, "=s") || len(items.Array()) != 4 || l.want == page.Get(l.items).Raw {
			t.Fatalf("%s is not a sealed cursor to a second page: it gives %s after %.500s", l.next, l.want, page)
		}
	}
	check := func(when string) {
		t.Helper()
		for node := range nodes {
			for _, l := range lists {
				if got := must(node, "GET", l.next, "", l.token).Get(l.items).Raw; got != l.want {
					t.Errorf("%s, node %d continues %s with %s, want %s", when, node+1, l.path, got, l.want)
				}
			}
		}
	}
	check("at first")
	must(1, "POST", "/sandbox/v1/fault", `{"node":"n1","kind":"stop"}`, "")
	must(1, "POST", "/sandbox/v1/fault", `{"node":"n1","kind":"start"}`, "")
	check("after a restart")
	(&pageWalk{t: t, admin: p.admin}).must("cluster", "split", "1", "--wait")
	check("after a split")
}
