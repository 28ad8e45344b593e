package validate

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

const (
	ada     = `{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000018"}`
	bob     = `{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000026"}`
	nowhere = `{"reference":"urn:uuid:nowhere"}`
)

func parse(t testing.TB, text string) *fhir.Value {
	t.Helper()
	v, err := fhir.ParseJSON([]byte(text))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

func resource(kind, fields string) string { return `{"resourceType":"` + kind + `",` + fields + `}` }

func patient(fields string) string { return resource("Patient", fields) }

func observation(fields string) string {
	return resource("Observation", `"status":"final","code":{"text":"Weight"},`+fields)
}

func request(fields string) string {
	return resource("MedicationRequest", `"status":"active","intent":"order","medicationCodeableConcept":{"text":"Aspirin"},`+fields)
}

// bundle gives the resources the full URLs urn:uuid:0, urn:uuid:1 and so on.
func bundle(resources ...string) string {
	entries := make([]string, len(resources))
	for i, r := range resources {
		entries[i] = fmt.Sprintf(`{"fullUrl":"urn:uuid:%d","resource":%s}`, i, r)
	}
	return resource("Bundle", `"type":"collection","entry":[`+strings.Join(entries, ",")+`]`)
}

func period(start, end string) string {
	return observation(`"effectivePeriod":{"start":"` + start + `","end":"` + end + `"}`)
}

func TestRules(t *testing.T) {
	t.Parallel()
	composition := func(author, entry string) string {
		return resource("Composition", `"status":"final","type":{"text":"a"},"date":"2020","title":"a","author":[`+author+
			`],"section":[{"section":[{"entry":[`+entry+`]}]}]`)
	}
	routed := func(identifier string) string {
		return resource("Basic", `"code":{"text":"a"},"extension":[{"url":"https://fhir.nhs.uk/STU3/StructureDefinition`+routingExtension+
			`","extension":[{"url":"nhsNumber","valueIdentifier":`+identifier+`}]}]`)
	}
	const first = `{"reference":"urn:uuid:0"}`
	// want is the start of the only fault, or "" for a valid resource.
	tests := []struct{ name, resource, want string }{
		{"not an object", `[]`, "Resource must be an object"},
		{"no type", `{"id":"a"}`, "Resource.resourceType is missing"},
		{"a data type", resource("HumanName", `"text":"a"`), "Resource.resourceType is not a resource type of FHIR R4"},
		{"unknown field", patient(`"name":[{"text":"a"},{"shoe":4}]`), "Patient.name[1].shoe is not a field of HumanName"},
		{"a number as a field", patient(`"9990000018":1`), "Patient has a field that Patient does not define"},
		{"resourceType in a data type", patient(`"name":[{"resourceType":"a"}]`), "Patient.name[0].resourceType is not a field"},
		{"list for one", patient(`"gender":["male"]`), "Patient.gender must be a single value"},
		{"one for a list", patient(`"name":{"text":"a"}`), "Patient.name must be a list"},
		{"list in a list", patient(`"name":[[{"text":"a"}]]`), "Patient.name[0] must be an object"},
		{"null", patient(`"gender":null`), "Patient.gender must not be null"},
		{"null item", patient(`"name":[{"given":["a",null]}]`), "Patient.name[0].given[1] must not be null"},
		{"empty string", patient(`"name":[{"family":""}]`), "Patient.name[0].family must not be empty"},
		{"empty object", patient(`"maritalStatus":{}`), "Patient.maritalStatus must not be empty"},
		{"empty list", patient(`"name":[]`), ""},
		{"number for a string", patient(`"name":[{"family":1}]`), "Patient.name[0].family must be a string"},
		{"quoted boolean", patient(`"active":"true"`), "Patient.active must be true or false"},
		{"quoted integer", patient(`"multipleBirthInteger":"2"`), "Patient.multipleBirthInteger must be an integer"},
		{"two forms", patient(`"deceasedBoolean":true,"deceasedDateTime":"2020"`), "Patient.deceasedDateTime is a second form of deceased[x]"},
		{"two forms, one extended", patient(`"deceasedBoolean":true,"_deceasedDateTime":{"id":"a"},"deceasedDateTime":"2020"`), "Patient._deceasedDateTime is a second form"},
		{"extended choice", patient(`"deceasedBoolean":true,"_deceasedBoolean":{"id":"a"}`), ""},
		{"aligned lists", patient(`"name":[{"given":[null,"b"],"_given":[{"id":"a"},null]}]`), ""},
		{"extras of a complex type", patient(`"_name":[{"id":"a"}]`), "Patient._name is not a field"},
		{"invalid extras", patient(`"_gender":{"extension":[{"valueCode":"a"}]}`), "Patient._gender.extension[0].url is missing"},
		{"unknown extension", patient(`"extension":[{"url":"https://example.org/a","valueString":"b"}]`), ""},
		{"mandatory", resource("Observation", `"status":"final"`), "Observation.code is missing"},
		{"mandatory, with only an extension", resource("Observation", `"_status":{"id":"a"},"code":{"text":"a"}`), ""},
		{"mandatory choice", resource("MedicationDispense", `"status":"completed"`), "MedicationDispense.medication[x] is missing"},
		{"mandatory list", resource("OperationOutcome", `"issue":[]`), "OperationOutcome.issue is missing"},
		{"code", patient(`"gender":"F"`), "Patient.gender must be one of: male, female, other, unknown"},
		{"code of symbols", observation(`"valueQuantity":{"comparator":"<="}`), ""},
		{"contained", patient(`"contained":[` + resource("Device", `"lotNumber":1`) + `]`), "Patient.contained[0].lotNumber must be a string"},
		{"entry", bundle(patient(`"id":"a"`), patient(`"active":1`)), "Patient.active must be true or false (in Bundle.entry[1].resource)"},
		{"nested entry", bundle(bundle(patient(`"active":1`))), "Patient.active must be true or false (in Bundle.entry[0].resource.entry[0].resource)"},

		{"backward period", period("2020-02-02", "2020-02-01"), "Observation.effectivePeriod must not end before"},
		{"period within its last day", period("2020-02-02T10:00:00Z", "2020-02-02"), ""},
		{"period within its last year", period("2020-02-02", "2020"), ""},
		{"period in order as instants", period("2020-02-02T10:00:00+02:00", "2020-02-02T09:00:00Z"), ""},
		{"period backward as instants", period("2020-02-02T09:00:00-02:00", "2020-02-02T10:00:00Z"), "Observation.effectivePeriod"},
		{"period backward by a fraction", period("2020-02-02T09:00:00.5Z", "2020-02-02T09:00:00.25Z"), "Observation.effectivePeriod"},
		{"period in order in British time", period("2020-06-02", "2020-06-01T23:30:00Z"), ""},

		{"negative amount", request(`"subject":` + first + `,"dispenseRequest":{"quantity":{"value":-0.5}}`), "MedicationRequest.dispenseRequest.quantity.value must not be negative"},
		{"negative duration", request(`"subject":` + first + `,"dispenseRequest":{"expectedSupplyDuration":{"value":-1}}`), "MedicationRequest.dispenseRequest.expectedSupplyDuration.value"},
		{"negative zero", request(`"subject":` + first + `,"dispenseRequest":{"quantity":{"value":-0.0e5}}`), ""},
		{"negative measurement", observation(`"valueQuantity":{"value":-2}`), ""},

		{"local reference", observation(`"subject":{"reference":"#p"},"contained":[` + patient(`"id":"p","link":[{"type":"seealso","other":{"reference":"#"}}]`) + `]`), ""},
		{"dangling local reference", observation(`"device":{"reference":"#d"}`), "Observation.device.reference does not name a contained resource"},
		{"local reference into another entry", bundle(observation(`"contained":[`+patient(`"id":"p"`)+`]`), observation(`"subject":{"reference":"#p"}`)), "Observation.subject.reference"},
		{"subject", bundle(patient(`"id":"a"`), observation(`"subject":`+first)), ""},
		{"dangling subject", bundle(observation(`"subject":` + nowhere)), "Observation.subject.reference is not the fullUrl"},
		{"dangling requester", bundle(request(`"subject":` + first + `,"requester":` + nowhere)), "MedicationRequest.requester.reference"},
		{"dangling author", bundle(composition(nowhere, first)), "Composition.author[0].reference"},
		{"dangling section entry", bundle(composition(first, nowhere)), "Composition.section[0].section[0].entry[0].reference"},
		{"other dangling references", bundle(observation(`"encounter":` + nowhere + `,"contained":[` + request(`"subject":`+nowhere+`,"requester":`+nowhere) + `]`)), ""},

		{"one person", bundle(observation(`"subject":{"identifier":`+strings.Replace(ada, "9990000018", "999 000 0018", 1)+`}`), patient(`"identifier":[`+ada+`]`), routed(ada)), ""},
		{"two numbers of a patient", patient(`"identifier":[` + ada + `,` + bob + `]`), "Patient.identifier[1].value differs"},
		{"another subject", bundle(observation(`"subject":{"identifier":`+bob+`}`), patient(`"identifier":[`+ada+`]`)), "Observation.subject.identifier.value differs from the NHS number in Patient.identifier"},
		{"another contained subject", observation(`"contained":[` + observation(`"subject":{"identifier":`+bob+`}`) + `],"subject":{"identifier":` + ada + `}`), "Observation.contained[0].subject.identifier.value differs"},
		{"another routing number", bundle(routed(bob), patient(`"identifier":[`+ada+`]`)), "Basic.extension[0].extension('nhsNumber').valueIdentifier.value differs"},
		{"another performer", observation(`"subject":{"identifier":` + ada + `},"performer":[{"identifier":` + bob + `}]`), ""},
	}
	for _, test := range tests {
		faults := Rules{Release: schema.R4}.Check(parse(t, test.resource))
		if test.want == "" && faults != nil || test.want != "" && (len(faults) != 1 || !strings.HasPrefix(faults[0].String(), test.want)) {
			t.Errorf("%s: got %q, want %q", test.name, faults.Error(), test.want)
		}
		if len(faults) == 1 && faults[0].Missing != strings.Contains(test.want, "is missing") {
			t.Errorf("%s: Missing is %t", test.name, faults[0].Missing)
		}
	}
}

func TestFormats(t *testing.T) {
	t.Parallel()
	tests := []struct{ field, valid, invalid string }{
		{"valueInteger", `0|-5|2147483647|-2147483648`, `1.0|1e2|2147483648|true`},
		{"valuePositiveInt", `1`, `0|-1`},
		{"valueUnsignedInt", `0`, `-1`},
		{"valueDecimal", `1.50|-1e400`, `"1"`},
		{"valueCode", `"a"|"a b"`, `" a"|"a "|"a  b"`},
		{"valueId", `"a-1.B"`, `"a_b"|"` + strings.Repeat("a", 65) + `"`},
		{"valueUri", `"a:b"`, `"a b"|"a\n"`},
		{"valueOid", `"urn:oid:1.2.0.30"`, `"1.2"|"urn:oid:3.1"|"urn:oid:1.02"|"urn:oid:1."|"urn:oid:1.2x3"`},
		{"valueUuid", `"urn:uuid:c757873d-ec9a-4326-a141-556f43239520"`, `"urn:uuid:C757873D-ec9a-4326-a141-556f43239520"|"urn:uuid:1"`},
		{"valueBase64Binary", `"YQ=="|"YWJj\nYQ=="`, `"YQ"|"Y Q=="|" "|"YQ-_"`},
		{"valueDate", `"2020"|"2020-02"|"2020-02-29"`, `"0000"|"2021-02-29"|"2020-13"|"2020-04-31"|"2020-1-1"|"01/02/2020"|"2020-02-02T10:00:00Z"`},
		{"valueDateTime", `"2020"|"2020-02-02T23:59:60.123Z"|"2017-11-01T16:02:04+58:00"`,
			`"2020-02-02T10:00:00"|"2020-02-02T10:00Z"|"2020-02-30T10:00:00Z"|"2020-02-02T24:00:00Z"|"2020-02-02T10:00:00.Z"|"2020-02-02 10:00:00Z"|"2020-02-02T10:00:00+0100"`},
		{"valueInstant", `"2020-02-02T10:00:00-05:00"`, `"2020-02-02"`},
		{"valueTime", `"10:00:00"|"10:00:00.5"`, `"10:00"|"10:60:00"|"10:00:00Z"`},
	}
	for _, test := range tests {
		for values, want := range map[string]int{test.valid: 0, test.invalid: 1} {
			for value := range strings.SplitSeq(values, "|") {
				faults := Resource(schema.R4, parse(t, patient(`"extension":[{"url":"u","`+test.field+`":`+value+`}]`)))
				if len(faults) != want {
					t.Errorf("%s %s: got %q, want %d faults", test.field, value, faults.Error(), want)
				}
			}
		}
	}
}

// TestExceptions checks that each option of Rules accepts what it should, and only that.
func TestExceptions(t *testing.T) {
	t.Parallel()
	isDraft := func(v *fhir.Value) bool { return v.Get("status").Str() == "preliminary" }
	tests := []struct {
		rules              Rules
		accepted, rejected string
	}{
		{Rules{QuotedScalars: true}, patient(`"active":"true","multipleBirthInteger":"6"`), patient(`"active":"yes"`)},
		{Rules{QuotedScalars: true}, patient(`"multipleBirthInteger":"-6"`), patient(`"multipleBirthInteger":"+6"`)},
		{Rules{QuotedScalars: true}, patient(`"active":"false"`), observation(`"valueQuantity":{"value":"1"}`)},
		{Rules{EmptyStrings: true}, patient(`"gender":"","name":[{"given":["","a"]},{"text":""}]`), resource("Basic", `"code":{"text":""}`)},
		{Rules{AnyID: true}, patient(`"id":"a_b"`), patient(`"contained":[` + patient(`"id":"a_b"`) + `]`)},
		{Rules{ShortLastUpdated: true}, patient(`"meta":{"lastUpdated":"2020-02-02T10:00+00:00"}`), observation(`"issued":"2020-02-02T10:00+00:00"`)},
		{Rules{ShortLastUpdated: true}, patient(`"meta":{"lastUpdated":"2020-02-02T10:00:00"}`), patient(`"meta":{"lastUpdated":"2020-02-30T10:00"}`)},
		{Rules{ShortLastUpdated: true}, patient(`"meta":{"lastUpdated":"2020-02-02"}`), patient(`"meta":{"lastUpdated":"2020-02-02T10"}`)},
		{Rules{SeveralNumbers: true}, patient(`"identifier":[` + ada + `,` + bob + `]`), patient(`"identifier":` + ada)},
		{Rules{Optional: []Field{{Path: "Observation.code", When: isDraft}}}, resource("Observation", `"status":"preliminary"`), resource("Observation", `"status":"final"`)},
	}
	for _, test := range tests {
		test.rules.Release = schema.R4
		if faults := test.rules.Check(parse(t, test.accepted)); faults != nil {
			t.Errorf("%s: %v", test.accepted, faults)
		}
		if (Rules{Release: schema.R4}).Check(parse(t, test.accepted)) == nil {
			t.Errorf("%s needs no exception", test.accepted)
		}
		if test.rules.Check(parse(t, test.rejected)) == nil {
			t.Errorf("%s is accepted", test.rejected)
		}
	}
}

func TestResolve(t *testing.T) {
	t.Parallel()
	rules := Rules{Release: schema.R4, Resolve: []Field{{Path: "PractitionerRole.organization"}}}
	role := func(target string) string {
		return resource("PractitionerRole", `"organization":{"reference":"urn:uuid:`+target+`"}`)
	}
	for _, size := range []int{1, 100} { // a long list is indexed
		faults := rules.Check(parse(t, bundle(append(slices.Repeat([]string{role("1")}, size), role("x"))...)))
		if len(faults) != 1 || faults[0].Within != fmt.Sprintf("Bundle.entry[%d].resource", size) {
			t.Errorf("%d entries: %v", size, faults)
		}
	}
}

func TestReleasesDiffer(t *testing.T) {
	t.Parallel()
	body := []byte(resource("Immunization", `"status":"completed","notGiven":false,"primarySource":true,"vaccineCode":{"text":"a"},"patient":`+nowhere))
	if err := JSON(schema.STU3, body); err != nil {
		t.Error(err)
	}
	var faults Faults
	if err := JSON(schema.R4, body); !errors.As(err, &faults) || !slices.Equal(faults.Paths(), []string{"Immunization.notGiven", "Immunization.occurrence[x]"}) {
		t.Errorf("got %v", err)
	}
	if err := JSON(schema.R4, body[1:]); !errors.As(err, new(*fhir.SyntaxError)) {
		t.Errorf("got %v", err)
	}
}

func TestReject(t *testing.T) {
	t.Parallel()
	faults := Faults{{Path: "Patient.gender", Reason: "is missing"}}
	newIssue := func(f Faults) *fhir.Issue { return &fhir.Issue{Status: 400, Text: f.Error()} }
	vague, precise := &fhir.Issue{Status: 400, Text: "own"}, &fhir.Issue{Status: 400, Expression: []string{"Patient.id"}}
	tests := []struct {
		faults    Faults
		own, want error
	}{
		{nil, nil, nil},
		{nil, vague, vague},
		{faults, nil, &fhir.Issue{Status: 400, Text: "Patient.gender is missing", Expression: []string{"Patient.gender"}, Cause: faults}},
		{faults, vague, &fhir.Issue{Status: 400, Text: "own", Expression: []string{"Patient.gender"}, Cause: faults}},
		{faults, precise, precise},
		{faults, &fhir.Issue{Status: 403}, &fhir.Issue{Status: 403}},
		{faults, errors.ErrUnsupported, errors.ErrUnsupported},
	}
	for i, test := range tests {
		if got := test.faults.Reject(test.own, newIssue); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%d: got %#v, want %#v", i, got, test.want)
		}
	}
	if vague.Expression != nil {
		t.Error("the service's issue was modified")
	}
}

func TestDropUnknown(t *testing.T) {
	t.Parallel()
	v := parse(t, patient(`"colour":"red","name":[{"shoe":4},{"text":"a","shoe":5},{}],"address":[{"shoe":6}],"photo":[],`+
		`"maritalStatus":{"shoe":7},"_gender":{"id":"g","shoe":8},"contained":[`+resource("Device", `"shoe":9`)+`]`))
	DropUnknown(schema.R4, v)
	want := patient(`"name":[{"text":"a"},{}],"photo":[],"_gender":{"id":"g"},"contained":[{"resourceType":"Device"}]`)
	if got := string(v.JSON()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDropEmptyStrings(t *testing.T) {
	t.Parallel()
	v := parse(t, patient(`"gender":"","name":[{"text":""},{"given":["","a"]}],"address":[{"line":[""]}]`))
	DropEmptyStrings(v)
	if got, want := string(v.JSON()), patient(`"name":[{"given":["a"]}]`); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLimits(t *testing.T) {
	t.Parallel()
	if faults := Resource(schema.R4, parse(t, patient(`"name":[`+strings.Repeat("1,", 1000)+`1]`))); len(faults) != MaxFaults {
		t.Errorf("got %d faults", len(faults))
	}
	for _, name := range []string{"extension", "contained"} {
		cycle := fhir.Object("resourceType", "Patient")
		if name == "extension" {
			cycle = fhir.Object("url", "u")
		}
		cycle.Set(name, fhir.Array(cycle))
		faults := Rules{Release: schema.R4, EmptyStrings: true}.Check(fhir.Object("resourceType", "Patient", name, fhir.Array(cycle)))
		if len(faults) != 1 || faults[0].Reason != "is nested too deeply" {
			t.Errorf("%s: got %v", name, faults)
		}
	}
}

// FuzzCheck checks that any JSON gives a bounded list of faults that quote no NHS number and leave the value unchanged,
// and that the exceptions never reject more than the strict rules do.
func FuzzCheck(f *testing.F) {
	f.Add(bundle(patient(`"identifier":[`+ada+`],"name":[{"given":[null,"b"],"_given":[{"id":"a"},null]}]`), observation(`"subject":{"identifier":`+bob+`}`)))
	f.Add(period("2020-02-02T09:00:00.5+58:00", "2020-02-02T09:00:60Z"))
	f.Add(request(`"subject":{"reference":"#p"},"contained":[` + patient(`"id":"p","9990000018":1`) + `],"dispenseRequest":{"quantity":{"value":-1}}`))
	f.Add(patient(`"meta":{"lastUpdated":"2020-02-02T10:00"},"multipleBirthInteger":"2","extension":[{"url":"u","valueOid":"urn:oid:1.2"}]`))
	number := regexp.MustCompile(`\d{10}`)
	limits := strings.NewReplacer("2147483647", "", "2147483648", "")
	f.Fuzz(func(t *testing.T, text string) {
		v, err := fhir.ParseJSON([]byte(text))
		if err != nil {
			return
		}
		before := string(v.JSON())
		for _, release := range []*schema.Release{schema.R4, schema.STU3} {
			strict := Rules{Release: release}.Check(v)
			lenient := Rules{Release: release, QuotedScalars: true, EmptyStrings: true, AnyID: true, ShortLastUpdated: true}.Check(v)
			if len(strict) > MaxFaults || number.MatchString(limits.Replace(strict.Error())) || strict == nil && lenient != nil {
				t.Fatalf("strict: %v; lenient: %v", strict, lenient)
			}
		}
		if string(v.JSON()) != before {
			t.Fatal("the value was changed")
		}
		DropUnknown(schema.R4, v)
		for _, fault := range Resource(schema.R4, v) {
			if strings.HasPrefix(fault.Reason, "is not a field of") {
				t.Fatalf("after DropUnknown: %v", fault)
			}
		}
	})
}
