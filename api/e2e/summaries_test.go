package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

const (
	summaryBase = "/summary-care-record/FHIR/R4"
	summaryID   = "4B2D451C-62F7-46B4-84E6-1CEB95BD447E"
	summaryFind = "/DocumentReference?patient=https://fhir.nhs.uk/Id/nhs-number|9000000009"
)

// summaryOf returns a valid summary.
func summaryOf(number, id string) string {
	return fmt.Sprintf(`{"resourceType":"Bundle","identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":%q},"type":"document",`+
		`"timestamp":"2020-12-14T13:23:10+00:00","entry":[{"resource":{"resourceType":"Composition","meta":{"lastUpdated":"2020"},`+
		`"identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":%[1]q},"status":"final","type":{"coding":[{"system":"http://snomed.info/sct",`+
		`"code":"196981000000101","display":"General Practice Summary"}]},"category":[{"coding":[{"system":"http://snomed.info/sct","code":"163171000000105",`+
		`"display":"Care Professional Documentation"}]}],"subject":{"reference":"Patient/P1"},"date":"2020","author":[{"reference":"PractitionerRole/R1"}],`+
		`"section":[{"title":"Allergies"}]}},{"resource":{"resourceType":"Patient","id":"P1","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}]}}]}`, id, number)
}

// permissionOf returns a $setPermission body.
func permissionOf(number, code string) string {
	return `{"resourceType":"Parameters","parameter":[{"name":"setPermissions","part":[{"name":"nhsNumber","valueString":"` + number +
		`"},{"name":"permissionCode","valueCoding":{"system":"https://fhir.nhs.uk/CodeSystem/SCR-ACSPermission","code":"` + code + `"}}]}]}`
}

// summaryRig returns a rig with test patients and a signed-in user.
func summaryRig(t *testing.T) (*rig, func(method, path, body string, header ...string) (int, http.Header, string)) {
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	worker, _ := access.PersonaCaller("user:clinician")
	r.tokens[access.TokenID("clinician")] = worker
	base := r.serve(t).URL + summaryBase
	return r, func(method, path, body string, header ...string) (int, http.Header, string) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), method, base+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer clinician")
		request.Header.Set("Content-Type", "application/fhir+json")
		request.Header.Set("NHSD-Session-URID", "555254240100")
		for i := 0; i+1 < len(header); i += 2 {
			request.Header.Set(header[i], header[i+1])
		}
		resp, err := http.DefaultTransport.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, resp.Header, string(text)
	}
}

// A retried upload gets the original response. The same event in another request is a duplicate.
func TestSummaryUploadedOnce(t *testing.T) {
	t.Parallel()
	r, ask := summaryRig(t)
	before := r.cluster.Writes()
	for _, c := range []struct {
		request string
		status  int
	}{{"11111111-2222-4333-8444-555555555555", 201}, {"11111111-2222-4333-8444-555555555555", 201}, {"11111111-2222-4333-8444-555555555556", 400}} {
		status, _, body := ask("POST", "/Bundle", summaryOf("9000000009", summaryID), "X-Request-ID", c.request)
		if status != c.status || (status == 201) != (body == "") {
			t.Error(status, body)
		}
	}
	if made := r.cluster.Writes() - before; made != 1 {
		t.Error("mutations:", made)
	}
	status, header, body := ask("GET", summaryFind, "")
	if status != 200 || gjson.Get(body, "entry.0.resource.masterIdentifier.value").String() != summaryID || header.Get("X-Correlation-Id") == "" || header.Get("Etag") != "" {
		t.Error(status, header, body)
	}
}

// A patient's dissent also hides a summary stored under a superseded number.
func TestSummaryDissentAfterMerge(t *testing.T) {
	t.Parallel()
	const old, between, retained = "9990000042", "9990000026", "9990000034"
	r, ask := summaryRig(t)
	r.put(t, patientWithLocation(old, "U", "Quincey"), patientWithLocation(retained, "U", "Quincey"))
	if status, _, body := ask("POST", "/Bundle", summaryOf(old, summaryID)); status != 201 {
		t.Fatal(status, body)
	}
	merged := func(number, by string) {
		r.put(t, strings.TrimSuffix(patientWithLocation(number, "U", "Quincey"), "}")+`,"pds":{"supersededBy":"`+by+`"}}`)
	}
	merged(old, between)
	merged(between, retained)
	for _, c := range []struct {
		permission string
		status     int
	}{{"Ask", 200}, {"No", 403}, {"Yes", 200}} {
		if status, _, body := ask("POST", "/$setPermission", permissionOf(retained, c.permission)); status != 201 {
			t.Fatal(status, body)
		}
		for _, path := range []string{
			"/DocumentReference?patient=https://fhir.nhs.uk/Id/nhs-number|" + old,
			"/Bundle?composition.identifier=" + summaryID + "&composition.subject:Patient.identifier=https://fhir.nhs.uk/Id/nhs-number|" + old,
		} {
			if status, _, body := ask("GET", path, ""); status != c.status || strings.Contains(body, summaryID) != (status == 200) {
				t.Errorf("%s %s: %d %s", c.permission, path, status, body)
			}
		}
	}
}

// The newest summary under any of a patient's numbers is returned. The step a1 uploads summary 1 under a, a1@2019 loads
// it with that year, a1! uploads it years after it was written, and other steps are merges.
func TestSummaryUnderEveryNumber(t *testing.T) {
	t.Parallel()
	ids := []string{"", summaryID, "5EDA7E46-A386-44A7-A70C-589145D28C06", "00000000-0000-4000-8000-000000000003"}
	for _, c := range []struct {
		what, steps, asked string
		shown              int
	}{
		{"nobody was merged", "b1", "a", 0},
		{"under the old number", "a1 a>b", "ab", 1},
		{"under the first of a chain", "a1 a>b b>c", "abc", 1},
		{"in the middle of a chain", "b1 a>b b>c", "abc", 1},
		{"a newer one under the retained number", "a1 b2 a>b", "ab", 2},
		{"a newer one under the old number", "b1 a2 a>b", "ab", 2},
		{"one that came behind the merge", "a1 a>b b2", "ab", 2},
		{"under two old numbers", "a1 b2 a>c b>c", "abc", 2},
		{"loads come in any order", "b2@2021 a1@2019 a>b", "ab", 2},
		{"a load says that it is of the future", "a1@2099 a>b b2", "ab", 2},
		{"a late one under the old number", "b1 a>b a2!", "ab", 1},
		{"a merge that was taken back", "a1 a>b a>", "b", 0},
	} {
		t.Run(c.what, func(t *testing.T) {
			r, ask := summaryRig(t)
			client := vertebrav1.NewLocatorClient(r.dial(t))
			for _, letter := range "abc" {
				r.loadOne(t, numberByLetter[string(letter)], "")
			}
			for step := range strings.FieldsSeq(c.steps) {
				r.cluster.Time = r.cluster.Time.Add(time.Minute)
				number, rest := numberByLetter[step[:1]], step[2:]
				if step[1] == '>' {
					r.loadOne(t, number, numberByLetter[rest])
					continue
				}
				body := summaryOf(number, ids[step[1]-'0'])
				if rest == "" {
					body = strings.Replace(body, "2020-12-14T13:23:10+00:00", r.cluster.Time.Format(time.RFC3339), 1)
				}
				if year, loaded := strings.CutPrefix(rest, "@"); loaded {
					put := &vertebrav1.PutPerson{Json: []byte(strings.Replace(body, "2020-12-14T", year+"-12-14T", 1))}
					if _, err := client.Write(t.Context(), &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PutPerson{PutPerson: put}}); err != nil {
						t.Fatal(err)
					}
				} else if status, _, text := ask("POST", "/Bundle", body); status != 201 {
					t.Fatal(status, text)
				}
			}
			for _, letter := range c.asked {
				number := numberByLetter[string(letter)]
				_, _, found := ask("GET", "/DocumentReference?patient=https://fhir.nhs.uk/Id/nhs-number|"+number, "")
				if id := gjson.Get(found, "entry.0.resource.masterIdentifier.value").String(); id != ids[c.shown] {
					t.Errorf("%c: found %s", letter, found)
				}
				held, err := client.Get(t.Context(), &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: number, Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_SUMMARY}}})
				if err != nil || gjson.GetBytes(held.GetHeld().GetRecords()[0].GetJson(), "identifier.value").String() != ids[c.shown] {
					t.Errorf("%c: held %v, %v", letter, held, err)
				}
				if last := numberByLetter[c.asked[len(c.asked)-1:]]; held.GetHeld().GetNhsNumber() != last {
					t.Errorf("%c: held under %s", letter, held.GetHeld().GetNhsNumber())
				}
				for i, id := range ids[1:] { // as in the search result's URL, which has the requested number
					_, _, got := ask("GET", "/Bundle?composition.identifier="+id+"&composition.subject:Patient.identifier=https://fhir.nhs.uk/Id/nhs-number|"+number, "")
					if i+1 != c.shown {
						if gjson.Get(got, "total").Int() != 0 {
							t.Errorf("%c: the summary %d is shown: %s", letter, i+1, got)
						}
						continue
					}
					if address := gjson.Get(found, "entry.0.resource.content.0.attachment.url").String(); !strings.HasSuffix(address, id+"&composition.subject:Patient.identifier=https://fhir.nhs.uk/Id/nhs-number|"+number) {
						t.Errorf("%c: its address is %s", letter, address)
					}
					if who := gjson.Get(got, "entry.1.resource.identifier.#.value").String(); who != `["`+number+`"]` {
						t.Errorf("%c: got a summary of %s: %s", letter, who, got)
					}
				}
			}
		})
	}
}

// Dissent under a superseded number hides the summary from the locator under every number.
func TestLocatorHoldsNoRefusedSummary(t *testing.T) {
	t.Parallel()
	const old, retained = "9990000042", "9000000009"
	r, ask := summaryRig(t)
	r.loadOne(t, old, "")
	if status, _, body := ask("POST", "/Bundle", summaryOf(retained, summaryID)); status != 201 {
		t.Fatal(status, body)
	}
	if status, _, body := ask("POST", "/$setPermission", permissionOf(old, "No")); status != 201 {
		t.Fatal(status, body)
	}
	client := vertebrav1.NewLocatorClient(r.dial(t))
	shown := func(number string, kinds ...vertebrav1.Kind) bool {
		held, err := client.Get(t.Context(), &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: number, Kinds: kinds}})
		if err != nil {
			t.Fatal(err)
		}
		records := held.GetHeld().GetRecords()
		return strings.Contains(string(records[len(records)-1].GetJson()), summaryID)
	}
	if !shown(retained) {
		t.Error("two people, and the refusal of one binds the other")
	}
	r.loadOne(t, old, retained)
	for _, number := range []string{old, retained} {
		if shown(number) || shown(number, vertebrav1.Kind_KIND_SUMMARY) {
			t.Errorf("%s: the summary is shown", number)
		}
	}
}

// An unknown outcome is reported with the service's error code and a retry time.
func TestSummaryOutcomeUnknown(t *testing.T) {
	t.Parallel()
	r, ask := summaryRig(t)
	for _, c := range []struct {
		err    error
		status int
		text   string
	}{
		{base.ErrOutcomeUnknown, 504, "Request processing timed out. Spine POST + polling GET has timed out"},
		{context.DeadlineExceeded, 504, "Request processing timed out. Spine POST + polling GET has timed out"},
		{base.ErrUnavailable, 503, "The service is temporarily unavailable. Retry the request with the same X-Request-ID"},
	} {
		r.cluster.Before = func(context.Context, string) error { return c.err }
		status, header, body := ask("POST", "/Bundle", summaryOf("9000000009", summaryID))
		if status != c.status || gjson.Get(body, "issue.0.code").String() != "transient" || gjson.Get(body, "issue.0.details.text").String() != c.text || header.Get("Retry-After") == "" {
			t.Error(status, header, body)
		}
	}
	r.cluster.Before = func(context.Context, string) error { panic("a defect") }
	if status, _, body := ask("GET", summaryFind, ""); status != 500 {
		t.Error(status, body)
	}
}

// Unlike demographics, the summaries service always requires a valid token.
func TestSummaryCallers(t *testing.T) {
	t.Parallel()
	_, ask := summaryRig(t)
	for authorization, want := range map[string]int{"": 401, "Bearer abc1": 401, "Bearer clinician": 200, "Bearer application-restricted": 200, "Bearer patient-access": 401} {
		if status, _, body := ask("GET", summaryFind, "", "Authorization", authorization); status != want {
			t.Errorf("%q: %d %s", authorization, status, body)
		}
	}
	for _, c := range []struct {
		method, path, token, allow string
		status                     int
	}{
		{"PUT", "/Bundle", "clinician", "GET, POST", 405}, {"PUT", "/Bundle", "application-restricted", "", 403},
		{"GET", "/AuditEvent", "application-restricted", "", 401}, {"GET", "/Other", "clinician", "", 404}, {"GET", "", "clinician", "", 404},
	} {
		status, header, body := ask(c.method, c.path, "", "Authorization", "Bearer "+c.token)
		if status != c.status || header.Get("Allow") != c.allow || header.Get("X-Correlation-Id") == "" || !strings.Contains(body, "OperationOutcome") {
			t.Errorf("%s %s: %d %v %s", c.method, c.path, status, header, body)
		}
	}
}

// An alert is stored with the system that raised it.
func TestSummaryAlert(t *testing.T) {
	t.Parallel()
	r, ask := summaryRig(t)
	agent := func(system, more string) string {
		return `{"who":{"identifier":{"system":"https://fhir.nhs.uk/Id/` + system + `","value":"9000000009"}}` + more + `,"requestor":false}`
	}
	body := `{"resourceType":"AuditEvent","id":"1","extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-SCR-NotificationMessage","valueString":"x"}],` +
		`"type":{"system":"https://fhir.nhs.uk/CodeSystem/SCR-AlertType","code":"1"},"subtype":[{"system":"https://fhir.nhs.uk/CodeSystem/SCR-AlertReason","code":"1","display":"x"}],` +
		`"recorded":"2020-12-14T13:23:10Z","entity":[{"what":{"identifier":{"value":"1"}}}],"agent":[` + agent("nhs-number", "") + `,` + agent("ods-organization-code", "") + `,` +
		agent("sds-user-id", `,"role":[{"text":"GP"}]`) + `]}`
	if status, _, text := ask("POST", "/AuditEvent", body, "NHSD-ASID", "200000000115"); status != 201 || text != "" {
		t.Fatal(status, text)
	}
	view, err := r.cluster.View(t.Context(), "9000000009", base.Freshness{})
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	kept := 0
	for rec, err := range view.Scan("9000000009", record.SummaryAlerts) {
		kept++
		if err != nil || gjson.GetBytes(rec.Body, "source.observer.identifier.value").String() != "200000000115" {
			t.Error(string(rec.Body), err)
		}
	}
	if kept != 1 {
		t.Error("alerts kept:", kept)
	}
}

// The locator loads a summary over its stream, and returns it with the patient's other records.
func TestLocatorHoldsSummaries(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	client := vertebrav1.NewLocatorClient(r.dial(t))
	stream, err := client.Stream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	line := &vertebrav1.Operation{Operation: &vertebrav1.Operation_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(summaryOf("9000000009", summaryID))}}}
	bad := &vertebrav1.Operation{Operation: &vertebrav1.Operation_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(summaryOf("9000000000", summaryID))}}}
	if err := stream.Send(&vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{line, line, bad}}); err != nil {
		t.Fatal(err)
	}
	resp, err := stream.Recv()
	if err != nil || resp.GetResults()[0].GetHeld().GetNhsNumber() != "9000000009" || resp.GetResults()[1].GetError() != nil || resp.GetResults()[2].GetError().GetHttpStatus() != 400 {
		t.Fatal(resp, err)
	}
	for _, kinds := range [][]vertebrav1.Kind{nil, {vertebrav1.Kind_KIND_SUMMARY}} {
		held, err := client.Get(t.Context(), &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: "9000000009", Kinds: kinds}})
		if err != nil {
			t.Fatal(err)
		}
		records := held.GetHeld().GetRecords()
		last := records[len(records)-1]
		if last.GetKind() != vertebrav1.Kind_KIND_SUMMARY || gjson.GetBytes(last.GetJson(), "identifier.value").String() != summaryID {
			t.Error(kinds, last)
		}
	}
	if _, err := client.Get(t.Context(), &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: "9000000041", Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_SUMMARY}}}); err == nil {
		t.Error("a number that was withdrawn is held nothing under")
	}
}
