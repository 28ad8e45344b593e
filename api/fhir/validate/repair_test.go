package validate

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/xml"
	"vertebra/lab/property"
)

var r4 = Rules{Release: schema.R4}

// The names are stored in overrides and used in dashboards.
func TestRuleNamesAreStable(t *testing.T) {
	t.Parallel()
	const protective = "service type unknown-field empty-value missing-field code date format reference one-patient amount narrative"
	if got := strings.Join((^(FormRules | NationalRules)).Names(), " "); got != protective {
		t.Errorf("protective rules: %s", got)
	}
	const form = `["empty-description","code-case","white-space","missing-title"]`
	if got, err := json.Marshal(FormRules); err != nil || string(got) != form {
		t.Errorf("rules of form: %s, %v", got, err)
	}
	const national = "pointer-stability pointer-content-type pointer-format pointer-setting pointer-author " +
		"pointer-type-display order-medicine-code order-repeat-intent order-repeat-count order-acute-repeat " +
		"order-long-id order-category order-role-id order-user-id order-gmp-number order-telecom"
	if got := strings.Join(NationalRules.Names(), " "); got != national {
		t.Errorf("national rules: %s", got)
	}
	var set RuleSet
	if err := json.Unmarshal([]byte(`["of-a-later-release","code-case"]`), &set); err != nil || set != 1<<CodeCase {
		t.Errorf("decoded %v, %v", set.Names(), err)
	}
}

func order(fields string) string { return request(`"subject":{"identifier":` + ada + `},` + fields) }

// protectedFaults have one fault each. Many resemble a fault of form.
var protectedFaults = []struct {
	rule     Rule
	resource string
}{
	{MissingField, resource("Observation", `"code":{"text":"a"}`)},
	{MissingField, request(`"id":"a"`)},
	{MissingField, patient(`"text":{"div":"<div/>"}`)},
	{UnknownCode, resource("Observation", `"status":"Final","code":{"text":"a"}`)},
	{UnknownCode, patient(`"gender":"Female"`)},
	{UnknownCode, patient(`"address":[{"use":"previous"}]`)},
	{UnknownCode, patient(`"identifier":[{"use":"Old"}]`)},
	{UnknownCode, order(`"dosageInstruction":[{"timing":{"repeat":{"periodUnit":"D"}}}]`)},
	{UnknownField, order(`"dosageInstructions":[{"text":"a"}]`)},
	{UnknownField, order(`"doNotPerfrom":true`)},
	{UnknownField, patient(`"meta":{"securty":[{"code":"R"}]}`)},
	{UnknownField, patient(`"address":[{"postcode":""}]`)},
	{EmptyValue, resource("Observation", `"status":"","code":{"text":"a"}`)},
	{EmptyValue, order(`"doNotPerform":null`)},
	{EmptyValue, order(`"dosageInstruction":[{"text":""}]`)},
	{EmptyValue, order(`"dosageInstruction":[{"route":{"text":""}}]`)},
	{EmptyValue, order(`"dispenseRequest":{"quantity":{}}`)},
	{EmptyValue, observation(`"valueCodeableConcept":{"text":""}`)},
	{EmptyValue, resource("Medication", `"code":{"coding":[{"code":"1","display":""}]}`)},
	{EmptyValue, patient(`"deceasedDateTime":null`)},
	{EmptyValue, patient(`"name":[{"family":""}]`)},
	{EmptyValue, patient(`"name":[{"given":["","Mary"]}]`)},
	{EmptyValue, patient(`"address":[{"postalCode":""}]`)},
	{EmptyValue, patient(`"address":[{"line":["","b"],"_line":[null,{"id":"b"}]}]`)},
	{EmptyValue, patient(`"meta":{"security":[{}]}`)},
	{BadFormat, patient(`"identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number ","value":"1"}]`)},
	{BadFormat, patient(`"meta":{"security":[{"code":"R "}]}`)},
	{BadFormat, patient(`"modifierExtension":[{"url":" urn:a","valueBoolean":true}]`)},
	{BadFormat, patient(`"maritalStatus":{"coding":[{"code":"M "}]}`)},
	{BadFormat, observation(`"method":{"coding":[{"code":"a  b "}]}`)},
	{BadFormat, observation(`"method":{"coding":[{"code":" "}]}`)},
	{BadFormat, patient(`"id":"a_b"`)},
	{BadDate, patient(`"birthDate":"2020-02-30"`)},
	{BadDate, patient(`"birthDate":"2020-02-03 "`)},
	{BadDate, observation(`"effectiveDateTime":"2020-02-03T10:00"`)},
	{BadDate, period("2020-02-02", "2020-02-01")},
	{WrongType, patient(`"address":[{"line":"a"}]`)},
	{WrongType, observation(`"valueQuantity":{"value":"6.9"}`)},
	{DanglingReference, observation(`"subject":{"reference":"#p"}`)},
	{DanglingReference, observation(`"subject":` + nowhere)},
	{OnePatient, observation(`"subject":{"identifier":` + bob + `}`)},
	{NegativeAmount, order(`"dispenseRequest":{"quantity":{"value":-5}}`)},
	{ActiveContent, patient(`"text":{"status":"generated","div":"<div><script>a()</script></div>"}`)},
	{ActiveContent, resource("Composition", untitled+`,"title":"a","section":[{"text":{"status":"generated","div":"<p onclick='a()'/>"}}]`)},
}

// formFaults have faults of one rule each. corrected is what a repair makes of them.
var formFaults = []struct {
	rule            Rule
	sent, corrected string
}{
	{EmptyDescription, patient(`"address":[{"line":["a","",null,"b"],"city":""}]`), patient(`"address":[{"line":["a","b"]}]`)},
	{EmptyDescription, patient(`"id":"a","telecom":[{}],"meta":{"tag":[{"display":""}]}`), patient(`"id":"a"`)},
	{EmptyDescription, observation(`"id":"a","note":[{"text":""}]`), observation(`"id":"a"`)},
	{EmptyDescription, observation(`"subject":{"identifier":` + ada + `,"display":null}`), observation(`"subject":{"identifier":` + ada + `}`)},
	{CodeCase, patient(`"address":[{"use":"Home","type":"POSTAL"}]`), patient(`"address":[{"use":"home","type":"postal"}]`)},
	{CodeCase, patient(`"name":[{"use":"Old"}],"telecom":[{"system":"Phone"}]`), patient(`"name":[{"use":"old"}],"telecom":[{"system":"phone"}]`)},
	{WhiteSpace, observation(`"method":{"coding":[{"system":" urn:a","code":"a b\n"}]}`), observation(`"method":{"coding":[{"system":"urn:a","code":"a b"}]}`)},
	{MissingTitle, resource("Composition", untitled), resource("Composition", untitled+
		`,"_title":{"extension":[{"url":"http://hl7.org/fhir/StructureDefinition/data-absent-reason","valueCode":"unknown"}]}`)},
}

const untitled = `"status":"final","type":{"text":"a"},"date":"2020","author":[{"display":"a"}]`

// write does what the server does with a write: it returns the body that would be stored, or the faults.
func write(t testing.TB, body string, allowed RuleSet) (string, Faults) {
	faults := r4.Check(parse(t, body))
	if repaired, _ := faults.Repair([]byte(body), allowed); repaired != nil {
		body, faults = string(repaired), r4.Check(parse(t, string(repaired)))
	}
	return body, faults
}

func TestProtectiveRulesCannotBeOverridden(t *testing.T) {
	t.Parallel()
	noise := patient(`"identifier":[` + ada + `],"address":[{"line":[` + strings.Repeat(`"",`, 2*MaxFaults) + `"a"]}]`)
	for _, test := range protectedFaults {
		for _, first := range []string{patient(`"identifier":[` + ada + `]`), noise} {
			_, faults := write(t, bundle(first, test.resource), ^RuleSet(0))
			if len(faults) != 1 || faults[0].Rule != test.rule {
				t.Errorf("%s: got %v %v, want one fault of %s", test.resource, faults.Rules().Names(), faults, test.rule)
			}
		}
	}
}

func TestRepairCorrectsOnlyAllowedRules(t *testing.T) {
	t.Parallel()
	for _, test := range formFaults {
		if got, faults := write(t, test.sent, 1<<test.rule); got != test.corrected || faults != nil {
			t.Errorf("%s: got %s, %v", test.sent, got, faults)
		}
		if got, faults := write(t, test.sent, FormRules&^(1<<test.rule)); got != test.sent || faults.Rules() != 1<<test.rule {
			t.Errorf("%s without its rule: got %s, %v", test.sent, got, faults.Rules().Names())
		}
	}
}

// Removing an empty description must not make a write pass that then says nothing.
func TestRepairDoesNotHideALostValue(t *testing.T) {
	t.Parallel()
	for _, sent := range []string{
		resource("Observation", `"status":"final","code":{"text":""}`),
		observation(`"subject":{"display":""}`),
		observation(`"note":[{"authorString":"a","text":""}]`),
	} {
		if got, faults := write(t, sent, FormRules); faults == nil || faults.Rules()&FormRules != 0 {
			t.Errorf("%s: got %s, %v", sent, got, faults)
		}
	}
}

// A Bundle is accepted if and only if all its faults are of allowed rules, and then holds the corrected resources.
func TestOverrideAgainstModel(t *testing.T) {
	t.Parallel()
	property.Check(t, func(rt *rapid.T) {
		allowed := RuleSet(rapid.Uint32().Draw(rt, "allowed"))
		if rapid.Bool().Draw(rt, "all") {
			allowed |= FormRules
		}
		sent := []string{patient(`"identifier":[` + ada + `]`)}
		want, accepted := slices.Clone(sent), true
		for _, i := range rapid.SliceOfN(rapid.IntRange(0, len(formFaults)-1), 0, 40).Draw(rt, "form") {
			sent, want = append(sent, formFaults[i].sent), append(want, formFaults[i].corrected)
			accepted = accepted && allowed.Has(formFaults[i].rule)
		}
		if rapid.Bool().Draw(rt, "protective") {
			fault := protectedFaults[rapid.IntRange(0, len(protectedFaults)-1).Draw(rt, "fault")]
			sent, accepted = slices.Insert(sent, rapid.IntRange(1, len(sent)).Draw(rt, "at"), fault.resource), false
		}
		if got, faults := write(t, bundle(sent...), allowed); accepted != (faults == nil) || accepted && got != bundle(want...) {
			rt.Fatalf("want accepted = %v, got %s, %v", accepted, got, faults)
		}
	})
}

func TestRepairReadsXMLAndPatches(t *testing.T) {
	t.Parallel()
	const inXML = `<Patient xmlns="http://hl7.org/fhir"><address><use value="Home"/></address></Patient>`
	v, err := xml.STU3.Parse([]byte(inXML))
	if err != nil {
		t.Fatal(err)
	}
	repaired, corrected := Rules{Release: schema.STU3}.Check(v).Repair([]byte(inXML), FormRules)
	if !strings.Contains(string(repaired), `<use value="home"/>`) || !reflect.DeepEqual(corrected.Paths(), []string{"Patient.address[0].use"}) {
		t.Errorf("got %s, %v", repaired, corrected)
	}

	patch := func(use, code string) string {
		return `[{"op":"add","path":"/address/-","value":[{"use":"` + use + `"}]},{"op":"add","path":"/gender","value":"Male"},` +
			`{"op":"add","path":"/maritalStatus","value":{"coding":[{"code":"` + code + `"}]}},{"path":"/a/b"},1]`
	}
	faults := r4.Check(parse(t, patient(`"address":[{"use":"Home"}]`)))
	if repaired, _ := faults.Repair([]byte(patch("Home", "M ")), FormRules); string(repaired) != patch("home", "M ") {
		t.Errorf("got %s", repaired)
	}
}

// A repair adds no fault of a rule that the sender had kept, except where a removal leaves something empty or missing.
func FuzzRepair(f *testing.F) {
	for _, test := range formFaults {
		f.Add(test.sent)
	}
	f.Add(`[{"path":"/contained/-","value":[` + patient(`"address":[{"use":"Home"}]`) + `]}]`)
	elsewhere := r4.Check(parse(f, formFaults[0].sent))
	f.Fuzz(func(t *testing.T, body string) {
		repaired, _ := elsewhere.Repair([]byte(body), FormRules)
		sent, err := fhir.ParseJSON([]byte(body))
		if err != nil || repaired == nil || sent.Kind != fhir.KindObject {
			return
		}
		before, after := r4.Check(sent), r4.Check(parse(t, string(repaired)))
		if added := after.Rules() &^ before.Rules(); len(before) < MaxFaults && added&(1<<WrongType|1<<UnknownField|1<<UnknownCode) != 0 {
			t.Errorf("%s has the new faults %v", repaired, after)
		}
	})
}
