package clinical

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
)

// Concern ranks the flags of tests.
type Concern int

// The ranks, from the lowest.
const (
	// NoConcern is that of a normal test, and of one that cannot be judged.
	NoConcern Concern = iota
	Abnormal
	Critical
)

// Flag is the judgement of a test in words, such as "Critical high". The zero value means that there is none.
type Flag struct {
	Text    string
	Concern Concern
}

// FlagOf returns the flag of an Observation or of one of its components. That is the laboratory's interpretation or, if
// it has sent none, the result of comparing the value with its range.
func FlagOf(test *fhir.Value) Flag {
	var flag Flag
	var texts []string
	for _, interpretation := range test.Get("interpretation").List() {
		one := readInterpretation(interpretation)
		texts = append(texts, one.Text)
		flag.Concern = max(flag.Concern, one.Concern)
	}
	flag.Text = join(", ", texts)
	if flag.Text != "" {
		return flag
	}
	if text := compareWithRange(test); text != "" {
		return Flag{text, Abnormal}
	}
	return Flag{}
}

// interpretations has the words for the usual codes of HL7's ObservationInterpretation.
var interpretations = map[string]string{
	"N": "Normal", "A": "Abnormal", "AA": "Critical abnormal", "H": "High", "HH": "Critical high", "L": "Low",
	"LL": "Critical low", "HU": "Significantly high", "LU": "Significantly low", "<": "Off scale low",
	">": "Off scale high", "POS": "Positive", "NEG": "Negative", "DET": "Detected", "ND": "Not detected",
	"IND": "Indeterminate", "E": "Equivocal", "RR": "Reactive", "WR": "Weakly reactive", "NR": "Non-reactive",
	"S": "Susceptible", "I": "Intermediate", "R": "Resistant", "U": "Significant change up",
	"D": "Significant change down", "B": "Better", "W": "Worse",
}

// reassuring has the flags that are of no concern. An unknown one is, because it may be a warning.
var reassuring = []string{
	"n", "normal", "within reference range", "negative", "not detected", "non-reactive", "susceptible",
}

// readInterpretation returns the sender's words for an interpretation, and those of its HL7 code if they differ.
func readInterpretation(interpretation *fhir.Value) Flag {
	text := cmp.Or(nameOf(interpretation), firstCode(interpretation))
	meaning := text
	for _, coding := range interpretation.Get("coding").List() {
		system, code := coding.Get("system").Str(), coding.Get("code").Str()
		isHL7 := system == "" || strings.Contains(system, "hl7.org")
		if isHL7 && interpretations[code] != "" {
			meaning = interpretations[code]
			if text == code {
				text = meaning
			}
			break
		}
	}
	meaning = strings.ToLower(meaning)
	if !strings.EqualFold(text, meaning) {
		text += " (" + meaning + ")"
	}
	switch {
	case slices.Contains(reassuring, meaning):
		return Flag{text, NoConcern}
	case strings.HasPrefix(meaning, "critical"):
		return Flag{text, Critical}
	}
	return Flag{text, Abnormal}
}

// compareWithRange returns a flag for a value that is certainly outside its only range, if that applies to all patients
// and has the value's unit.
func compareWithRange(test *fhir.Value) string {
	quantity, ranges := test.Get("valueQuantity"), test.Get("referenceRange").List()
	value, known := numberOf(quantity)
	if !known || len(ranges) != 1 {
		return ""
	}
	limits := ranges[0]
	kind := strings.ToLower(cmp.Or(firstCode(limits.Get("type")), limits.Get("type").Get("text").Str(), "normal"))
	if kind != "normal" || limits.Get("appliesTo") != nil || limits.Get("age") != nil {
		return ""
	}
	unit := func(q *fhir.Value) string { return cmp.Or(q.Get("unit").Str(), q.Get("code").Str()) }
	limit := func(name string) (float64, bool) {
		number, known := numberOf(limits.Get(name))
		return number, known && cmp.Or(unit(limits.Get(name)), unit(quantity)) == unit(quantity)
	}
	low, hasLow := limit("low")
	high, hasHigh := limit("high")
	// A value such as "< 110" stands for all lower ones too, so it can only be below the range.
	comparator := quantity.Get("comparator").Str()
	hasUpperBound := comparator == "" || comparator[0] == '<'
	hasLowerBound := comparator == "" || comparator[0] == '>'
	switch {
	case hasLow && hasUpperBound && (value < low || value == low && comparator == "<"):
		return "Below the range"
	case hasHigh && hasLowerBound && (value > high || value == high && comparator == ">"):
		return "Above the range"
	}
	return ""
}

// numberOf returns the value of a Quantity.
func numberOf(quantity *fhir.Value) (number float64, known bool) {
	value := quantity.Get("value")
	if value == nil || value.Kind != fhir.KindNumber {
		return 0, false
	}
	number, err := strconv.ParseFloat(value.Text, 64)
	return number, err == nil
}
