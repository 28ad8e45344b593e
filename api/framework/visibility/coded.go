package visibility

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
)

// This file has the data types of a pseudonymised export. A sender can type anything into any string, including a code,
// so a string is kept only if it comes from a fixed list or has the syntax of a code in a public code system.

const (
	odsSystem  = "https://fhir.nhs.uk/Id/ods-organization-code"
	ucumSystem = "http://unitsofmeasure.org"
)

var (
	icd10System = regexp.MustCompile(`^(https?://hl7\.org/fhir/sid/icd-10(-[a-z]{2})?|https?://fhir\.(nhs|hl7\.org)\.uk/(STU3/)?(CodeSystem|Id)/(?i:icd-?10))$`)
	opcs4System = regexp.MustCompile(`^https?://fhir\.(nhs|hl7\.org)\.uk/(STU3/)?(CodeSystem|Id)/(?i:opcs-?4)$`)
	// The code systems that HL7 and the NHS publish. Their systems of identifiers (/Id/, /sid/) do not match.
	publishedSystem = regexp.MustCompile(`^https?://(` +
		`(terminology\.hl7\.org/CodeSystem|hl7\.org/fhir(/v[23]|/CodeSystem)?|fhir\.(nhs|hl7\.org)\.uk(/STU3|/R4|/England)?/CodeSystem)/[\w.-]{1,100}|` +
		`(www\.)?datadictionary\.nhs\.uk(/[\w./-]{0,100})?)$`)

	snomedCode    = regexp.MustCompile(`^[1-9]\d{0,17}$`)
	loincCode     = regexp.MustCompile(`^(L[APGL])?\d{1,7}-\d$`)
	icd10Code     = regexp.MustCompile(`^[A-Z]\d[\dAB](\.?[\dX-]{1,4}[A-Z]?)?$`)
	opcs4Code     = regexp.MustCompile(`^[A-Z]\d\d(\.?\d)?$`)
	publishedCode = regexp.MustCompile(`^([\w.-]{1,64}|[<>]=?)$`)
	// longNumber matches what could be a phone number, an NHS number or a date.
	longNumber = regexp.MustCompile(`(\d[._-]?){7}`)
	odsCode    = regexp.MustCompile(`^([A-Z\d]{3,5}|[A-Z\d]{0,2}[A-Z][A-Z\d]{0,2}\d{2,8})$`)
)

// IsPublicSystem reports whether a pseudonymised export keeps the codes of a code system.
func IsPublicSystem(system string) bool { return codeSyntax(system) != nil }

// codeSyntax returns the check for the codes of a public code system, or nil for any other system.
func codeSyntax(system string) func(code string) bool {
	switch strings.TrimSuffix(strings.Replace(system, "https://", "http://", 1), "/") {
	case "http://snomed.info/sct", "http://dmd.nhs.uk":
		return isSNOMEDCode
	case "http://loinc.org":
		return loincCode.MatchString
	case ucumSystem:
		return isUnit
	}
	switch {
	case icd10System.MatchString(system):
		return icd10Code.MatchString
	case opcs4System.MatchString(system):
		return opcs4Code.MatchString
	case publishedSystem.MatchString(system) && !longNumber.MatchString(system):
		return func(code string) bool { return publishedCode.MatchString(code) && !longNumber.MatchString(code) }
	}
	return nil
}

// isSNOMEDCode reports whether a code can be a concept id. Some concept ids are also valid NHS numbers; they are told
// apart by the partition identifier, which precedes the check digit.
func isSNOMEDCode(code string) bool {
	if _, isNHSNumber := fhir.ParseNumber(code); isNHSNumber && code[7:9] != "00" && code[7:9] != "10" {
		return false
	}
	return snomedCode.MatchString(code)
}

// Coding keeps the system and the code of a Coding from a public code system.
func Coding(v gjson.Result) *fhir.Value {
	system, code := strings.TrimSpace(v.Get("system").Str), strings.TrimSpace(v.Get("code").Str)
	if valid := codeSyntax(system); valid == nil || !valid(code) {
		return nil
	}
	return fhir.Object("system", system, "code", code)
}

// CodingFrom returns a Keep like Coding for an element that FHIR binds to one code system. It also keeps the listed codes
// if the sender left the system out, because a dropped code such as "refuted" would reverse the resource's meaning.
func CodingFrom(system string, codes ...string) Keep {
	return func(v gjson.Result) *fhir.Value {
		if kept := Coding(v); kept != nil {
			return kept
		}
		if code := oneOf(codes, v); code != nil {
			return fhir.Object("system", system, "code", code)
		}
		return nil
	}
}

// Concept keeps the public codings of a CodeableConcept, or of each one in an array.
func Concept(v gjson.Result) *fhir.Value { return concept(v) }

var concept = Object(Elements{"coding": Each(Coding)})

// OneOf returns a Keep for a code element with a fixed list of values.
func OneOf(codes ...string) Keep {
	return func(v gjson.Result) *fhir.Value { return oneOf(codes, v) }
}

// oneOf returns the listed code that a string, or the code of a Coding, equals apart from letter case and outer spaces.
func oneOf(codes []string, v gjson.Result) *fhir.Value {
	if v.IsObject() {
		v = v.Get("code")
	}
	i := slices.IndexFunc(codes, func(code string) bool { return strings.EqualFold(code, strings.TrimSpace(v.Str)) })
	if i < 0 {
		return nil
	}
	return fhir.NewString(codes[i])
}

// Quantity keeps the value and the comparator of a Quantity, and its unit if that is a public code.
func Quantity(v gjson.Result) *fhir.Value {
	value := Number(v.Get("value"))
	if value == nil {
		return nil
	}
	out := fhir.Object("value", value, "comparator", oneOf([]string{"<", "<=", ">=", ">"}, v.Get("comparator")))
	system, code := strings.TrimSpace(v.Get("system").Str), strings.TrimSpace(v.Get("code").Str)
	if strings.Contains(system, "unitsofmeasure.org") {
		code = withoutAnnotations(code)
	}
	if valid := codeSyntax(system); valid != nil && valid(code) {
		out.Set("system", fhir.NewString(system))
		out.Set("code", fhir.NewString(code))
	}
	return out
}

// Duration is Quantity for a Duration, which FHIR does not allow without a coded unit.
func Duration(v gjson.Result) *fhir.Value {
	if kept := Quantity(v); kept.Get("code") != nil {
		return kept
	}
	return nil
}

// Organisation keeps the ODS code of a reference to an organisation, or of each one in an array.
func Organisation(v gjson.Result) *fhir.Value { return organisation(v) }

var organisation = Object(Elements{"identifier": func(v gjson.Result) *fhir.Value {
	// The custodian of a record pointer may have a suffix of its own choice after a dot.
	code, _, _ := strings.Cut(strings.ToUpper(strings.TrimSpace(v.Get("value").Str)), ".")
	if v.Get("system").Str != odsSystem || !odsCode.MatchString(code) {
		return nil
	}
	return fhir.Object("system", odsSystem, "value", code)
}})

// Performers keeps the organisations in a performer element that has an actor.
func Performers(v gjson.Result) *fhir.Value { return performers(v) }

var performers = Object(Elements{"actor": Organisation, "onBehalfOf": Organisation}, "actor")
