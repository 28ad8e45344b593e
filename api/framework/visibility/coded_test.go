package visibility

import (
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

const masked = `{"extension":[{"url":"http://hl7.org/fhir/StructureDefinition/data-absent-reason","valueCode":"masked"}]}`

func kept(keep Keep, json string) string {
	if v := keep(gjson.Parse(json)); v != nil {
		return string(v.JSON())
	}
	return ""
}

func TestCodingKeepsOnlyPublicCodes(t *testing.T) {
	t.Parallel()
	for system, codes := range map[string]struct{ kept, dropped string }{
		"http://snomed.info/sct":                           {"27113001,1119302008,39732311000001104", "Ann,07700900321,9998060052,27113001 |Ann|,"},
		"https://dmd.nhs.uk":                               {"39732311000001104", "Ann"},
		"http://loinc.org":                                 {"8867-4,LA6576-8", "Ann,07700900321"},
		"http://hl7.org/fhir/sid/icd-10":                   {"E11,E11.9,E119,I10.X,S72.001A", "Ann,LS16AE,LS1 6AE"},
		"https://fhir.hl7.org.uk/CodeSystem/OPCS-4":        {"W37.1,W371", "Ann"},
		"http://terminology.hl7.org/CodeSystem/v3-ActCode": {"EMER,>", "Ann Thackray,07700900321,07700-900-321,a@example.org"},
		"https://fhir.nhs.uk/CodeSystem/usecases-bars":     {"a1t1", "ring 07700900321"},
		"https://fhir.nhs.uk/Id/nhs-number":                {"", "9998060109,1"},
		"http://hl7.org/fhir/sid/us-ssn":                   {"", "1"},
		"https://fhir.nhs.uk/CodeSystem/Ann Thackray":      {"", "1"},
		"https://fhir.nhs.uk/CodeSystem/07700900321":       {"", "1"},
		"http://snomed.info/sct/Thackray":                  {"", "27113001"},
		"https://trust.example/codes":                      {"", "27113001"},
		"":                                                 {"", "27113001"},
	} {
		coding := func(code, more string) string { return `{"system":"` + system + `","code":"` + code + `"` + more + `}` }
		for code := range strings.FieldsFuncSeq(codes.kept, func(r rune) bool { return r == ',' }) {
			if got := kept(Coding, coding(code, `,"display":"Ann","version":"Ann"`)); got != coding(code, "") {
				t.Errorf("%s|%s became %q", system, code, got)
			}
		}
		for code := range strings.SplitSeq(codes.dropped, ",") {
			if got := kept(Coding, coding(code, "")); got != "" {
				t.Errorf("kept %s", got)
			}
		}
	}
}

func TestQuantityKeepsOnlyUCUMUnits(t *testing.T) {
	t.Parallel()
	units := map[string]string{
		"{beats}/min": "1/min", "{Ann Thackray}": "1", "mg{Ann}/dL": "mg/dL", "mL/min/{1.73_m2}": "mL/min/1",
		"Thackray": "", "Ann": "", "0770.090.0321": "", "[Thackray]": "", "mg{Ann": "", "": "",
	}
	for _, unit := range strings.Fields("kg mm[Hg] mmol/L 10*9/L kg/m2 % Cel /min [iU]/L g/(24.h) mg/24h [lb_av] d ug/L mL/min/1.73m2") {
		units[unit] = unit
	}
	for in, out := range units {
		want := `{"value":1.50}`
		if out != "" {
			want = `{"value":1.50,"system":"` + ucumSystem + `","code":"` + out + `"}`
		}
		got := kept(Quantity, `{"value":1.50,"unit":"Ann","comparator":"Ann","system":"`+ucumSystem+`","code":"`+in+`"}`)
		if got != want {
			t.Errorf("unit %q: got %s, want %s", in, got, want)
		}
	}
}

func TestProjectionsLeaveValidElements(t *testing.T) {
	t.Parallel()
	ods := func(code string) string {
		return `{"identifier":{"system":"` + odsSystem + `","value":"` + code + `"}}`
	}
	component := Object(Elements{"code": Concept, "status": OneOf("final"), "value": Number}, "code", "_status")
	for _, c := range []struct {
		keep     Keep
		in, want string
	}{
		{Concept, `[{"text":"Ann"},{"coding":[{"display":"Ann"}]},"Ann",null]`, ``},
		{OrMask(Concept), `{"text":"Ann"}`, masked},
		{component, `[{"value":1,"code":{"text":"Ann"},"status":"ann"},{"note":"Ann"}]`, `[{"value":1,"code":` + masked + `,"_status":` + masked + `}]`},
		{OneOf("final"), `" Final"`, `"final"`},
		{CodingFrom("urn:s", "refuted"), `{"code":"Refuted"}`, `{"system":"urn:s","code":"refuted"}`},
		{CodingFrom("urn:s", "refuted"), `{"code":"Ann"}`, ``},
		{Duration, `{"value":3,"unit":"days"}`, ``},
		{Period, `{"start":"2025-01-01","end":"when Ann left"}`, `{"start":"2025-01-01"}`},
		{Organisation, `[` + ods("a83008.Ann") + `,` + ods("RR8") + `,` + ods("EE100001") + `]`, `[` + ods("A83008") + `,` + ods("RR8") + `,` + ods("EE100001") + `]`},
		{Organisation, `[` + ods("Thackray") + `,` + ods("07700900321") + `,` + ods("LS16AE") + `,{"display":"Ann"}]`, ``},
		{Performers, `[{"actor":{"display":"Ann"},"onBehalfOf":` + ods("RR8") + `}]`, `[{"onBehalfOf":` + ods("RR8") + `,"actor":` + masked + `}]`},
	} {
		if got := kept(c.keep, c.in); got != c.want {
			t.Errorf("%s became %s, want %s", c.in, got, c.want)
		}
	}
}
