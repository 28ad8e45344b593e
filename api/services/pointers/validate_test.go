package pointers_test

import (
	"strings"
	"testing"
)

func TestStructure(t *testing.T) {
	s := newService()
	parsed := func(member, reason string) expect {
		return expect{400, "invalid", "MESSAGE_NOT_WELL_FORMED", "Request body could not be parsed (" + member + ": " + reason + ")", member}
	}
	pointer := func(changes ...string) string { return pointer(t, "Y05868", "Y05868-1", ada, changes...) }
	for _, c := range []struct {
		name, body string
		want       []expect
	}{
		{"no body", "", []expect{{400, "invalid", "BAD_REQUEST", "Request body is required", ""}}},
		{"no JSON", "{", []expect{parsed("body", "unexpected end at byte 1")}},
		{"a list", "[]", []expect{parsed("body", "Input should be an object")}},
		{"nothing in it", "{}", []expect{parsed("resourceType", "Field required"), parsed("status", "Field required"), parsed("content", "Field required")}},
		{"another resource", pointer("resourceType", `"Patient"`), []expect{parsed("resourceType", "Input should be 'DocumentReference'")}},
		{"a status that is a number", pointer("status", `5`), []expect{parsed("status", "Input should be a valid string")}},
		{"a status that is null", pointer("status", `null`), []expect{parsed("status", "Input should be a valid string")}},
		{"no content", pointer("content", `[]`), []expect{parsed("content", "List should have at least 1 item after validation, not 0")}},
		{"content that is no list", pointer("content", `{}`), []expect{parsed("content", "Input should be a valid array")}},
		{"content without attachment", pointer("content", `[{},{"attachment":{"url":"x"}},{}]`), []expect{parsed("content", "Field required"), parsed("content", "Field required")}},
		{"a subject that is text", pointer("subject", `"me"`), []expect{parsed("subject", "Input should be an object")}},
		{"deep down", pointer("type.coding.0.display", `["x"]`), []expect{parsed("type", "Input should be a valid string")}},
		{"sizes", pointer("content.0.attachment.size", `"big"`), []expect{parsed("content", "Input should be a valid integer")}},
		{"negative sizes", pointer("content.0.attachment.size", `-1`), []expect{parsed("content", "Input should be greater than or equal to 0")}},
		{"booleans", pointer("type.coding.0.userSelected", `"yes"`), []expect{parsed("type", "Input should be a valid boolean")}},
		{"an id that is none", pointer("id", `"nothing"`), []expect{parsed("id", `String should match pattern '^(?=.{1,64}$)[A-Za-z0-9\.]+-[A-Za-z0-9]+[A-Za-z0-9\_\-]*$'`)}},
		{"a code with two spaces", pointer("status", `"a  b"`), []expect{parsed("status", `String should match pattern '[^\s]+(\s[^\s]+)*'`)}},
		{"an empty text", pointer("description", `""`), []expect{parsed("description", `String should match pattern '[ \r\n\t\S]+'`)}},
		{"a url with a space", pointer("content.0.attachment.url", `"a b"`), []expect{parsed("content", `String should match pattern '\S*'`)}},
		{"a relation without code and target", pointer("relatesTo", `[{}]`), []expect{parsed("relatesTo", "Field required"), parsed("relatesTo", "Field required")}},
		{"order", pointer("date", `"soon"`, "identifier", `5`, "content", `[]`, "status", ``, "resourceType", ``), []expect{
			parsed("resourceType", "Field required"), parsed("status", "Field required"),
			parsed("content", "List should have at least 1 item after validation, not 0"), parsed("identifier", "Input should be a valid array"),
			{400, "invalid", "MESSAGE_NOT_WELL_FORMED", "Request body could not be parsed (date: String should match pattern '*", "date"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s.call(t, producing("Y05868", "PUT", "/DocumentReference", c.body)).refused(t, c.want...)
		})
	}
	for date, good := range map[string]bool{
		"2020-02-29T00:00:00Z": true, "2020-02-29T00:00:00.123+01:00": true, "2016-12-31T23:59:60Z": true,
		"2020-02-30T00:00:00Z": false, "2020-02-29": false, "2020-02-29T00:00:00": false, "0000-01-01T00:00:00Z": false, "2020-02-29T00:00:00,5Z": false,
		"2020-02-29T00:00:00+14:00": true, "2020-02-29T00:00:00-14:30": false, "2020-02-29T00:00:00+23:00": false, "2020-02-29T1:00:00+01:00": false, "2020-02-29T1:00:00.5Z": false,
	} {
		a := s.call(t, producing("Y05868", "POST", "/DocumentReference", pointer("date", `"`+date+`"`)))
		if (a.status == 201) != good {
			t.Errorf("date %s: %s", date, a.text)
		}
	}
	if a := s.call(t, producing("Y05868", "PUT", "/DocumentReference", `{"identifier":[`+strings.Repeat(`1,`, 5000)+`1]}`)); len(a.body.Get("issue").List()) > 60 {
		t.Errorf("%d issues", len(a.body.Get("issue").List()))
	}
}

func TestValidation(t *testing.T) {
	s := newService()
	ods, number := "https://fhir.nhs.uk/Id/ods-organization-code", "https://fhir.nhs.uk/Id/nhs-number"
	stability := func(system, code, display, url string) string {
		return `[{"url":"` + url + `","valueCodeableConcept":{"coding":[{"system":"` + system + `","code":"` + code + `","display":"` + display + `"}]}}]`
	}
	const (
		goodSystem = "https://fhir.nhs.uk/England/CodeSystem/England-NRLContentStability"
		goodURL    = "https://fhir.nhs.uk/England/StructureDefinition/Extension-England-ContentStability"
		coding     = "content[0].extension[0].valueCodeableConcept.coding[0]."
		asid       = `{"identifier":{"system":"https://fhir.nhs.uk/Id/nhsSpineASID","value":"012345678910"}}`
	)
	resource := func(kind, text, member string) expect { return expect{400, kind, "INVALID_RESOURCE", text, member} }
	missing := func(name string) expect {
		return resource("required", "The required field '"+name+"' is missing", name)
	}
	for _, c := range []struct {
		name    string
		changes []string
		want    []expect
	}{
		{"valid", nil, nil},
		{"required, in order, and nothing else", []string{"category", "", "custodian", "", "subject", "", "type", "", "relatesTo", `[{"code":"x","target":{}}]`},
			[]expect{missing("custodian"), missing("type"), missing("subject"), missing("category")}},
		{"an empty category is none", []string{"category", "[]"}, []expect{missing("category")}},
		{"custodian without identifier ends it", []string{"custodian", "{}", "subject", "{}"},
			[]expect{resource("required", "Custodian must have an identifier", "custodian.identifier")}},
		{"subject without identifier ends it", []string{"subject", "{}", "category.0.coding", "[]"},
			[]expect{resource("required", "Subject must have an identifier", "subject.identifier")}},
		{"systems", []string{"custodian.identifier.system", `"a"`, "subject.identifier.system", ""}, []expect{
			{400, "invalid", "INVALID_IDENTIFIER_SYSTEM", "Provided custodian identifier system is not the ODS system (expected: '" + ods + "')", "custodian.identifier.system"},
			{400, "invalid", "INVALID_IDENTIFIER_SYSTEM", "Provided subject identifier system is not the NHS number system (expected '" + number + "')", "subject.identifier.system"}}},
		{"relations", []string{"relatesTo", `[{"code":"is","target":{}},{"code":"replaces","target":{"identifier":{}}}]`}, []expect{
			{400, "value", "INVALID_CODE_VALUE", "Invalid relatesTo code: is", "relatesTo[0].code"},
			{400, "required", "INVALID_IDENTIFIER_VALUE", "relatesTo code 'replaces' must have a target identifier", "relatesTo[1].target.identifier.value"}}},
		{"ssp without related", []string{"content.0.attachment.url", `"ssp://a"`}, []expect{resource("required",
			"Missing context.related. It must be provided and contain a single valid ASID identifier when content contains an SSP URL", "context.related")}},
		{"ssp without ASID", []string{"content.0.attachment.url", `"ssp://a"`, "context", `{"related":[{"identifier":{"value":"x"}}]}`}, []expect{resource("required",
			"Missing ASID identifier. context.related must contain a single valid ASID identifier when content contains an SSP URL", "context.related")}},
		{"ssp with ASID", []string{"content.0.attachment.url", `"ssp://a"`, "context", `{"related":[{"display":"a"},` + asid + `]}`}, nil},
		{"two ASIDs, without ssp", []string{"context", `{"related":[` + asid + `,` + asid + `]}`}, []expect{resource("invalid",
			"Multiple ASID identifiers provided. Only a single valid ASID identifier can be provided in the context.related.", "context.related")}},
		{"a short ASID, without ssp", []string{"context", `{"related":[{},{"identifier":{"system":"https://fhir.nhs.uk/Id/nhsSpineASID","value":"123"}}]}`}, []expect{
			{400, "value", "INVALID_IDENTIFIER_VALUE", "Invalid ASID value '123'. A single ASID consisting of 12 digits can be provided in the context.related field.", "context.related[1].identifier.value"}}},
		{"two categories", []string{"category.1", `{}`}, []expect{resource("invalid", "Invalid category length: 2 Category must only contain a single value", "category")}},
		{"three codings", []string{"category.0.coding", `[{},{},{}]`}, []expect{resource("invalid", "Invalid category coding length: 3 Category Coding must only contain a single value", "category[0].coding")}},
		{"category system", []string{"category.0.coding.0.system", `"X"`}, []expect{resource("value", "Invalid category system: X Category system must be 'http://snomed.info/sct'", "category[0].coding[0].system")}},
		{"no category system", []string{"category.0.coding.0.system", ``}, []expect{resource("value", "Invalid category system: None Category system must be 'http://snomed.info/sct'", "category[0].coding[0].system")}},
		{"category code", []string{"category.0.coding.0.code", `"1234"`}, []expect{resource("value",
			"Invalid category code: 1234 Category must be a member of the England-NRLRecordCategory value set (https://fhir.nhs.uk/England/CodeSystem/England-NRLRecordCategory)", "category[0].coding[0].code")}},
		{"category display", []string{"category.0.coding.0.display", `"Plan"`}, []expect{resource("value", "category code '734163000' must have a display value of 'Care plan'", "category[0].coding[0].display")}},
		{"stability", []string{"content.0.extension", stability(goodSystem, "static", "STATIC", goodURL)}, nil},
		{"stability of the second content, not asked for", []string{"content.1", `{"attachment":{"url":"a"},"extension":[{"url":"a"},{"url":"b"}]}`}, nil},
		{"stability of every content", []string{"content.0.extension", stability(goodSystem, "static", "static", goodURL), "content.1", `{"attachment":{"url":"a"}}`}, []expect{
			resource("invalid", "Invalid content extension length: 0 Extension must only contain a single value", "content[1].extension")}},
		{"two extensions", []string{"content.0.extension", `[{},{}]`}, []expect{resource("invalid", "Invalid content extension length: 2 Extension must only contain a single value", "content[0].extension")}},
		{"an extension without coding", []string{"content.0.extension", `[{"url":"a"}]`}, []expect{resource("required",
			"Missing content[0].extension[0].valueCodeableConcept.coding, extension must have at least one coding.", "content[0].extension.valueCodeableConcept.coding")}},
		{"stability system", []string{"content.0.extension", stability("X", "Y", "Z", "u")}, []expect{resource("value", "Invalid content extension system: X Extension system must be '"+goodSystem+"'", coding+"system")}},
		{"stability code", []string{"content.0.extension", stability(goodSystem, "Y", "Z", "u")}, []expect{resource("value", "Invalid content extension code: Y Extension code must be 'static' or 'dynamic'", coding+"code")}},
		{"stability display", []string{"content.0.extension", stability(goodSystem, "static", "dynamic", "u")}, []expect{resource("value",
			"Invalid content extension display: dynamic Extension display must be the same as code either 'static' or 'dynamic'", coding+"display")}},
		{"stability url", []string{"content.0.extension", stability(goodSystem, "static", "static", "u")}, []expect{resource("value", "Invalid content extension url: u Extension url must be '"+goodURL+"'", "content[0].extension[0].url")}},
		{"several rules, in their order", []string{"category.1", `{}`, "relatesTo", `[{"code":"is","target":{}}]`, "content.0.extension", `[{},{}]`, "subject.identifier.value", `"1"`}, []expect{
			{400, "value", "INVALID_CODE_VALUE", "Invalid relatesTo code: is", "relatesTo[0].code"},
			resource("invalid", "Invalid category length: 2 Category must only contain a single value", "category"),
			resource("invalid", "Invalid content extension length: 2 Extension must only contain a single value", "content[0].extension")}},
		{"not validated", []string{"status", `"superseded"`, "type.coding.0.display", `"odd"`, "author.0.identifier.system", `"odd"`, "securityLabel", `[{"text":"odd"}]`}, nil},
		{"invalid FHIR", []string{"docStatus", `"odd"`, "context", `{"period":{"start":"2024","end":"2023"}}`}, []expect{
			resource("value", "docStatus must be one of: preliminary, final, amended, entered-in-error", "docStatus"),
			resource("value", "context.period must not end before it starts", "context.period")}},
		{"invalid contained resource", []string{"contained", `[{"resourceType":"Patient","shoe":4,"active":"yes"}]`}, []expect{
			resource("value", "contained[0].active must be true or false", "contained[0].active")}},
		{"a number without check digit", []string{"subject.identifier.value", `"1234567890"`}, []expect{
			{400, "invalid", "INVALID_NHS_NUMBER", "The NHS number of the provided DocumentReference is invalid", "subject.identifier.value"}}},
		{"no type coding", []string{"type", `{}`}, []expect{resource("invalid", "Invalid type coding length: 0 Type Coding must only contain a single value", "type.coding")}},
		{"two type codings", []string{"type.coding.1", `{}`}, []expect{resource("invalid", "Invalid type coding length: 2 Type Coding must only contain a single value", "type.coding")}},
		{"type system", []string{"type.coding.0.system", `"X"`}, []expect{{400, "code-invalid", "INVALID_CODE_SYSTEM", "Invalid type system: X Type system must be 'http://snomed.info/sct' or 'https://nicip.nhs.uk'", "type.coding[0].system"}}},
		{"no author", []string{"author", ``}, []expect{resource("invalid", "Invalid author length: 0 Author must only contain a single value", "author")}},
		{"two authors", []string{"author.1", `{}`}, []expect{resource("invalid", "Invalid author length: 2 Author must only contain a single value", "author")}},
		{"no url", []string{"content.0.attachment", `{}`}, []expect{missing("content[0].attachment.url")}},
		{"another's custodian", []string{"custodian.identifier.value", `"X26"`}, []expect{{400, "invalid", "BAD_REQUEST",
			"The custodian of the provided DocumentReference does not match the expected ODS code for this organisation", "custodian.identifier.value"}}},
		{"a type that nobody knows", []string{"type.coding.0.code", `"1"`}, []expect{{403, "forbidden", "AUTHOR_CREDENTIALS_ERROR",
			"The type of the provided DocumentReference is not in the list of allowed types for this organisation", "type.coding[0].code"}}},
		{"a category of another type", []string{"category.0.coding.0", `{"system":"http://snomed.info/sct","code":"1102421000000108","display":"Observations"}`}, []expect{{400, "invalid", "BAD_REQUEST",
			"The Category code of the provided document 'http://snomed.info/sct|1102421000000108' must match the allowed category for pointer type 'http://snomed.info/sct|736253002' with a category value of 'http://snomed.info/sct|734163000'", "category.coding[0].code"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := s.call(t, producing("Y05868", "POST", "/DocumentReference", pointer(t, "Y05868", "Y05868-1", ada, c.changes...)))
			if c.want == nil {
				a.succeeded(t, 201, "RESOURCE_CREATED")
				return
			}
			a.refused(t, c.want...)
		})
	}
	t.Run("an upsert's id comes before its custodian", func(t *testing.T) {
		s.call(t, producing("Y05868", "PUT", "/DocumentReference", pointer(t, "X26", "X26-1", ada))).refused(t, expect{400, "invalid", "BAD_REQUEST",
			"The id of the provided DocumentReference does not include the expected ODS code for this organisation", ""})
	})
	t.Run("every known type has its category", func(t *testing.T) {
		for system, codes := range map[string][]string{"http://snomed.info/sct": {"736253002", "1363501000000100", "824321000000109"}, "https://nicip.nhs.uk": {"MAULR", "MAXIB"}} {
			categories := map[string]string{"736253002": "734163000|Care plan", "1363501000000100": "1102421000000108|Observations", "824321000000109": "823651000000106|Clinical note",
				"MAULR": "721981007|Diagnostic studies report", "MAXIB": "103693007|Diagnostic procedure"}
			for _, code := range codes {
				category, display, _ := strings.Cut(categories[code], "|")
				s.call(t, producing("Y05868", "POST", "/DocumentReference", pointer(t, "Y05868", "", ada, "type.coding.0.system", `"`+system+`"`, "type.coding.0.code", `"`+code+`"`,
					"category.0.coding.0.code", `"`+category+`"`, "category.0.coding.0.display", `"`+display+`"`))).succeeded(t, 201, "RESOURCE_CREATED")
			}
		}
	})
}
