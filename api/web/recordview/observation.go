package recordview

import (
	"cmp"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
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
	parsed, _ := fhir.ParseJSON([]byte(o.Raw)) // the API has parsed it too
	flag := clinical.FlagOf(parsed)
	isWithdrawn := o.Get("status").Str == "entered-in-error"
	t.Flag, t.Abnormal = flag.Text, flag.Concern != clinical.NoConcern && !isWithdrawn
	return t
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
