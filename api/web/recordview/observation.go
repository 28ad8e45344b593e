package recordview

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/clinical"
	"vertebra/api/web"
)

const unnamedTest = "A test without a name"

// labTest is an Observation or one of its components. Numbers keep the digits that were sent.
type labTest struct {
	// Status is empty for a final test, and Value for a group of tests.
	Name, Status, Value, Flag, Taken string
	Ranges, Notes                    []string
	Abnormal                         bool
	// Depth counts the groups that contain the test.
	Depth int
}

func readTest(o gjson.Result) labTest {
	t := labTest{Name: web.Join(", ", cmp.Or(concepts(o.Get("code")), unnamedTest), concepts(o.Get("bodySite"))),
		Status: unusual(o, "final"), Value: valueOf(o), Taken: timeOf(o, "effective"), Notes: web.Texts(o.Get("note.#.text"))}
	isGroup := o.Get("hasMember").Exists() || o.Get("component").Exists()
	switch reason := concepts(o.Get("dataAbsentReason")); {
	case reason != "":
		t.Value = cmp.Or(t.Value, "No result") + ": " + reason
	case t.Value == "" && !isGroup:
		t.Value = cmp.Or(clinical.ReadNarrative(o.Get("text.div").Str).Text(), "No result")
	}
	for _, r := range o.Get("referenceRange").Array() {
		scope := web.Join(", ", concepts(r.Get("type")), concepts(r.Get("appliesTo")), labelled("age", rangeOf(r.Get("age"))))
		t.Ranges = append(t.Ranges, web.Join(": ", scope, web.Join("; ", rangeOf(r), r.Get("text").Str)))
	}
	var flags []string
	for _, interpretation := range o.Get("interpretation").Array() {
		flag, abnormal := readFlag(interpretation)
		flags, t.Abnormal = append(flags, flag), t.Abnormal || abnormal
	}
	t.Flag = web.Join(", ", flags...)
	if t.Flag == "" {
		t.Flag = compareWithRange(o)
		t.Abnormal = t.Flag != ""
	}
	return t
}

// interpretations has the words for the usual codes of HL7's ObservationInterpretation.
var interpretations = map[string]string{
	"N": "Normal", "A": "Abnormal", "AA": "Critical abnormal", "H": "High", "HH": "Critical high", "L": "Low",
	"LL": "Critical low", "HU": "Significantly high", "LU": "Significantly low", "<": "Off scale low", ">": "Off scale high",
	"POS": "Positive", "NEG": "Negative", "DET": "Detected", "ND": "Not detected", "IND": "Indeterminate", "E": "Equivocal",
	"RR": "Reactive", "WR": "Weakly reactive", "NR": "Non-reactive", "S": "Susceptible", "I": "Intermediate",
	"R": "Resistant", "U": "Significant change up", "D": "Significant change down", "B": "Better", "W": "Worse",
}

// reassuring has the flags that do not stand out. An unknown one does, because it may be a warning.
var reassuring = []string{"n", "normal", "within reference range", "negative", "not detected", "non-reactive", "susceptible"}

// readFlag returns the sender's words for an interpretation, and those of its HL7 code if they differ.
func readFlag(interpretation gjson.Result) (flag string, abnormal bool) {
	flag = concepts(interpretation)
	meaning := flag
	for _, coding := range interpretation.Get("coding").Array() {
		system, code := coding.Get("system").Str, coding.Get("code").Str
		isHL7 := system == "" || strings.Contains(system, "hl7.org")
		if isHL7 && interpretations[code] != "" {
			meaning = interpretations[code]
			if flag == code {
				flag = meaning
			}
			break
		}
	}
	if !strings.EqualFold(flag, meaning) {
		flag += " (" + strings.ToLower(meaning) + ")"
	}
	return flag, !slices.Contains(reassuring, strings.ToLower(meaning))
}

// compareWithRange returns a flag for an exact value outside its only range, if that applies to all patients and has the
// value's unit.
func compareWithRange(o gjson.Result) string {
	value, limits := o.Get("valueQuantity"), o.Get("referenceRange.0")
	kind := strings.ToLower(cmp.Or(limits.Get("type.coding.0.code").Str, limits.Get("type.text").Str, "normal"))
	isGeneral := kind == "normal" && !limits.Get("appliesTo").Exists() && !limits.Get("age").Exists()
	isExact := value.Get("value").Type == gjson.Number && !value.Get("comparator").Exists()
	if !isGeneral || !isExact || o.Get("referenceRange.#").Int() != 1 {
		return ""
	}
	compare := func(limit gjson.Result) int {
		if limit.Get("value").Type != gjson.Number || cmp.Or(unitOf(limit), unitOf(value)) != unitOf(value) {
			return 0
		}
		return cmp.Compare(value.Get("value").Num, limit.Get("value").Num)
	}
	switch {
	case compare(limits.Get("low")) < 0:
		return "Below the range"
	case compare(limits.Get("high")) > 0:
		return "Above the range"
	}
	return ""
}

// valueOf returns the value of an Observation, whatever its type, or "".
func valueOf(o gjson.Result) string {
	ratio, samples := o.Get("valueRatio"), o.Get("valueSampledData")
	switch {
	case ratio.Exists():
		return cmp.Or(quantity(ratio.Get("numerator")), "?") + " : " + cmp.Or(quantity(ratio.Get("denominator")), "?")
	case samples.Exists():
		return web.Join("; ", samples.Get("data").Str, labelled("factor", samples.Get("factor").Raw),
			labelled("origin", quantity(samples.Get("origin"))), labelled("milliseconds apart", samples.Get("period").Raw),
			labelled("dimensions", samples.Get("dimensions").Raw))
	}
	return cmp.Or(quantity(o.Get("valueQuantity")), concepts(o.Get("valueCodeableConcept")), o.Get("valueString").Str,
		o.Get("valueBoolean").Raw, o.Get("valueInteger").Raw, rangeOf(o.Get("valueRange")), o.Get("valueTime").Str,
		timeOf(o, "value"))
}

func quantity(q gjson.Result) string {
	if !q.Get("value").Exists() {
		return ""
	}
	return web.Join(" ", q.Get("comparator").Str, q.Get("value").Raw, unitOf(q))
}

func unitOf(q gjson.Result) string {
	code := q.Get("code").Str
	if code != "" && strings.Trim(code, "0123456789") == "" { // it would read as a second number
		code = "(unit code " + code + ")"
	}
	return cmp.Or(q.Get("unit").Str, code)
}

// rangeOf formats a Range.
func rangeOf(r gjson.Result) string {
	low, high := quantity(r.Get("low")), quantity(r.Get("high"))
	if unit := unitOf(r.Get("high")); high != "" && unit == unitOf(r.Get("low")) {
		low = strings.TrimSuffix(low, " "+unit)
	}
	return between(low, high)
}

func between(first, last string) string {
	if first != "" && last != "" {
		return first + " to " + last
	}
	return labelled("from", first) + labelled("up to", last)
}

// timeOf formats a choice of a time or a period, such as effective[x].
func timeOf(r gjson.Result, choice string) string {
	at := func(suffix string) string { return web.Date(r.Get(choice + suffix).Str) }
	return cmp.Or(at("DateTime"), at("Instant"), between(at("Period.start"), at("Period.end")))
}

// concepts names a CodeableConcept, or each one of a list.
func concepts(list gjson.Result) string {
	var names []string
	for _, c := range list.Array() {
		names = append(names, cmp.Or(c.Get("text").Str, c.Get("coding.#.display|0").Str, web.Concept(c)))
	}
	return web.Join(", ", names...)
}

// unusual returns the status of a resource in words, or "" for the usual one.
func unusual(resource gjson.Result, usual string) string {
	if status := resource.Get("status").Str; status != usual {
		return inWords(status)
	}
	return ""
}

// labelled returns a value after its label, or "" without a value.
func labelled(label, value string) string {
	if value == "" {
		return ""
	}
	return label + " " + value
}
