package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

const prescriptionBase = "/electronic-prescriptions/FHIR/R4"

// prescriptionRig returns a rig that accepts persona names as tokens.
func prescriptionRig(t *testing.T) (*rig, func(persona, method, path, body string, header ...string) (int, http.Header, string)) {
	r := newRig(t, edge.Limits{})
	for _, persona := range []string{"user:prescriber", "user:dispenser", "app:dispensing", "user:clinician"} {
		caller, _ := access.PersonaCaller(persona)
		r.tokens[access.TokenID(persona)] = caller
	}
	base := r.serve(t).URL
	return r, func(persona, method, path, body string, header ...string) (int, http.Header, string) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), method, base+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+persona)
		request.Header.Set("Content-Type", "application/fhir+json")
		request.Header.Set("X-Request-ID", uuid.NewString())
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

// prescriptionMessage returns a message from the transcript fixtures.
func prescriptionMessage(t testing.TB, name string) string {
	t.Helper()
	body, err := os.ReadFile("../../lab/system/testdata/cases/eps/" + name)
	if err != nil {
		t.Fatal(err)
	}
	id := uuid.NewString()
	return strings.NewReplacer("{now}", "2026-11-20T11:00:00Z", "{today+330d}", "2027-09-01", "{today}", "2026-11-20", "{uuid}", id, "{release}", id).Replace(string(body))
}

// No body causes a server error, and every response has the service's content type.
func TestMalformedPrescriptionBodies(t *testing.T) {
	t.Parallel()
	_, ask := prescriptionRig(t)
	deep := strings.Repeat(`{"a":`, 100) + "1" + strings.Repeat("}", 100)
	bodies := []string{"", "{", "null", "[]", `"x"`, "1e999", "{}", deep, `{"resourceType":1}`, `{"resourceType":"Bundle"}`, `{"resourceType":"Bundle","type":"transaction","entry":[1,null,{"resource":[]}]}`,
		`{"resourceType":"Task","status":["rejected"]}`, `{"resourceType":"Claim","insurance":{}}`, `{"resourceType":"Parameters","parameter":[null,{"name":"owner"}]}`}
	for _, path := range []string{"/$process-message", "/$prepare", "/$verify-signature", "/$validate", "/Task/$release", "/Task", "/Claim", ""} {
		for _, persona := range []string{"user:prescriber", "user:dispenser", "app:dispensing", "nobody"} {
			for _, body := range bodies {
				status, header, resp := ask(persona, http.MethodPost, prescriptionBase+path, body)
				kind := gjson.Get(resp, "resourceType").String()
				if status < 400 || status > 499 || kind != "OperationOutcome" && gjson.Get(resp, "type").String() != "transaction-response" || header.Get("Content-Type") != "application/fhir+json; fhirVersion=4.0" {
					t.Errorf("%s %s %.60s: %d %s %.300s", persona, path, body, status, header.Get("Content-Type"), resp)
				}
			}
		}
	}
}

// The clinical tracker takes the prescription ID from the path, and ignores one in the query.
func TestTrackerUsesPathID(t *testing.T) {
	t.Parallel()
	_, ask := prescriptionRig(t)
	if status, _, resp := ask("user:prescriber", http.MethodPost, prescriptionBase+"/$process-message", prescriptionMessage(t, "order.json")); status != http.StatusOK {
		t.Fatal(status, resp)
	}
	for path, want := range map[string]int{
		"24F5DA-A83008-7EFE6Z?id=E725A8-A83008-E4287S": http.StatusNotFound, "E725A8-A83008-E4287S?id=24F5DA-A83008-7EFE6Z": http.StatusOK,
	} {
		status, _, resp := ask("user:dispenser", http.MethodGet, "/clinical-prescription-tracker/RequestGroup/"+path, "",
			"nhsd-organization-uuid", "A83008", "nhsd-session-urid", "555086689106", "nhsd-identity-uuid", "1", "nhsd-session-jobrole", "R8000")
		if status != want {
			t.Errorf("%s: %d %s", path, status, resp)
		}
	}
}

// The clinical tracker redacts a restricted patient's order like the demographic record, whichever number the order
// names.
func TestTrackerRedactsAddress(t *testing.T) {
	t.Parallel()
	const ordered, retained = "9995000008", "9990000042"
	for code, reported := range map[string][2]string{
		"U": {"name,gender,birthDate,address", "name"}, "R": {"name,gender,birthDate", "name"}, "V": {"", ""},
	} {
		for _, merged := range []bool{false, true} {
			r, ask := prescriptionRig(t)
			if status, _, resp := ask("user:prescriber", http.MethodPost, prescriptionBase+"/$process-message", prescriptionMessage(t, "order.json")); status != http.StatusOK {
				t.Fatal(status, resp)
			}
			if merged {
				r.put(t, patientWithLocation(retained, code, "Doughty"), string(mergedPerson(ordered, retained)))
			} else {
				r.put(t, patientWithLocation(ordered, code, "Doughty"))
			}
			for i, path := range []string{"/E725A8-A83008-E4287S", "?nhsNumber=" + ordered} {
				_, _, resp := ask("user:dispenser", http.MethodGet, "/clinical-prescription-tracker/RequestGroup"+path, "",
					"nhsd-organization-uuid", "A83008", "nhsd-session-urid", "555086689106", "nhsd-identity-uuid", "1", "nhsd-session-jobrole", "R8000")
				var members []string
				gjson.Get(resp, `entry.#(resource.resourceType=="Patient").resource`).ForEach(func(name, _ gjson.Result) bool {
					if !strings.Contains("resourceType id identifier", name.Str) {
						members = append(members, name.Str)
					}
					return true
				})
				if got := strings.Join(members, ","); got != reported[i] || !strings.Contains(resp, ordered) {
					t.Errorf("%s, merged %v, %s: told %s, want %s", code, merged, path, got, reported[i])
				}
			}
		}
	}
}

// The claim of an order's ID stores no outcome, so the cluster cannot repeat it after the loss of a leader.
func TestOrderRepeatsTheClaimOfItsID(t *testing.T) {
	t.Parallel()
	for losses, want := range map[int]int{1: http.StatusOK, 100: http.StatusServiceUnavailable} {
		r, ask := prescriptionRig(t)
		lost := 0
		lose := func() error {
			if lost == losses {
				return nil
			}
			lost++
			return base.ErrOutcomeUnknown
		}
		r.cluster.Applied = func(record.Mutation) error { return lose() }
		r.cluster.Before = func(context.Context, string) error {
			if lost == 0 {
				return nil
			}
			return lose()
		}
		order := prescriptionMessage(t, "order.json")
		status, _, resp := ask("user:prescriber", http.MethodPost, prescriptionBase+"/$process-message", order)
		if status != want || lost == 0 {
			t.Errorf("after %d unknown outcomes: status %d, want %d: %s", lost, status, want, resp)
		}
	}
}

// If the response to an order or a release is lost, a retry returns it without repeating the change.
func TestRetryRecoversLostResponse(t *testing.T) {
	t.Parallel()
	for cut := 1; ; cut++ {
		r, ask := prescriptionRig(t)
		calls := 0
		r.cluster.Applied = func(record.Mutation) error {
			if calls++; calls == cut {
				return base.ErrOutcomeUnknown
			}
			return nil
		}
		repeat := func(path, persona, body string) string {
			id := uuid.NewString()
			for range 3 {
				status, _, resp := ask(persona, http.MethodPost, prescriptionBase+path, body, "X-Request-ID", id)
				if status == http.StatusOK {
					return resp
				}
				if status != http.StatusServiceUnavailable || gjson.Get(resp, "issue.0.code").String() != "transient" {
					t.Fatalf("cut at %d: %s: %d %s", cut, path, status, resp)
				}
				r.cluster.Time = r.cluster.Time.Add(alias.Hold) // let the previous attempt's hold expire
			}
			t.Fatalf("cut at %d: %s is never answered", cut, path)
			return ""
		}
		repeat("/$process-message", "user:prescriber", prescriptionMessage(t, "order.json"))
		released := repeat("/Task/$release", "app:dispensing", prescriptionMessage(t, "release-nominated.json"))
		if n := gjson.Get(released, `parameter.#(name=="passedPrescriptions").resource.total`).Int(); n != 1 {
			t.Errorf("cut at %d: %d released: %s", cut, n, released)
		}
		status, _, resp := ask("app:dispensing", http.MethodPost, prescriptionBase+"/Task/$release", prescriptionMessage(t, "release-nominated.json"))
		if status != http.StatusOK || gjson.Get(resp, "issue.0.details.coding.0.code").String() != "NO_MORE_PRESCRIPTIONS" {
			t.Errorf("cut at %d: %d %s", cut, status, resp)
		}
		if calls < cut {
			return
		}
	}
}

// A status update with the same X-Request-ID and body gets the original response. With another ID it is a duplicate.
func TestAStatusUpdateIsRetried(t *testing.T) {
	t.Parallel()
	once := prescriptionMessage(t, "update.json")
	entry := gjson.Get(once, "entry.0").Raw
	another := strings.ReplaceAll(entry, gjson.Get(entry, "resource.id").String(), uuid.NewString())
	for _, body := range []string{once, strings.Replace(once, entry, entry+","+another, 1)} {
		_, ask := prescriptionRig(t)
		post := func(id string) (int, string) {
			got, _, resp := ask("app:dispensing", http.MethodPost, prescriptionBase+"/", body, "X-Request-ID", id)
			return got, resp
		}
		id := uuid.NewString()
		first, resp := post(id)
		if again, repeated := post(id); first != 201 || again != first || repeated != resp {
			t.Errorf("%d %s; again %d %s", first, resp, again, repeated)
		}
		if other, resp := post(uuid.NewString()); other != 409 || gjson.Get(resp, "entry.0.response.status").String() != "409 Conflict" {
			t.Errorf("in another request: %d %s", other, resp)
		}
	}
}

// A message that repeats a task stores nothing, so the task can be sent alone afterwards.
func TestStatusUpdateIsAtomic(t *testing.T) {
	t.Parallel()
	once := prescriptionMessage(t, "update.json")
	entry := gjson.Get(once, "entry.0").Raw
	_, ask := prescriptionRig(t)
	for _, c := range []struct {
		body   string
		status int
		first  string
	}{{strings.Replace(once, entry, entry+","+entry, 1), 409, "200 OK"}, {once, 201, "201 Created"}} {
		status, _, resp := ask("app:dispensing", http.MethodPost, prescriptionBase+"/", c.body, "X-Request-ID", uuid.NewString())
		if got := gjson.Get(resp, "entry.0.response.status").String(); status != c.status || got != c.first {
			t.Errorf("%d, the first of its entries is %q, want %d and %q", status, got, c.status, c.first)
		}
	}
}

// Trackers and deaths cover a patient's prescriptions from before and after a merge.
func TestPrescriptionsAfterAMerge(t *testing.T) {
	t.Parallel()
	r, ask := prescriptionRig(t)
	const old, retained, before, after = "9995000008", "9000000009", "E725A8-A83008-E4287S", "24F5DA-A83008-7EFE6Z"
	locator := vertebrav1.NewLocatorClient(r.dial(t))
	load := func(number, more, pds string) {
		t.Helper()
		person := strings.Replace(string(put(number, "Smith").GetPutPerson().GetJson()), "{", "{"+more, 1)
		write := &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: fmt.Appendf(nil, `{"resource":%s,"pds":{%s}}`, person, pds)}}
		if _, err := locator.Write(t.Context(), &vertebrav1.WriteRequest{Write: write}); err != nil {
			t.Fatal(err)
		}
	}
	order := func(id string) {
		t.Helper()
		body := strings.ReplaceAll(prescriptionMessage(t, "order.json"), before, id)
		if status, _, resp := ask("user:prescriber", http.MethodPost, prescriptionBase+"/$process-message", body); status != http.StatusOK {
			t.Fatal(status, resp)
		}
	}
	load(retained, "", "")
	order(before)
	load(old, "", `"supersededBy":"`+retained+`"`)
	order(after)
	for query, want := range map[string]int64{
		"patient:identifier=" + old: 2, "patient:identifier=" + retained: 2,
		"identifier=" + before + "&patient:identifier=" + retained: 1, "identifier=" + after + "&patient:identifier=" + old: 1,
		"identifier=" + after + "&patient:identifier=9000000017": 0,
	} {
		_, _, resp := ask("user:dispenser", http.MethodGet, prescriptionBase+"/Task?"+query, "")
		if got := gjson.Get(resp, "total"); !got.Exists() || got.Int() != want {
			t.Errorf("%s: %.300s, want %d", query, resp, want)
		}
	}
	load(retained, `"deceasedDateTime":"2026-11-19",`, `"announce":true`)
	for _, id := range []string{before, after} {
		body := strings.Replace(prescriptionMessage(t, "release.json"), before, id, 1)
		_, _, resp := ask("user:dispenser", http.MethodPost, prescriptionBase+"/Task/$release", body)
		if got := gjson.Get(resp, "issue.0.details.coding.0.code").String(); got != "PRESCRIPTION_CANCELLED" {
			t.Errorf("%s is given out for somebody who has died: %.300s", id, resp)
		}
	}
}

// A loaded death stops prescriptions even if the load sends no notifications.
func TestADeathThatIsLoadedStopsPrescriptions(t *testing.T) {
	t.Parallel()
	r, ask := prescriptionRig(t)
	if status, _, resp := ask("user:prescriber", http.MethodPost, prescriptionBase+"/$process-message", prescriptionMessage(t, "order.json")); status != http.StatusOK {
		t.Fatal(status, resp)
	}
	dead := strings.Replace(string(put("9995000008", "Smith").GetPutPerson().GetJson()), "{", `{"deceasedDateTime":"2026-11-19",`, 1)
	write := &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(dead)}}
	if _, err := vertebrav1.NewLocatorClient(r.dial(t)).Write(t.Context(), &vertebrav1.WriteRequest{Write: write}); err != nil {
		t.Fatal(err)
	}
	_, _, resp := ask("user:dispenser", http.MethodPost, prescriptionBase+"/Task/$release", prescriptionMessage(t, "release.json"))
	if got := gjson.Get(resp, "issue.0.details.coding.0.code").String(); got != "PRESCRIPTION_CANCELLED" {
		t.Errorf("what was prescribed is given out: %.300s", resp)
	}
}

// Text in an address must not be mistaken for a death and stop the patient's prescriptions.
func TestAnAddressIsNoDeath(t *testing.T) {
	t.Parallel()
	r, ask := prescriptionRig(t)
	if status, _, resp := ask("user:prescriber", http.MethodPost, prescriptionBase+"/$process-message", prescriptionMessage(t, "order.json")); status != http.StatusOK {
		t.Fatal(status, resp)
	}
	person := strings.Replace(string(put("9995000008", "Smith").GetPutPerson().GetJson()), "{", `{"address":[{"use":"home","line":["deceasedDateTime"]}],`, 1)
	write := &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(person)}}
	if _, err := vertebrav1.NewLocatorClient(r.dial(t)).Write(t.Context(), &vertebrav1.WriteRequest{Write: write}); err != nil {
		t.Fatal(err)
	}
	if status, _, resp := ask("user:dispenser", http.MethodPost, prescriptionBase+"/Task/$release", prescriptionMessage(t, "release.json")); status != http.StatusOK {
		t.Errorf("what was prescribed is not given out: %.300s", resp)
	}
}

// A mismatch between the token's user and the message's author is logged for every message type.
func TestAuthorMismatchIsLogged(t *testing.T) {
	t.Parallel()
	r, ask := prescriptionRig(t)
	for _, m := range []struct{ name, path, operation string }{
		{"release.json", "/Task/$release", "ReleasePrescriptions"}, {"return.json", "/Task", "SendTask"}, {"withdraw.json", "/Task", "SendTask"},
		{"claim.json", "/Claim", "SendClaim"}, {"dispense.json", "/$process-message", "ProcessMessage"},
	} {
		before := len(r.log.String())
		body := strings.ReplaceAll(prescriptionMessage(t, m.name), "{notification}", uuid.NewString())
		_, _, resp := ask("user:dispenser", http.MethodPost, prescriptionBase+m.path, body)
		if logged := r.log.String()[before:]; !strings.Contains(logged, "operation="+m.operation+" user=true") {
			t.Errorf("%s: %q, answered %.300s", m.name, logged, resp)
		}
	}
}

// A resent order gets the original response, even if the client rebuilt it. An order with the same message ID but
// another dose is rejected.
func TestACorrectedOrderIsNoRetry(t *testing.T) {
	t.Parallel()
	_, ask := prescriptionRig(t)
	body := prescriptionMessage(t, "order.json")
	dose := gjson.Get(body, `entry.#(resource.resourceType=="MedicationRequest").resource.dosageInstruction.0.text`).Raw
	for _, c := range []struct {
		old, new string
		want     int
	}{{"", "", 200}, {`"type": "message"`, `"type": "message", "timestamp": "2026-11-20T12:00:00Z"`, 200}, {dose, `"Ten times as much"`, 400}} {
		status, _, resp := ask("user:prescriber", http.MethodPost, prescriptionBase+"/$process-message", strings.Replace(body, c.old, c.new, 1))
		duplicate := gjson.Get(resp, "issue.0.details.coding.0.code").String() == "DUPLICATE_PRESCRIPTION_ID"
		if status != c.want || duplicate != (c.want == 400) {
			t.Errorf("%s: %d %.300s", c.new, status, resp)
		}
	}
}

// A resent notification or claim gets the original response, even if the client rebuilt it. One with different content
// is rejected, not silently dropped.
func TestACorrectedNotificationIsNoRetry(t *testing.T) {
	t.Parallel()
	_, ask := prescriptionRig(t)
	post := func(persona, path, body, member string, value any) (int, string) {
		t.Helper()
		if member != "" {
			var err error
			if body, err = sjson.Set(body, member, value); err != nil {
				t.Fatal(err)
			}
		}
		status, _, resp := ask(persona, http.MethodPost, prescriptionBase+path, body)
		return status, resp
	}
	post("user:prescriber", "/$process-message", prescriptionMessage(t, "order.json"), "", nil)
	_, released := post("user:dispenser", "/Task/$release", prescriptionMessage(t, "release.json"), "", nil)
	const status = "resource.extension.0.valueCoding.code"
	notice, err := sjson.Set(prescriptionMessage(t, "dispense.json"), "entry.0.resource.response.identifier", gjson.Get(released, "id").String())
	for _, at := range []string{"entry.1." + status, "entry.2." + status} {
		if err == nil {
			notice, err = sjson.Set(notice, at, "0006")
		}
	}
	if err == nil {
		notice, err = sjson.Set(notice, "entry.2.resource.type.coding.0.code", "0001")
	}
	if err != nil {
		t.Fatal(err)
	}
	claim := prescriptionMessage(t, "claim.json")
	for _, c := range []struct {
		path, body, member string
		value              any
		want               int
	}{
		{"/$process-message", notice, "", nil, 200},
		{"/$process-message", notice, "timestamp", "2026-11-20T12:00:00Z", 200},
		{"/$process-message", notice, "entry.1.resource.identifier.0.value", uuid.NewString(), 200},
		{"/$process-message", notice, "entry.1.resource.quantity.value", 5, 400},
		{"/$process-message", notice, "entry.2.resource.type.coding.0.code", "0002", 400},
		{"/Claim", claim, "", nil, 200},
		{"/Claim", claim, "created", "2026-11-20T12:00:00Z", 200},
		{"/Claim", claim, "item.0.detail.0.quantity.value", 5, 400},
	} {
		if got, resp := post("user:dispenser", c.path, c.body, c.member, c.value); got != c.want {
			t.Errorf("%s %s: %d %.300s", c.path, c.member, got, resp)
		}
	}
}

// A pharmacy that always uses the same Parameters.id receives new prescriptions, and earlier ones only on a retry.
func TestOneParametersIDForEachRelease(t *testing.T) {
	t.Parallel()
	_, ask := prescriptionRig(t)
	const first, second = "E725A8-A83008-E4287S", "FB6EC1-A83008-DC0346"
	body, request := prescriptionMessage(t, "release-nominated.json"), uuid.NewString()
	for _, c := range []struct{ ordered, request, want string }{{first, request, first}, {second, uuid.NewString(), second}, {"", request, first}} {
		if c.ordered != "" {
			order := strings.ReplaceAll(prescriptionMessage(t, "order.json"), first, c.ordered)
			if status, _, resp := ask("user:prescriber", http.MethodPost, prescriptionBase+"/$process-message", order); status != http.StatusOK {
				t.Fatal(status, resp)
			}
		}
		_, _, resp := ask("app:dispensing", http.MethodPost, prescriptionBase+"/Task/$release", body, "X-Request-ID", c.request)
		given := gjson.Get(resp, `parameter.#(name=="passedPrescriptions").resource.entry.#.resource.entry.1.resource.groupIdentifier.value`)
		if given.Raw != `["`+c.want+`"]` {
			t.Errorf("given %s, want %s: %.300s", given.Raw, c.want, resp)
		}
	}
}

// A pharmacy that derives Parameters.id from the prescription ID can release the prescription again after returning it,
// and recovers a lost response under any X-Request-ID.
func TestOneParametersIDForEachPrescription(t *testing.T) {
	t.Parallel()
	_, ask := prescriptionRig(t)
	ask("user:prescriber", http.MethodPost, prescriptionBase+"/$process-message", prescriptionMessage(t, "order.json"))
	body := prescriptionMessage(t, "release.json")
	release := func(request string) string {
		_, _, resp := ask("user:dispenser", http.MethodPost, prescriptionBase+"/Task/$release", body, "X-Request-ID", request)
		if gjson.Get(resp, `parameter.#(name=="passedPrescriptions").resource.total`).Int() != 1 {
			t.Fatalf("not released: %.300s", resp)
		}
		return gjson.Get(resp, "id").String()
	}
	before := map[string]string{} // responses by request ID
	for range 3 {
		request := uuid.NewString()
		given := release(request)
		if again := release(uuid.NewString()); again != given {
			t.Error("who asks again under another X-Request-ID has another answer")
		}
		back, err := sjson.Set(prescriptionMessage(t, "return.json"), "focus.identifier.value", given)
		if err != nil {
			t.Fatal(err)
		}
		if status, _, resp := ask("user:dispenser", http.MethodPost, prescriptionBase+"/Task", back); status != http.StatusOK {
			t.Fatal(status, resp)
		}
		for earlier, resp := range before {
			if resp == given || release(earlier) != resp {
				t.Error("a request that comes again has another answer, or a new release that of the one that is over")
			}
		}
		before[request] = given
	}
}
