package immunisations

import (
	"errors"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

var testNow = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// edited returns a testdata file after edits. "path=JSON" sets a field, and a bare path deletes it.
func edited(t testing.TB, file string, edits ...string) []byte {
	t.Helper()
	body, err := os.ReadFile("testdata/" + file)
	for _, edit := range edits {
		if path, value, sets := strings.Cut(edit, "="); err == nil && sets {
			body, err = sjson.SetRawBytes(body, path, []byte(value))
		} else if err == nil {
			body, err = sjson.DeleteBytes(body, path)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return body
}

func diagnostics(t testing.TB, err error) string {
	t.Helper()
	issue := &fhir.Issue{}
	if err != nil && !errors.As(err, &issue) {
		t.Fatal(err)
	}
	return issue.Diagnostics
}

func TestValidation(t *testing.T) {
	const (
		nurse    = `contained.1={"resourceType":"Practitioner","id":"n","name":[{"family":"Reed"}]}`
		byNurse  = `performer.1={"actor":{"reference":"#n"}}`
		coded    = ".coding[?(@.system=='http://snomed.info/sct')].code"
		datetime = " must be a valid datetime in one of the following formats:*"
		dose     = "protocolApplied.0.doseNumberPositiveInt"
	)
	for _, c := range []struct{ edits, want string }{ // a trailing * in want matches any suffix
		{"", ""},
		{nurse + " ; " + byNurse, ""},
		{`occurrenceDateTime="2026-11-20" ; recorded="2026-11-20T06:59:59.25-05:00" ; expirationDate="2031-01-01"`, ""},
		{dose + ` ; protocolApplied.0.doseNumberString="booster"`, ""},
		{`contained.0.name.0.family="` + strings.Repeat("é", 35) + `"`, ""},

		{"contained ; status=1", "contained is a mandatory field"},
		{"contained={}", "contained must be an array"},
		{`contained.0.resourceType="Device"`, "contained must contain only Patient and Practitioner resources; contained must contain exactly one Patient resource"},
		{nurse + ` ; contained.2={"resourceType":"Practitioner"}`, "contained must contain a maximum of one Practitioner resource"},
		{"contained.0.id", "The contained Patient resource must have an 'id' field"},
		{nurse + ` ; contained.1.id="pat"`, "ids must not be duplicated amongst contained resources"},

		{"identifier ; status=1", "identifier is a mandatory field"},
		{"extension ; status=1", "extension is a mandatory field"},
		{`resourceType="Patient"`, "This service only accepts FHIR Immunization Resources (i.e. resourceType must equal 'Immunization')"},
		{"note=1 ; contained.0.telecom=[]", "note is not an allowed element of the Immunization resource for this service; telecom is not an allowed element of the Patient resource for this service"},
		{"patient", "patient.reference must be a single reference to a contained Patient resource"},
		{`patient.reference="#x"`, "The reference '#x' does not match the id of the contained Patient resource"},
		{byNurse, "performer must not contain internal references when there is no contained Practitioner resource"},
		{nurse, "contained Practitioner resource id 'n' must be referenced from performer"},
		{`contained.0.identifier.0.value="999167984"`, numberPath + " must be 10 characters"},
		{`contained.0.identifier.0.value="9991679848"`, numberPath + " is not a valid NHS number"},
		{`contained.0.identifier.1={}`, patientPath + ".identifier must be an array of length 1"},
		{`contained.0.name.0.given=["a","b","c","d","e","f"]`, patientPath + ".name[0].given must be an array of maximum length 5"},
		{`contained.0.name.0.given=["` + strings.Repeat("a", 181) + `"]`, patientPath + ".name[0].given[0] must be 180 or fewer characters"},
		{`contained.0.name.0.family="` + strings.Repeat("a", 36) + `"`, patientPath + ".name[0].family must be 35 or fewer characters"},
		{`contained.0.name=[]`, patientPath + ".name must be a non-empty array"},
		{`contained.0.birthDate="1988-05"`, patientPath + `.birthDate must be a valid date string in the format "YYYY-MM-DD"`},
		{`contained.0.birthDate="2026-11-21"`, patientPath + ".birthDate must not be in the future"},
		{`contained.0.gender="f"`, patientPath + ".gender must be one of the following: male, female, other, unknown"},
		{`contained.0.address.0.postalCode=" "`, patientPath + ".address[0].postalCode must be a non-empty string"},
		{`occurrenceDateTime="2026-11-20T12:00:01+00:00"`, "occurrenceDateTime" + datetime},
		{`occurrenceDateTime="2026-11-01T12:00:00+02:00"`, "occurrenceDateTime" + datetime},
		{`recorded="2026-11-01T12:00:00"`, "recorded" + datetime},
		{`recorded="2026-11"`, "recorded" + datetime},
		{"performer", "There must be exactly one performer.actor[?@.type=='Organization'] with type 'Organization'"},
		{`lotNumber=7 ; primarySource="yes" ; status="not-done"`, "status must be one of the following: completed; primarySource must be a boolean; lotNumber must be a string"},
		{dose + "=10", "protocolApplied[0].doseNumberPositiveInt must be an integer in the range 1 to 9"},
		{dose + "=1.5", "protocolApplied[0].doseNumberPositiveInt must be a positive integer"},
		{"protocolApplied", "protocolApplied[0].targetDisease is a mandatory field"},
		{`site={"coding":[{"system":"s"},{"system":"s"}]}`, "site.coding[?(@.system=='s')] must be unique"},
		{`route={"coding":[{"system":"http://snomed.info/sct","code":"78421000"},{"system":"s"},{"system":"http://snomed.info/sct"},{"system":"s"}]}`, "route.coding[?(@.system=='s')] must be unique"},
		{`doseQuantity={"value":"0.5"} ; meta=1`, "doseQuantity.value must be a number; meta must be an object"},
		{`vaccineCode.coding.0.system="http://snomed.info/sct"`, "vaccineCode" + coded + " is not a valid snomed code"},
		{`extension.0.valueCodeableConcept.coding.0.code="822851000000103"`, "extension[?(@.url=='" + procedureURL + "')].valueCodeableConcept" + coded + " is not a valid snomed code"},

		{`protocolApplied.0.targetDisease.1={"coding":[{"system":"http://snomed.info/sct","code":"14189004"}]} ; recorded`,
			"protocolApplied[0].targetDisease[*]" + coded + " - ['6142004', '14189004'] is not a valid combination of disease codes for this service"},

		{"contained.0.identifier", ""},
		{"contained.0.identifier.0.value", ""},
		{`contained.0.identifier.0.system="urn:other"`, numberPath + " is a mandatory field"},
		{`contained.0.name=[{"given":["Addie"]},{"family":"Reed","given":["Ada"]}]`, ""},
		{`contained.0.name=[{"given":["Addie"]},{"family":"Reed"}]`, patientPath + ".name[0].family is a mandatory field"},
		{"recorded ; location.identifier.system ; contained.0.gender", patientPath + ".gender is a mandatory field; recorded is a mandatory field; location.identifier.system is a mandatory field"},
		{dose, "protocolApplied[0].doseNumberPositiveInt is a mandatory field"},
	} {
		resource, err := parse(edited(t, "immunization.json", slices.DeleteFunc(strings.Split(c.edits, " ; "), func(s string) bool { return s == "" })...))
		if err != nil {
			t.Fatal(c.edits, err)
		}
		d, err := validate(resource, builtInTypes, testNow)
		got := strings.TrimPrefix(diagnostics(t, err), "Validation errors: ")
		if start, open := strings.CutSuffix(c.want, "*"); got != c.want && !(open && strings.HasPrefix(got, start)) {
			t.Errorf("%s:\n got %s\nwant %s", c.edits, got, c.want)
		}
		if err == nil && ((d.person == "9991679847") == strings.HasPrefix(c.edits, "contained.0.identifier") || d.vaccine != "FLU") {
			t.Errorf("%s: %s", c.edits, d.vaccine)
		}
	}
}

func TestCheckedName(t *testing.T) {
	t.Parallel()
	for want, lists := range map[string][]string{ // ! makes a name complete
		"name[0]": {`{},{}`, `{!},{!}`, `{"use":"old",!},{"use":"old",!}`, `{"period":{"end":"2026-11-04"},!},{!}`, `{},{"period":{"end":"2020"},!}`},
		"name[1]": {`{"given":["a"]},{!}`, `{!},{"use":"official",!}`, `{"use":"old",!},{!}`, `{"use":"official"},{"use":"old",!}`,
			`{"use":"official","period":{"end":"2026-11-03"},!},{!}`, `{"use":"official","period":{"start":"2026-11-05"},!},{!}`},
	} {
		for _, names := range lists {
			person, err := fhir.ParseJSON([]byte(`{"name":[` + strings.ReplaceAll(names, "!", `"family":"f","given":["g"]`) + `]}`))
			if err != nil {
				t.Fatal(err)
			}
			if got := checkedName(element{value: person, faults: new([]string)}, "2026-11-04T10:20:00+00:00").path; got != want {
				t.Errorf("%s: %s, want %s", names, got, want)
			}
		}
	}
}

// Each type is found by its diseases in any order, and the check digit detects any single wrong digit.
func TestBuiltInTypes(t *testing.T) {
	for name, codes := range builtInTypes {
		reversed := slices.Clone(codes)
		slices.Reverse(reversed)
		if builtInTypes.against(reversed) != name {
			t.Errorf("%s is not found", name)
		}
		for _, code := range codes {
			for place := range code {
				for digit := byte('0'); digit <= '9'; digit++ {
					if other := code[:place] + string(digit) + code[place+1:]; isSNOMED(other) != (other == code) {
						t.Errorf("%s, of %s: %t", other, code, isSNOMED(other))
					}
				}
			}
		}
	}
	if len(builtInTypes) != 19 {
		t.Error(len(builtInTypes))
	}
}

func TestSearchParameters(t *testing.T) {
	const person = "patient.identifier=https://fhir.nhs.uk/Id/nhs-number|9991679847&"
	const flu = person + "-immunization.target=FLU&"
	may := permissionsOf(access.Caller{Mode: access.Application, Scopes: []string{"imms:FLU.S", "imms:MMR.CS", "imms:MMRV.S", "imms:HPV.CRUD"}}, false)
	for _, c := range []struct{ query, want string }{ // want is an error prefix, or the types and warnings
		{flu + "-immunization.target=HPV", "Parameters may not be duplicated."},
		{"", "No parameter provided."},
		{flu + "target-disease=x", "Search parameter target-disease cannot be used"},
		{flu + "identifier=a|b", "Search parameter should have either"},
		{"identifier=a", "Search parameter identifier must have one value"},
		{"identifier=a|b c", "Search parameter identifier must have one value"},
		{"identifier=a|b,c|d", "Search parameter identifier must have one value"},
		{"identifier=a|b&_elements=id,status", "_elements must be one or more"},
		{"-immunization.target=FLU", "Search parameter patient.identifier must have one value."},
		{"patient.identifier=9991679847", "patient.identifier must be in the format"},
		{strings.Replace(flu, "847", "848", 1), "Search parameter patient.identifier must be a valid NHS number."},
		{person, "Search parameter -immunization.target must have one or more values."},
		{person + "-immunization.target=X", "-immunization.target must be one or more of the following: 3IN1, 4IN1, 6IN1, BCG,"},
		{person + "target-disease=14189004", "Search parameter target-disease must be one or more valid SNOMED codes"},
		{flu + "-date.to=1/2/2026", "Search parameter -date.to must be in format: YYYY-MM-DD"},
		{flu + "-date.from=2026-02-02&-date.to=2026-02-01", "Search parameter -date.from must be before -date.to"},
		{flu + "-date.from=x&-date.to=y&_include=z", "Search parameter -date.from must be in format: YYYY-MM-DD; Search parameter -date.to must be in format: YYYY-MM-DD; Search parameter _include"},
		{flu + "-date.from=2026-02-02&-date.to=2026-02-01&_include=z", "Search parameter _include"},
		{person + "target-disease=", "Search parameter target-disease must be one or more valid SNOMED codes"},
		{person + "target-disease=http://snomed.info/sct|11", ". Your search included invalid target-disease value(s) that were ignored: http://snomed.info/sct|11. " +
			"The search was performed using the valid value(s) only. Target disease code '11' is not a supported target disease in this service.."},
		{flu + "_include=x", "Search parameter _include may only be"},
		{person + "-immunization.target=HPV", "Unauthorized request for vaccine type"},
		{flu + "-date.from=2026-02-02&-date.to=2026-02-02&_include=Immunization:patient", "FLU."},
		{person + "-immunization.target=flu, mmr", "FLU MMR."},
		{person + "target-disease=http://snomed.info/sct|14189004", "MMR MMRV."},
		{person + "-immunization.target=Z,FLU,HPV,A", "FLU. Your search contains details that you are not authorised to request. " +
			"Your search included invalid -immunization.target value(s) that were ignored: A, Z. The search was performed using the valid value(s) only.."},
	} {
		sent, _ := url.ParseQuery(c.query)
		q, err := parseQuery(sent, may, builtInTypes)
		if err != nil {
			if got := diagnostics(t, err); !strings.HasPrefix(got, c.want) {
				t.Errorf("%s: %s", c.query, got)
			}
			continue
		}
		got := strings.Join(slices.DeleteFunc([]string{"FLU", "HPV", "MMR", "MMRV"}, func(v string) bool { return !q.wants(v) }), " ") + "."
		for _, warning := range q.warnings {
			got += " " + warning.Diagnostics + "."
		}
		if got != c.want {
			t.Errorf("%s: %s", c.query, got)
		}
	}
}

// storable checks that a valid resource is still valid after a round trip through storage.
func storable(t *testing.T, resource *fhir.Value) {
	d, err := validate(resource, builtInTypes, testNow)
	if diagnostics(t, err) != "" {
		return
	}
	one := vaccination{version: 1, vaccine: d.vaccine, occurrence: resource.Get("occurrenceDateTime").Str()}
	one, err = decode(record.Record{Attributes: one.attributes(), Body: d.stamped("id", 1).JSON()})
	if _, valid := fhir.ParseNumber(string(d.person)); err != nil || !valid && d.person != "" {
		t.Fatal(err, valid)
	}
	again, err := one.show(people.Patient{})
	if err == nil {
		_, err = validate(again, builtInTypes, testNow)
	}
	if err != nil {
		t.Fatal(err, diagnostics(t, err))
	}
}

func FuzzImmunization(f *testing.F) {
	f.Add(edited(f, "immunization.json"))
	f.Add(edited(f, "immunization.json", "performer=[null,1]", "site=[]", "reasonCode=[{}]", "protocolApplied.0.targetDisease=[1]"))
	f.Fuzz(func(t *testing.T, body []byte) {
		if resource, err := parse(body); diagnostics(t, err) == "" {
			storable(t, resource)
		}
	})
}

func FuzzVaccinationMessage(f *testing.F) {
	f.Add(edited(f, "message.json"))
	f.Add([]byte(`{}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if bundle, err := fhir.ParseJSON(body); err == nil {
			storable(t, fromMessage(bundle, "9991679847"))
		}
	})
}

func FuzzSearchParameters(f *testing.F) {
	f.Add("patient.identifier=https://fhir.nhs.uk/Id/nhs-number|9991679847&-immunization.target=FLU,X&-date.from=2020-01-01")
	f.Add("identifier=a|b&_elements=id")
	f.Fuzz(func(t *testing.T, text string) {
		sent, _ := url.ParseQuery(text)
		q, err := parseQuery(sent, permissions{"FLU": "S"}, builtInTypes)
		if diagnostics(t, err) == "" && (q.person == "" && q.identifier.value == "" || q.person != "" && q.wants("HPV")) {
			t.Fatalf("%+v", q)
		}
	})
}
