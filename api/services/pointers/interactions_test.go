package pointers_test

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"vertebra/api/services/pointers"
	"vertebra/storage/record"
)

// relating returns a relatesTo with the given code and targets.
func relating(code string, ids ...string) string {
	entries := make([]string, len(ids))
	for i, id := range ids {
		entries[i] = fmt.Sprintf(`{"code":%q,"target":{"identifier":{"value":%q}}}`, code, id)
	}
	return "[" + strings.Join(entries, ",") + "]"
}

// put stores a pointer.
func (s *service) put(t testing.TB, organisation, id, person string, changes ...string) {
	t.Helper()
	a := s.call(t, producing(organisation, "PUT", "/DocumentReference", pointer(t, organisation, id, person, changes...)))
	if a.status != 201 {
		t.Fatalf("%s: %d %s", id, a.status, a.text)
	}
}

// there reports which of the pointers can be read.
func (s *service) there(t testing.TB, ids ...string) (there []string) {
	t.Helper()
	for _, id := range ids {
		if s.call(t, consuming("RX898", "GET", "/DocumentReference/"+id, "")).status == 200 {
			there = append(there, id)
		}
	}
	return there
}

func TestSupersede(t *testing.T) {
	const at0, at1 = "relatesTo[0].target.identifier.value", "relatesTo[1].target.identifier.value"
	refusal := func(text, at string) expect { return expect{400, "invalid", "BAD_REQUEST", text, at} }
	foreign := "The relatesTo target identifier value does not include the expected ODS code for this organisation"
	for _, c := range []struct {
		name      string
		relatesTo string
		flags     []string
		want      expect // zero for a successful request
		success   string
		remain    string
	}{
		{name: "one", relatesTo: relating("replaces", "Y05868-1"), success: "RESOURCE_SUPERSEDED", remain: "Y05868-2 Y05868-3 Y05868-4 X26-1"},
		{name: "two, one of them twice", relatesTo: relating("replaces", "Y05868-1", "Y05868-2", "Y05868-1"), success: "RESOURCE_SUPERSEDED", remain: "Y05868-3 Y05868-4 X26-1"},
		{name: "another code", relatesTo: relating("appends", "Y05868-1"), success: "RESOURCE_CREATED", remain: "Y05868-1 Y05868-2 Y05868-3 Y05868-4 X26-1"},
		{name: "no value", relatesTo: `[{"code":"signs","target":{}}]`, want: refusal("No identifier value provided for relatesTo target", at0)},
		{name: "another organisation's", relatesTo: relating("replaces", "Y05868-1", "X26-1"), want: refusal(foreign, at1)},
		{name: "another organisation's, ignoring", relatesTo: relating("replaces", "X26-1"), flags: []string{"supersede-ignore-delete-fail"}, want: refusal(foreign, at0)},
		{name: "none, before another organisation's", relatesTo: relating("replaces", "Y05868-9", "X26-1"), want: refusal("The relatesTo target document does not exist", at0)},
		{name: "no id", relatesTo: relating("replaces", "Y05868-_"), want: refusal("The relatesTo target document does not exist", at0)},
		{name: "none, of another code", relatesTo: relating("signs", "Y05868-9"), want: refusal("The relatesTo target document does not exist", at0)},
		{name: "another person's", relatesTo: relating("replaces", "Y05868-3"), want: refusal("The relatesTo target document NHS number does not match the NHS number in the request", at0)},
		{name: "another type", relatesTo: relating("replaces", "Y05868-1", "Y05868-4"), want: refusal("The relatesTo target document type does not match the type in the request", at1)},
		{name: "none, ignoring", relatesTo: relating("replaces", "Y05868-9", "Y05868-_"), flags: []string{"supersede-ignore-delete-fail"}, success: "RESOURCE_SUPERSEDED", remain: "Y05868-1 Y05868-2 Y05868-3 Y05868-4 X26-1"},
		{name: "no id, ignoring", relatesTo: relating("replaces", "Y05868-"+strings.Repeat("9", 300)), flags: []string{"supersede-ignore-delete-fail"}, success: "RESOURCE_SUPERSEDED", remain: "Y05868-1 Y05868-2 Y05868-3 Y05868-4 X26-1"},
		{name: "another person's and type, ignoring", relatesTo: relating("replaces", "Y05868-3", "Y05868-4"), flags: []string{"supersede-ignore-delete-fail"}, success: "RESOURCE_SUPERSEDED", remain: "Y05868-1 Y05868-2 X26-1"},
		{name: "none, of another code, ignoring", relatesTo: relating("signs", "Y05868-9"), flags: []string{"supersede-ignore-delete-fail"}, success: "RESOURCE_CREATED", remain: "Y05868-1 Y05868-2 Y05868-3 Y05868-4 X26-1"},
	} {
		for _, method := range []string{"POST", "PUT"} {
			t.Run(c.name+" "+method, func(t *testing.T) {
				s := newService()
				s.put(t, "Y05868", "Y05868-1", ada)
				s.put(t, "Y05868", "Y05868-2", ada)
				s.put(t, "Y05868", "Y05868-3", grace)
				s.put(t, "Y05868", "Y05868-4", ada, "type.coding.0.code", `"887701000000100"`)
				s.put(t, "X26", "X26-1", ada)
				before := len(s.Records)
				body := pointer(t, "Y05868", "Y05868-new", ada, "relatesTo", c.relatesTo)
				a := s.call(t, producing("", method, "/DocumentReference", body).with("Y05868", append(c.flags, "allow-all-pointer-types")...))
				ids := []string{"Y05868-1", "Y05868-2", "Y05868-3", "Y05868-4", "X26-1"}
				if c.success == "" {
					a.refused(t, c.want)
					if len(s.Records) != before || len(s.there(t, ids...)) != len(ids) {
						t.Errorf("a refused request left %d records of %d", len(s.Records), before)
					}
					return
				}
				a.succeeded(t, 201, c.success)
				if left := strings.Join(s.there(t, ids...), " "); left != c.remain {
					t.Errorf("left: %s\nwant: %s", left, c.remain)
				}
				if made := s.there(t, strings.TrimPrefix(a.location, "/producer/FHIR/R4/DocumentReference/")); len(made) != 1 {
					t.Error("the new pointer is not there")
				}
				// Each pointer has exactly two records: itself and its alias.
				if want := 2 * (1 + len(strings.Fields(c.remain))); s.countRecords() != want {
					t.Errorf("%d records, want %d", s.countRecords(), want)
				}
			})
		}
	}
	t.Run("itself", func(t *testing.T) {
		s := newService()
		itself := producing("", "PUT", "/DocumentReference", pointer(t, "Y05868", "Y05868-1", ada, "relatesTo", relating("replaces", "Y05868-1")))
		s.call(t, itself.with("Y05868", "allow-all-pointer-types")).refused(t, refusal("The relatesTo target document does not exist", at0))
		ignoring := itself.with("Y05868", "allow-all-pointer-types", "supersede-ignore-delete-fail")
		s.call(t, ignoring).succeeded(t, 201, "RESOURCE_SUPERSEDED")
		s.call(t, ignoring).refused(t, expect{409, "conflict", "DUPLICATE_REJECTED", "", ""})
		if len(s.there(t, "Y05868-1")) != 1 {
			t.Error("it superseded itself away")
		}
	})
	t.Run("too many", func(t *testing.T) {
		ids := make([]string, 101)
		for i := range ids {
			ids[i] = fmt.Sprintf("Y05868-%d", i)
		}
		newService().call(t, producing("Y05868", "POST", "/DocumentReference", pointer(t, "Y05868", "", ada, "relatesTo", relating("replaces", ids...)))).refused(t,
			expect{400, "invalid", "INVALID_RESOURCE", "Too many relatesTo: 101, at most 100", "relatesTo"})
	})
}

func TestUpdate(t *testing.T) {
	s := newService()
	s.put(t, "Y05868", "Y05868-1", ada, "masterIdentifier", `{"system":"https://a.example","value":"b"}`, "identifier", `[{"value":"c"}]`)
	update := func(organisation, path string, changes ...string) answer {
		base := []string{"masterIdentifier", `{"system":"https://a.example","value":"b"}`, "identifier", `[{"value":"c"}]`}
		return s.call(t, producing(organisation, "PUT", "/DocumentReference/"+path, pointer(t, "Y05868", "Y05868-1", ada, append(base, changes...)...)))
	}
	update("Y05868", "Y05868-2").refused(t, expect{400, "invalid", "BAD_REQUEST", "The document id in the path does not match the document id in the body", ""})
	update("Y05868", "Y05868-1", "id", "").refused(t, expect{400, "invalid", "BAD_REQUEST", "The document id in the path does not match the document id in the body", ""})
	update("X26", "Y05868-1", "category", "").refused(t, expect{400, "required", "INVALID_RESOURCE", "The required field 'category' is missing", "category"})
	update("X26", "Y05868-1").refused(t, expect{403, "forbidden", "AUTHOR_CREDENTIALS_ERROR", "The id of the provided DocumentReference does not include the expected ODS code for this organisation", ""})
	update("Y05868", "Y05868-9", "id", `"Y05868-9"`, "status", `"other"`).refused(t, expect{404, "not-found", "NO_RECORD_FOUND", "The requested DocumentReference could not be found", ""})
	// The error names the first immutable field that differs.
	all := []struct{ field, value string }{
		{"masterIdentifier", `{"value":"x"}`}, {"identifier", ``}, {"status", `"other"`}, {"type", `{"coding":[{"system":"http://snomed.info/sct","code":"1"}]}`},
		{"subject", `{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"` + grace + `"}}`},
		{"custodian", `{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"X26"}}`},
		{"relatesTo", relating("appends", "Y05868-3")}, {"author", `[{"display":"x"}]`},
	}
	for i, c := range all {
		var changes []string
		for _, later := range all[i:] {
			changes = append(changes, later.field, later.value)
		}
		want := expect{400, "invalid", "BAD_REQUEST", "The field '" + c.field + "' is immutable and cannot be updated", c.field}
		update("Y05868", "Y05868-1", c.field, c.value).refused(t, want)
		update("Y05868", "Y05868-1", changes...).refused(t, want)
	}
	// An update needs no permission for the type, and may change the category.
	a := producing("", "PUT", "/DocumentReference/Y05868-1", pointer(t, "Y05868", "Y05868-1", ada, "masterIdentifier", `{"system":"https://a.example","value":"b"}`,
		"identifier", `[{"value":"c"}]`, "date", `"2030-01-01T00:00:00Z"`, "content.0.attachment.url", `"https://example.org/new.pdf"`,
		"category.0.coding.0", `{"system":"http://snomed.info/sct","code":"823651000000106","display":"Clinical note"}`))
	s.grant(t, "app", "Y05868", news)
	before := s.call(t, producing("Y05868", "GET", "/DocumentReference/Y05868-1", ""))
	s.call(t, a.with("Y05868")).succeeded(t, 200, "RESOURCE_UPDATED")
	after := s.call(t, producing("Y05868", "GET", "/DocumentReference/Y05868-1", ""))
	if after.at("date") != before.at("date") || after.at("content.0.attachment.url") != "https://example.org/new.pdf" || after.at("meta.lastUpdated") <= before.at("meta.lastUpdated") {
		t.Errorf("updated to %s", after.text)
	}
	if found := s.call(t, consuming("RX898", "GET", "/DocumentReference?"+about(ada), "")); found.at("total") != "1" {
		t.Errorf("found %s", found.text)
	}
}

func TestDelete(t *testing.T) {
	s := newService()
	s.put(t, "Y05868", "Y05868-1", ada)
	absent := expect{404, "not-found", "NO_RECORD_FOUND", "The requested DocumentReference could not be found", ""}
	foreign := func(verb string) expect {
		return expect{403, "forbidden", "AUTHOR_CREDENTIALS_ERROR", "The requested DocumentReference cannot be " + verb + " because it belongs to another organisation", ""}
	}
	for _, id := range []string{"Y05868-1", "Y05868-9"} {
		s.call(t, producing("X26", "DELETE", "/DocumentReference/"+id, "")).refused(t, foreign("deleted"))
		s.call(t, producing("X26", "GET", "/DocumentReference/"+id, "")).refused(t, foreign("read"))
	}
	s.call(t, producing("Y05868", "GET", "/DocumentReference/Y05868-9", "")).refused(t, absent)
	s.call(t, consuming("X26", "GET", "/DocumentReference/Y05868-9", "")).refused(t, absent)
	s.call(t, producing("Y05868", "DELETE", "/DocumentReference/Y05868-9", "")).refused(t, absent)
	s.grant(t, "app", "Y05868", news) // a producer's reads and deletions ignore the type
	if a := s.call(t, producing("", "GET", "/DocumentReference/Y05868-1", "").with("Y05868")); a.status != 200 {
		t.Errorf("read: %s", a.text)
	}
	s.call(t, producing("", "DELETE", "/DocumentReference/Y05868-1", "").with("Y05868")).succeeded(t, 200, "RESOURCE_DELETED")
	s.call(t, producing("Y05868", "DELETE", "/DocumentReference/Y05868-1", "")).refused(t, absent)
	s.call(t, consuming("X26", "GET", "/DocumentReference/Y05868-1", "")).refused(t, absent)
	if s.countRecords() != 1 { // the permission
		t.Errorf("%d records are left", s.countRecords())
	}
	s.put(t, "Y05868", "Y05868-1", grace)
	if len(s.there(t, "Y05868-1")) != 1 {
		t.Error("an id that was deleted cannot be used again")
	}
}

// If a pointer is recreated between the two steps of a deletion, its new alias is deleted with it.
func TestDeleteOfRecreatedPointer(t *testing.T) {
	s := newService()
	s.put(t, "Y05868", "Y05868-1", ada)
	late := pointers.NewDeletion("Y05868-1", record.RequestID{})
	step, _ := late.Next(s.now)
	late.OnResult(s.decide(step))
	s.call(t, producing("Y05868", "DELETE", "/DocumentReference/Y05868-1", "")).succeeded(t, 200, "RESOURCE_DELETED")
	s.put(t, "Y05868", "Y05868-1", ada)
	if a, err := s.run(late); err != nil || a.Status != 200 {
		t.Errorf("%d %v", a.Status, err)
	}
	if s.countRecords() != 0 {
		t.Errorf("%d records are left", s.countRecords())
	}
}

func about(person string) string {
	return "subject:identifier=" + url.QueryEscape("https://fhir.nhs.uk/Id/nhs-number|"+person)
}

func TestSearchParameters(t *testing.T) {
	s := newService()
	s.grant(t, "app", "RX898", crisisPlan)
	const (
		subject        = "subject:identifier"
		subjectPattern = `String should match pattern '^https\:\/\/fhir\.nhs\.uk\/Id\/nhs-number\|(\d+)$'`
		odsPattern     = `String should match pattern '^https\:\/\/fhir\.nhs\.uk\/Id\/ods-organization-code\|(\w+)$'`
		wrongType      = "The provided type system does not match the allowed types for this organisation"
	)
	query := func(member, reason string) expect {
		return expect{400, "invalid", "INVALID_PARAMETER", "Invalid query parameter (" + member + ": " + reason + ")", member}
	}
	body := func(member, reason string) expect {
		return expect{400, "invalid", "MESSAGE_NOT_WELL_FORMED", "Request body could not be parsed (" + member + ": " + reason + ")", member}
	}
	number := func(code, text string) expect { return expect{400, "invalid", code, text, subject} }
	kind := func(text string) expect { return expect{400, "code-invalid", "INVALID_CODE_SYSTEM", text, "type"} }
	none := expect{400, "invalid", "BAD_REQUEST", "Request body is required", ""}
	valid := "A valid NHS number is required to search for document references"
	good, bad := about(ada), about("1234567890")
	in := func(members ...string) string { return "{" + strings.Join(members, ",") + "}" }
	goodIn, badIn := `"subject:identifier":"https://fhir.nhs.uk/Id/nhs-number|`+ada+`"`, `"subject:identifier":"https://fhir.nhs.uk/Id/nhs-number|123"`
	for _, c := range []struct {
		audience pointers.Audience
		where    string // "" GET, "_count", "_search"
		ask      string
		want     []expect
	}{
		{pointers.Consumer, "", "", []expect{query(subject, "Field required")}},
		{pointers.Consumer, "", "extra=1&" + good, []expect{query("extra", "Extra inputs are not permitted")}},
		{pointers.Consumer, "", "extra=1&b=2", []expect{query(subject, "Field required"), query("b", "Extra inputs are not permitted"), query("extra", "Extra inputs are not permitted")}},
		{pointers.Consumer, "", "subject:identifier=" + ada, []expect{query(subject, subjectPattern)}},
		{pointers.Consumer, "", good + "&custodian:identifier=RX898", []expect{query("custodian:identifier", odsPattern)}},
		{pointers.Consumer, "", bad, []expect{number("INVALID_NHS_NUMBER", valid)}},
		{pointers.Consumer, "", good + "&type=" + url.QueryEscape(emergency), []expect{kind("Invalid query parameter (" + wrongType + ")")}},
		{pointers.Consumer, "", good + "&type=" + url.QueryEscape("http://snomed.info/sct|999"), []expect{kind("Invalid query parameter (" + wrongType + ")")}},
		{pointers.Consumer, "", good + "&type=nothing", []expect{kind("Invalid query parameter (" + wrongType + ")")}},
		{pointers.Consumer, "", bad + "&type=nothing", []expect{number("INVALID_NHS_NUMBER", valid)}},
		{pointers.Consumer, "", good + "&next-page-token=x&type=" + url.QueryEscape(crisisPlan), nil},
		{pointers.Consumer, "", bad + "&" + good, nil},
		{pointers.Consumer, "_search", "", []expect{none}},
		{pointers.Consumer, "_search", "{}", []expect{body(subject, "Field required")}},
		{pointers.Consumer, "_search", "[]", []expect{body("body", "Input should be an object")}},
		{pointers.Consumer, "_search", "{", []expect{body("body", "unexpected end at byte 1")}},
		{pointers.Consumer, "_search", in(goodIn, `"extra":{}`), []expect{body("extra", "Extra inputs are not permitted")}},
		{pointers.Consumer, "_search", in(`"subject:identifier":5`), []expect{body(subject, "Input should be a valid string")}},
		{pointers.Consumer, "_search", in(goodIn, `"type":5`), []expect{body("type", "Input should be a valid string")}},
		{pointers.Consumer, "_search", in(`"subject:identifier":"x"`), []expect{body(subject, subjectPattern)}},
		{pointers.Consumer, "_search", in(badIn), []expect{number("INVALID_NHS_NUMBER", valid)}},
		{pointers.Consumer, "_search", in(goodIn, `"type":"`+emergency+`"`), []expect{kind("Invalid type (" + wrongType + ")")}},
		{pointers.Consumer, "_search", in(goodIn, `"type":null,"next-page-token":"x"`), nil},
		{pointers.Consumer, "_count", "", []expect{query(subject, "Field required")}},
		{pointers.Consumer, "_count", bad, []expect{number("INVALID_IDENTIFIER_VALUE", "Invalid NHS number provided in the query parameters")}},
		{pointers.Consumer, "_count", "subject:identifier=x", []expect{query(subject, subjectPattern)}},
		{pointers.Consumer, "_count", good + "&extra=1&type=nothing", nil},
		{pointers.Producer, "", "extra=1", []expect{number("INVALID_NHS_NUMBER", "NHS number is missing from the search parameters")}},
		{pointers.Producer, "", bad, []expect{number("INVALID_NHS_NUMBER", "Invalid NHS number provided in the search parameters")}},
		{pointers.Producer, "", "subject:identifier=x", []expect{query(subject, subjectPattern)}},
		{pointers.Producer, "", good + "&type=" + url.QueryEscape(emergency), []expect{kind("Invalid query parameter (" + wrongType + ")")}},
		{pointers.Producer, "", good + "&extra=1&custodian:identifier=odd", nil},
		{pointers.Producer, "_search", "", []expect{none}},
		{pointers.Producer, "_search", "{}", []expect{number("INVALID_NHS_NUMBER", valid)}},
		{pointers.Producer, "_search", in(badIn), []expect{number("INVALID_NHS_NUMBER", valid)}},
		{pointers.Producer, "_search", in(`"subject:identifier":"x"`), []expect{body(subject, subjectPattern)}},
		{pointers.Producer, "_search", in(goodIn, `"type":"`+emergency+`"`), []expect{kind(wrongType)}},
		{pointers.Producer, "_search", in(goodIn, `"type":[]`), []expect{body("type", "Input should be a valid string")}},
		{pointers.Producer, "_search", in(goodIn, `"extra":{}`), nil},
	} {
		t.Run(fmt.Sprint(c.audience, " ", c.where, " ", c.ask), func(t *testing.T) {
			r := request{audience: c.audience, method: "GET", path: "/DocumentReference?" + c.ask, header: headers("RX898")}
			switch c.where {
			case "_search":
				r.method, r.path, r.body = "POST", "/DocumentReference/_search", c.ask
			case "_count":
				r.path = "/DocumentReference/_count?" + c.ask
			}
			a := s.call(t, r)
			if c.want != nil {
				a.refused(t, c.want...)
			} else if a.status != 200 || a.at("resourceType") != "Bundle" || a.at("total") != "0" {
				t.Errorf("%d %s", a.status, a.text)
			}
		})
	}
}

func TestSearch(t *testing.T) {
	s := newService()
	s.put(t, "Y05868", "Y05868-2", ada)
	s.put(t, "Y05868", "Y05868-1", ada)
	s.put(t, "X26.001", "X26.001-1", ada)
	s.put(t, "X26", "X26-1", ada)
	s.put(t, "Y05868", "Y05868-e", ada, "type.coding.0.code", `"887701000000100"`)
	s.put(t, "Y05868", "Y05868-n", ada, "type.coding.0.code", `"1363501000000100"`, "category.0.coding.0.code", `"1102421000000108"`, "category.0.coding.0.display", `"Observations"`)
	s.put(t, "Y05868", "Y05868-g", grace)
	s.put(t, "Y05868", "Y05868-d", ada)
	s.call(t, producing("Y05868", "DELETE", "/DocumentReference/Y05868-d", "")).succeeded(t, 200, "RESOURCE_DELETED")
	s.grant(t, "app", "RX898", crisisPlan, news)
	s.grant(t, "app", "X26", crisisPlan)
	s.grant(t, "app", "X26.001", crisisPlan)
	ids := func(a answer) string {
		var ids []string
		for _, entry := range a.body.Get("entry").List() {
			if len(entry.Properties) != 1 {
				t.Errorf("an entry of more than a resource: %s", entry.JSON())
			}
			ids = append(ids, entry.Get("resource").Get("id").Str())
		}
		if a.at("total") != fmt.Sprint(len(ids)) || a.body.Get("entry") == nil || a.body.Get("timestamp") != nil {
			t.Errorf("bundle %s", a.text)
		}
		return strings.Join(ids, " ")
	}
	const self = "https://sandbox.api.service.nhs.uk/record-locator/consumer/FHIR/R4/DocumentReference?subject:identifier=https://fhir.nhs.uk/Id/nhs-number|" + ada
	for _, c := range []struct{ query, ids, link string }{
		{"", "Y05868-n Y05868-2 Y05868-1 X26.001-1 X26-1", ""},
		{"&type=" + url.QueryEscape(crisisPlan), "Y05868-2 Y05868-1 X26.001-1 X26-1", "&type=" + crisisPlan},
		{"&custodian:identifier=" + url.QueryEscape("https://fhir.nhs.uk/Id/ods-organization-code|X26"), "X26.001-1 X26-1", "&custodian:identifier=https://fhir.nhs.uk/Id/ods-organization-code|X26"},
		{"&custodian:identifier=" + url.QueryEscape("https://fhir.nhs.uk/Id/ods-organization-code|X2"), "", "&custodian:identifier=https://fhir.nhs.uk/Id/ods-organization-code|X2"},
	} {
		a := s.call(t, consuming("", "GET", "/DocumentReference?"+about(ada)+c.query, "").with("RX898"))
		if have := ids(a); have != c.ids || a.at("link.0.url") != self+c.link || a.at("link.0.relation") != "self" {
			t.Errorf("%q found %s\nlink %s", c.query, have, a.at("link.0.url"))
		}
	}
	posted := s.call(t, consuming("", "POST", "/DocumentReference/_search", `{"subject:identifier":"https://fhir.nhs.uk/Id/nhs-number|`+ada+`"}`).with("RX898"))
	if ids(posted) != "Y05868-n Y05868-2 Y05868-1 X26.001-1 X26-1" || posted.at("link.0.url") != self {
		t.Errorf("by POST: %s", posted.text)
	}
	for organisation, want := range map[string]string{"X26": "X26-1", "X26.001": "X26.001-1"} {
		own := s.call(t, producing("", "GET", "/DocumentReference?"+about(ada), "").with(organisation))
		if ids(own) != want || own.body.Get("link") != nil {
			t.Errorf("%s's own: %s", organisation, own.text)
		}
	}
	count := s.call(t, consuming("", "GET", "/DocumentReference/_count?"+about(ada), "").with("RX898"))
	if count.text != `{"resourceType":"Bundle","type":"searchset","total":5}` {
		t.Errorf("count: %s", count.text)
	}
}

// Both a single pointer and the results of a search have a size limit.
func TestResponseSizeLimits(t *testing.T) {
	s := newService()
	s.grant(t, "app", "RX898", crisisPlan)
	long := func(more int) string {
		return `"` + strings.Repeat("x", pointers.MaxBytes-len(pointer(t, "Y05868", "Y05868-100", ada, "description", `""`))+more) + `"`
	}
	a := s.call(t, producing("Y05868", "PUT", "/DocumentReference", pointer(t, "Y05868", "Y05868-100", ada, "description", long(1))))
	a.refused(t, expect{413, "too-long", "INVALID_RESOURCE", "The DocumentReference is too large: 65537 bytes, at most 65536", ""})
	search := func(path string) answer { return s.call(t, consuming("", "GET", path+about(ada), "").with("RX898")) }
	for i := range 256 {
		if i == 255 && search("/DocumentReference?").status != 200 {
			t.Error("what is within the bound is not answered")
		}
		s.put(t, "Y05868", fmt.Sprint("Y05868-", 100+i), ada, "description", long(0))
	}
	search("/DocumentReference?").refused(t, expect{400, "too-costly", "INVALID_PARAMETER", "The DocumentReferences found are larger than 16 MB together: search for one type or custodian", "type"})
	if a := search("/DocumentReference/_count?"); a.at("total") != "256" {
		t.Errorf("count: %s", a.text)
	}
}

// A corrupt record causes an internal error, and never a response or a panic.
func TestCorrupt(t *testing.T) {
	q := pointers.Requester{ODS: "Y05868", Application: "app"}
	for _, damage := range []struct {
		table record.Table
		do    func(*record.Record)
	}{
		{record.Pointers, func(r *record.Record) { r.Attributes = nil }},
		{record.Pointers, func(r *record.Record) { r.Attributes = r.Attributes[:len(r.Attributes)-1] }},
		{record.Pointers, func(r *record.Record) { r.Attributes = append(r.Attributes, 0) }},
		{record.Aliases, func(r *record.Record) { r.Body = nil }},
		{record.PointerPermissions, func(r *record.Record) { r.Body = []byte("{") }},
	} {
		s := newService()
		s.grant(t, "app", "Y05868", crisisPlan)
		s.put(t, "Y05868", "Y05868-1", ada)
		for key, rec := range s.Records {
			if key.Table == damage.table {
				damage.do(&rec)
				s.Records[key] = rec
			}
		}
		person, err := pointers.Locate(s, "Y05868-1")
		if err == nil {
			_, err = pointers.ReadOwn(s, person, "Y05868-1")
		}
		if err == nil {
			_, err = pointers.Authorise(s, q)
		}
		var refusal *pointers.RequestError
		if err == nil || strings.Contains(err.Error(), ada) || errors.As(err, &refusal) {
			t.Errorf("damaged %d: %v", damage.table, err)
		}
	}
}
