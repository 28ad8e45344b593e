package pointers_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/services/pointers"
)

// Test patients and pointer types. The NHS numbers are in the test range.
const (
	ada   = "9990000018"
	grace = "9990000026"

	crisisPlan = "http://snomed.info/sct|736253002"
	emergency  = "http://snomed.info/sct|887701000000100"
	news       = "http://snomed.info/sct|1363501000000100"
)

// headers returns the gateway's headers for an organisation.
func headers(organisation string, flags ...string) map[string]string {
	ods, extension, split := strings.Cut(organisation, ".")
	ext := "null"
	if split {
		ext = strconv.Quote(extension)
	}
	list := ""
	if len(flags) > 0 {
		list = `"` + strings.Join(flags, `","`) + `"`
	}
	return map[string]string{
		"X-Request-Id": "feature-test-request-id", "NHSD-Correlation-Id": "c",
		"NHSD-Connection-Metadata": fmt.Sprintf(`{"nrl.ods-code":%q,"nrl.ods-code-extension":%s,"nrl.app-id":"app","nrl.permissions":[%s],"nrl.pointer-types":["x|y"]}`, ods, ext, list),
		"NHSD-Client-RP-Details":   `{"developer.app.name":"name","developer.app.id":"app"}`,
	}
}

func producing(organisation, method, path, body string) request {
	return request{audience: pointers.Producer, method: method, path: path, body: body, header: headers(organisation, "allow-all-pointer-types")}
}

func consuming(organisation, method, path, body string) request {
	r := producing(organisation, method, path, body)
	r.audience = pointers.Consumer
	return r
}

// with returns the request with other flags.
func (r request) with(organisation string, flags ...string) request {
	r.header = headers(organisation, flags...)
	return r
}

// pointer returns a valid pointer. changes are pairs of a dotted path and its JSON value, or "" to delete the field.
func pointer(t failing, organisation, id, person string, changes ...string) string {
	t.Helper()
	v := parse(t, fmt.Sprintf(`{"resourceType":"DocumentReference","id":%q,"status":"current",
		"type":{"coding":[{"system":"http://snomed.info/sct","code":"736253002"}]},
		"category":[{"coding":[{"system":"http://snomed.info/sct","code":"734163000","display":"Care plan"}]}],
		"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}},
		"author":[{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"HAR1"}}],
		"custodian":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":%q}},
		"content":[{"attachment":{"contentType":"application/pdf","url":"https://example.org/my-doc.pdf"}}]}`, id, person, organisation))
	if id == "" {
		v.Delete("id")
	}
	for i := 0; i < len(changes); i += 2 {
		change(t, v, changes[i], changes[i+1])
	}
	return string(v.JSON())
}

func change(t failing, v *fhir.Value, path, to string) {
	t.Helper()
	parts := strings.Split(path, ".")
	for _, part := range parts[:len(parts)-1] {
		if n, err := strconv.Atoi(part); err == nil {
			v = v.At(n)
		} else {
			v = v.Get(part)
		}
	}
	last := parts[len(parts)-1]
	switch n, err := strconv.Atoi(last); {
	case err == nil && n == len(v.Items):
		v.Items = append(v.Items, parse(t, to))
	case err == nil:
		v.Items[n] = parse(t, to)
	case to == "":
		v.Delete(last)
	default:
		v.Set(last, parse(t, to))
	}
}

// expect is one issue: status, issue.code, code, diagnostics, expression.
type expect struct {
	status                   int
	kind, code, text, member string
}

func (a answer) refused(t *testing.T, wants ...expect) {
	t.Helper()
	if n := len(a.body.Get("issue").List()); n != len(wants) {
		t.Errorf("%d issues, want %d: %s", n, len(wants), a.text)
		return
	}
	for i, want := range wants {
		at := func(path string) string { return a.at(fmt.Sprintf("issue.%d.%s", i, path)) }
		member := ""
		if want.member != "" {
			member = `["` + want.member + `"]`
		}
		have := expect{a.status, at("code"), at("details.coding.0.code"), at("diagnostics"), at("expression")}
		if have.text != want.text && strings.HasSuffix(want.text, "*") && strings.HasPrefix(have.text, strings.TrimSuffix(want.text, "*")) {
			have.text = want.text
		}
		want.member = member
		if have != want {
			t.Errorf("issue %d:\n have %+v\n want %+v", i, have, want)
		}
		if severity := at("severity"); severity != "error" {
			t.Errorf("severity %q", severity)
		}
		if display := at("details.coding.0.display"); display == "" || want.status != 500 && display == "Unexpected internal server error" {
			t.Errorf("display %q of %s", display, want.code)
		}
	}
}

func (a answer) succeeded(t *testing.T, status int, code string) {
	t.Helper()
	if have := a.at("issue.0.details.coding.0.code"); a.status != status || have != code {
		t.Errorf("%d %s, want %d %s: %s", a.status, have, status, code, a.text)
	}
	if system := a.at("issue.0.details.coding.0.system"); system != "https://fhir.nhs.uk/ValueSet/NRL-ResponseCode" {
		t.Errorf("system %q", system)
	}
}

func TestHeaders(t *testing.T) {
	const contact = "Unable to parse metadata about the requesting application. Contact the onboarding team."
	unreadable := expect{401, "invalid", "MISSING_OR_INVALID_HEADER", contact, ""}
	nothing := expect{403, "forbidden", "ACCESS DENIED", "Your organisation 'RX898' does not have permission to access this resource. Contact the onboarding team.", ""}
	for _, c := range []struct {
		name, header, value string
		want                expect
	}{
		{"no request id", "X-Request-Id", "", expect{400, "invalid", "MISSING_OR_INVALID_HEADER", "The X-Request-Id header is missing or invalid", ""}},
		{"no correlation id", "NHSD-Correlation-Id", "", expect{400, "invalid", "MISSING_OR_INVALID_HEADER", "The NHSD-Correlation-Id header is missing or invalid", ""}},
		{"no metadata", "NHSD-Connection-Metadata", "", unreadable},
		{"metadata that is no JSON", "NHSD-Connection-Metadata", "{", unreadable},
		{"metadata that is a list", "NHSD-Connection-Metadata", "[]", unreadable},
		{"no organisation", "NHSD-Connection-Metadata", `{"nrl.app-id":"a"}`, unreadable},
		{"no application", "NHSD-Connection-Metadata", `{"nrl.ods-code":"RX898"}`, unreadable},
		{"an organisation that is two", "NHSD-Connection-Metadata", `{"nrl.ods-code":"RX898.1","nrl.app-id":"a"}`, unreadable},
		{"an organisation too long for an id", "NHSD-Connection-Metadata", `{"nrl.ods-code":"ABCDEFGHIJKLMNOPQRST","nrl.ods-code-extension":"ABCDEFG","nrl.app-id":"a"}`, unreadable},
		{"a number for an organisation", "NHSD-Connection-Metadata", `{"nrl.ods-code":1,"nrl.app-id":"a"}`, unreadable},
		{"a number for an extension", "NHSD-Connection-Metadata", `{"nrl.ods-code":"RX898","nrl.ods-code-extension":1,"nrl.app-id":"a"}`, unreadable},
		{"permissions that are no list", "NHSD-Connection-Metadata", `{"nrl.ods-code":"RX898","nrl.app-id":"a","nrl.permissions":"x"}`, unreadable},
		{"a permission that is no text", "NHSD-Connection-Metadata", `{"nrl.ods-code":"RX898","nrl.app-id":"a","nrl.permissions":[1]}`, unreadable},
		{"no client", "NHSD-Client-RP-Details", "", unreadable},
		{"half a client", "NHSD-Client-RP-Details", `{"developer.app.name":"n"}`, unreadable},
		{"types in the header do not count", "NHSD-Connection-Metadata", `{"nrl.ods-code":"RX898","nrl.app-id":"a","nrl.pointer-types":["` + crisisPlan + `"]}`, nothing},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, r := range []request{
				consuming("RX898", "GET", "/DocumentReference/X-1", ""), producing("RX898", "DELETE", "/DocumentReference/RX898-1", ""),
				consuming("RX898", "GET", "/DocumentReference", ""), producing("RX898", "POST", "/DocumentReference", ""),
			} {
				r.header[c.header] = c.value
				newService().call(t, r).refused(t, c.want)
			}
		})
	}
	t.Run("the first that is missing is named", func(t *testing.T) {
		r := consuming("RX898", "GET", "/DocumentReference", "")
		r.header = map[string]string{}
		newService().call(t, r).refused(t, expect{400, "invalid", "MISSING_OR_INVALID_HEADER", "The X-Request-Id header is missing or invalid", ""})
	})
}

func TestPermissions(t *testing.T) {
	s := newService()
	s.grant(t, "app", "RX898", crisisPlan)
	s.grant(t, "app", "RX898.001", emergency)
	s.grant(t, "app", "EMPTY")
	s.call(t, producing("Y05868", "PUT", "/DocumentReference", pointer(t, "Y05868", "Y05868-1", ada))).succeeded(t, 201, "RESOURCE_CREATED")
	read := func(organisation string, flags ...string) answer {
		return s.call(t, consuming("", "GET", "/DocumentReference/Y05868-1", "").with(organisation, flags...))
	}
	if a := read("RX898"); a.status != 200 {
		t.Errorf("permitted: %s", a.text)
	}
	notAllowed := expect{403, "forbidden", "ACCESS DENIED", "The requested DocumentReference is not of a type that this organisation is allowed to access", ""}
	read("RX898.001").refused(t, notAllowed)
	read("EMPTY").refused(t, expect{403, "forbidden", "ACCESS DENIED", "Your organisation 'EMPTY' does not have permission to access this resource. Contact the onboarding team.", ""})
	read("RX899").refused(t, expect{403, "forbidden", "ACCESS DENIED", "Your organisation 'RX899' does not have permission to access this resource. Contact the onboarding team.", ""})
	if a := read("EMPTY", "allow-all-pointer-types"); a.status != 200 {
		t.Errorf("every type: %s", a.text)
	}
	other := consuming("RX898", "GET", "/DocumentReference/Y05868-1", "").with("RX898")
	other.header["NHSD-Connection-Metadata"] = strings.Replace(other.header["NHSD-Connection-Metadata"], `"nrl.app-id":"app"`, `"nrl.app-id":"other"`, 1)
	s.call(t, other).refused(t, expect{403, "forbidden", "ACCESS DENIED", "Your organisation 'RX898' does not have permission to access this resource. Contact the onboarding team.", ""})
}

func TestIDs(t *testing.T) {
	for id, want := range map[string]bool{
		"A-1": true, "RX898.001-a_b-c": true, "ODS-" + strings.Repeat("x", 60): true, "a.b-0": true,
		"": false, "A": false, "-1": false, "A-": false, "A-_1": false, "A--1": false, "A B-1": false, "A-1 ": false, "A|1-1": false,
		"ODS-" + strings.Repeat("x", 61): false, "A-é": false, "A_-1": false,
	} {
		if _, ok := pointers.ParseID(id); ok != want {
			t.Errorf("ParseID(%q) = %t", id, ok)
		}
	}
	s := newService()
	s.call(t, producing("RX898.001", "PUT", "/DocumentReference", pointer(t, "RX898.001", "RX898.001-x-y", ada))).succeeded(t, 201, "RESOURCE_CREATED")
	for _, path := range []string{"RX898.001-x-y", "RX898%2E001-x-y", "RX898%7C001-x-y"} {
		if a := s.call(t, producing("RX898.001", "GET", "/DocumentReference/"+path, "")); a.at("id") != "RX898.001-x-y" {
			t.Errorf("%s: %s", path, a.text)
		}
		s.call(t, producing("RX898.002", "GET", "/DocumentReference/"+path, "")).refused(t,
			expect{403, "forbidden", "AUTHOR_CREDENTIALS_ERROR", "The requested DocumentReference cannot be read because it belongs to another organisation", ""})
		s.call(t, producing("RX898", "DELETE", "/DocumentReference/"+path, "")).refused(t,
			expect{403, "forbidden", "AUTHOR_CREDENTIALS_ERROR", "The requested DocumentReference cannot be deleted because it belongs to another organisation", ""})
	}
	noID := expect{400, "invalid", "INVALID_PARAMETER", "Invalid path parameter (id: String should match pattern '^(?=*", "id"}
	s.call(t, producing("RX898", "DELETE", "/DocumentReference/nothing", "")).refused(t, noID)
	s.call(t, consuming("RX898", "GET", "/DocumentReference/nothing", "")).refused(t, noID)
	created := s.call(t, producing("RX898.001", "POST", "/DocumentReference", pointer(t, "RX898.001", "", ada)))
	if !strings.HasPrefix(created.location, "/producer/FHIR/R4/DocumentReference/RX898.001-") {
		t.Errorf("Location %q", created.location)
	}
}

// A create request ignores the ID in its body, and its Location is readable at once. The fake shard checks that each
// mutation stays in one slot.
func TestServerIDs(t *testing.T) {
	s := newService()
	seen := map[string]bool{}
	for range 20 {
		a := s.call(t, producing("Y05868", "POST", "/DocumentReference", pointer(t, "Y05868", "X26-mine", ada)))
		a.succeeded(t, 201, "RESOURCE_CREATED")
		id := strings.TrimPrefix(a.location, "/producer/FHIR/R4/DocumentReference/")
		if seen[id] || !strings.HasPrefix(id, "Y05868-") || len(id) != len("Y05868-")+36 || id[len("Y05868-")+14] != '4' {
			t.Errorf("id %q", id)
		}
		seen[id] = true
		if got := s.call(t, producing("Y05868", "GET", "/DocumentReference/"+id, "")); got.at("id") != id {
			t.Errorf("%s: %s", id, got.text)
		}
		before := s.countRecords()
		s.call(t, producing("Y05868", "DELETE", "/DocumentReference/"+id, "")).succeeded(t, 200, "RESOURCE_DELETED")
		if s.countRecords() != before-2 {
			t.Errorf("%d records left of %d", s.countRecords(), before)
		}
	}
}

// A generated ID is not used if it already has an alias, even one without a pointer.
func TestGeneratedIDsSkipExistingAliases(t *testing.T) {
	s := newService()
	requester := pointers.Requester{ODS: "Y05868", Types: pointers.KnownTypes()}
	id, err := pointers.NewID(sameBytes{}, "Y05868", ada)
	if err != nil {
		t.Fatal(err)
	}
	half, err := pointers.ParseUpsert([]byte(pointer(t, "Y05868", string(id), grace)), requester)
	if err != nil {
		t.Fatal(err)
	}
	placement, err := pointers.NewPlacement(half, requester, requestID(request{}), s.random, s.now)
	if err != nil {
		t.Fatal(err)
	}
	step, _ := placement.Next(s.now)
	placement.OnResult(s.decide(step)) // claims the alias
	d, err := pointers.ParseCreate([]byte(pointer(t, "Y05868", "", ada)), requester)
	if err != nil {
		t.Fatal(err)
	}
	create, err := pointers.NewPlacement(d, requester, requestID(request{}), sameBytes{}, s.now)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.run(create); !errors.Is(err, alias.ErrContended) {
		t.Errorf("under an id that is taken: %v", err)
	}
	if _, err := pointers.NewID(strings.NewReader(""), "Y05868", ada); !errors.Is(err, pointers.ErrNoID) {
		t.Errorf("without randomness: %v", err)
	}
}

// sameBytes is a random source with constant output.
type sameBytes struct{}

func (sameBytes) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = 7
	}
	return len(b), nil
}

// The server sets the timestamps and preserves the other known fields.
func TestStored(t *testing.T) {
	s := newService()
	body := pointer(t, "Y05868", "Y05868-1", ada, "date", `"2020-01-02T03:04:05Z"`, "meta", `{"versionId":"7","lastUpdated":"2020-01-02T03:04:05Z"}`,
		"unknown", `{"a":1}`, "authenticator", `{"unknown":1}`, "content.0.attachment.size", "3654", "content.0.unknown", `1`, "docStatus", `"final"`,
		"masterIdentifier", `{"system":"https://a.example","value":"b","strange":true}`)
	s.call(t, producing("Y05868", "PUT", "/DocumentReference", body)).succeeded(t, 201, "RESOURCE_CREATED")
	a := s.call(t, producing("Y05868", "GET", "/DocumentReference/Y05868-1", ""))
	want := parse(t, pointer(t, "Y05868", "Y05868-1", ada, "date", `"2024-05-06T12:00:00.000Z"`,
		"meta", `{"versionId":"7","lastUpdated":"2024-05-06T12:00:00.000Z"}`, "content.0.attachment.size", "3654", "docStatus", `"final"`,
		"masterIdentifier", `{"system":"https://a.example","value":"b"}`))
	if !fhir.Equal(a.body, want) {
		t.Errorf("stored as %s\nwant %s", a.text, want.JSON())
	}
	kept := producing("", "PUT", "/DocumentReference", pointer(t, "Y05868", "Y05868-2", ada, "date", `"2020-01-02T03:04:05Z"`))
	s.call(t, kept.with("Y05868", "allow-all-pointer-types", "audit-dates-from-payload")).succeeded(t, 201, "RESOURCE_CREATED")
	if date := s.call(t, producing("Y05868", "GET", "/DocumentReference/Y05868-2", "")).at("date"); date != "2020-01-02T03:04:05Z" {
		t.Errorf("date %q", date)
	}
	s.call(t, producing("Y05868", "PUT", "/DocumentReference", body)).refused(t, expect{409, "conflict", "DUPLICATE_REJECTED", "", ""})
	s.call(t, producing("Y05868", "PUT", "/DocumentReference", pointer(t, "Y05868", "Y05868-1", grace))).refused(t, expect{409, "conflict", "DUPLICATE_REJECTED", "", ""})
}

// A retry gets the original response and changes nothing, regardless of later changes.
func TestRetries(t *testing.T) {
	s := newService()
	again := func(r request) request { r.header["X-Request-Id"] = "26C061CF-30B8-5662-91E0-4E2798BF889B"; return r }
	for _, r := range []request{
		again(producing("Y05868", "POST", "/DocumentReference", pointer(t, "Y05868", "", ada))),
		again(producing("Y05868", "PUT", "/DocumentReference", pointer(t, "Y05868", "Y05868-1", ada))),
		again(producing("Y05868", "PUT", "/DocumentReference/Y05868-1", pointer(t, "Y05868", "Y05868-1", ada, "description", `"new"`))),
		again(producing("Y05868", "DELETE", "/DocumentReference/Y05868-1", "")),
	} {
		first, records := s.call(t, r), len(s.Records)
		second := s.call(t, r)
		if first.status >= 300 || first.text != second.text || first.location != second.location || len(s.Records) != records {
			t.Errorf("%s %s: first %d %s, then %d %s", r.method, r.path, first.status, first.text, second.status, second.text)
		}
	}
}

// A request waits for an ID that another holds, and takes it over when the hold expires.
func TestHeldID(t *testing.T) {
	s := newService()
	body := pointer(t, "Y05868", "Y05868-1", ada)
	placement := func(person string) *pointers.Placement {
		d, err := pointers.ParseUpsert([]byte(pointer(t, "Y05868", "Y05868-1", person)),
			pointers.Requester{ODS: "Y05868", Application: "app", Types: pointers.KnownTypes()})
		if err != nil {
			t.Fatal(err)
		}
		p, err := pointers.NewPlacement(d, pointers.Requester{ODS: "Y05868", Types: pointers.KnownTypes()}, requestID(request{}), s.random, s.now)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	half := placement(grace)
	step, _ := half.Next(s.now)
	half.OnResult(s.decide(step)) // claims the alias, then stalls
	before := s.now
	s.call(t, producing("Y05868", "GET", "/DocumentReference/Y05868-1", "")).refused(t,
		expect{404, "not-found", "NO_RECORD_FOUND", "The requested DocumentReference could not be found", ""})
	s.call(t, producing("Y05868", "PUT", "/DocumentReference", body)).succeeded(t, 201, "RESOURCE_CREATED")
	if waited := s.now.Sub(before); waited < alias.Hold {
		t.Errorf("taken over after %s", waited)
	}
	for {
		step, more := half.Next(s.now)
		if !more {
			break
		}
		half.OnResult(s.decide(step)) // resumes, is fenced off, and finds a duplicate
	}
	if _, err := half.Response(); err == nil || err.Error() != "DUPLICATE_REJECTED" {
		t.Errorf("the one that was taken over: %v", err)
	}
	if a := s.call(t, producing("Y05868", "GET", "/DocumentReference/Y05868-1", "")); a.at("subject.identifier.value") != ada {
		t.Errorf("stored: %s", a.text)
	}
	s.call(t, producing("Y05868", "DELETE", "/DocumentReference/Y05868-1", "")).succeeded(t, 200, "RESOURCE_DELETED")
	s.now = s.now.Add(time.Hour)
	s.call(t, producing("Y05868", "PUT", "/DocumentReference", body)).succeeded(t, 201, "RESOURCE_CREATED")
}
