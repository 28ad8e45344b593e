package immunisations

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"vertebra/api/fhir"
)

// maxFaults limits the faults in one error.
const maxFaults = 50

// element is a part of a resource under validation, with its path for error messages. If it is absent, value is nil and
// all checks except require pass.
type element struct {
	value  *fhir.Value
	path   string
	faults *[]string
}

// report records a fault, unless it is a duplicate.
func (e element) report(text string) {
	if len(*e.faults) < maxFaults && !slices.Contains(*e.faults, text) {
		*e.faults = append(*e.faults, text)
	}
}

// fault records a fault that starts with the element's path.
func (e element) fault(format string, a ...any) { e.report(e.path + " " + fmt.Sprintf(format, a...)) }

// is reports whether the element is present and has the given kind. It records a fault for any other kind.
func (e element) is(kind fhir.Kind, name string) bool {
	if e.value != nil && e.value.Kind != kind {
		e.fault("must be %s", name)
	}
	return e.value != nil && e.value.Kind == kind
}

// get descends through objects.
func (e element) get(names ...string) element {
	for _, name := range names {
		e.is(fhir.KindObject, "an object")
		e.value, e.path = e.value.Get(name), strings.TrimPrefix(e.path+"."+name, ".")
	}
	return e
}

func (e element) at(i int) element {
	return element{e.value.At(i), fmt.Sprintf("%s[%d]", e.path, i), e.faults}
}

// where returns the first item of an array that has the given text at a dotted path.
func (e element) where(path, text string) element {
	found := element{nil, fmt.Sprintf("%s[?(@.%s=='%s')]", e.path, path, text), e.faults}
	for _, item := range e.value.List() {
		member := item
		for name := range strings.SplitSeq(path, ".") {
			member = member.Get(name)
		}
		if member.Str() == text {
			found.value = item
			break
		}
	}
	return found
}

// items checks that the element is a non-empty array, and returns its items.
func (e element) items() []element {
	if e.is(fhir.KindArray, "an array") && len(e.value.Items) == 0 {
		e.fault("must be a non-empty array")
	}
	all := make([]element, len(e.value.List()))
	for i := range all {
		all[i] = e.at(i)
	}
	return all
}

// only checks that the element is an array of one item, and returns that item.
func (e element) only() element {
	if e.is(fhir.KindArray, "an array") && len(e.value.Items) != 1 {
		e.fault("must be an array of length 1")
	}
	return e.at(0)
}

// text checks and reports whether the element is a non-blank string.
func (e element) text() bool {
	if !e.is(fhir.KindString, "a string") {
		return false
	}
	blank := strings.TrimSpace(e.value.Text) == ""
	if blank {
		e.fault("must be a non-empty string")
	}
	return !blank
}

// texts checks that the named fields are non-blank strings.
func (e element) texts(names ...string) {
	for _, name := range names {
		e.get(name).text()
	}
}

func (e element) atMost(characters int) {
	if e.text() && utf8.RuneCountInString(e.value.Text) > characters {
		e.fault("must be %d or fewer characters", characters)
	}
}

func (e element) oneOf(choices ...string) {
	if e.text() && !slices.Contains(choices, e.value.Text) {
		e.fault("must be one of the following: %s", strings.Join(choices, ", "))
	}
}

// day checks that the element is a full date, and returns it or the zero Date.
func (e element) day() fhir.Date {
	if !e.is(fhir.KindString, "a string") {
		return fhir.Date{}
	}
	day, ok := fhir.ParseDay(e.value.Text)
	if !ok {
		e.fault(`must be a valid date string in the format "YYYY-MM-DD"`)
		return fhir.Date{}
	}
	return fhir.Date{Time: day, Precision: fhir.ToDay}
}

// past requires a full date, or a time with an offset, that is not in the future. If offsets are given, a time must
// have one of them.
func (e element) past(now time.Time, offsets ...string) {
	if !e.is(fhir.KindString, "a string") {
		return
	}
	d, ok := fhir.ParseDateTime(e.value.Text)
	zoned := d.Offset != "" && (offsets == nil || slices.Contains(offsets, d.Offset))
	if ok && (d.Precision == fhir.ToDay || zoned) && !d.IsFuture(now) {
		return
	}
	// The public API joins these sentences without spaces, and its clients compare the text.
	text := "must be a valid datetime in one of the following formats:- 'YYYY-MM-DD' — Full date only" +
		"- 'YYYY-MM-DDThh:mm:ss%z' — Full date and time with timezone (e.g. +00:00 or +01:00)" +
		"- 'YYYY-MM-DDThh:mm:ss.f%z' — Full date and time with milliseconds and timezone-  Date must not be in the future."
	if offsets != nil {
		text += "Only '" + strings.Join(offsets, "' and '") + "' are accepted as valid timezone offsets.\n" +
			"Note that partial dates are not allowed for " + e.path + " in this service.\n"
	}
	e.fault("%s", text)
}

// concept checks a CodeableConcept, and returns the code of its SNOMED coding.
func (e element) concept() (code element) {
	codings := e.get("coding")
	for _, coding := range codings.items() {
		coding.is(fhir.KindObject, "an object")
	}
	coding := codings.where("system", snomed)
	coding.texts("code", "display")
	return coding.get("code")
}

// snomed checks a code that concept has returned.
func (e element) snomed() {
	if code := e.value.Str(); strings.TrimSpace(code) != "" && !isSNOMED(code) {
		e.fault("is not a valid snomed code")
	}
}

// allowOnly records a fault for each field that is not in the space-separated list.
func (e element) allowOnly(kind, allowed string) {
	if e.value == nil {
		return
	}
	names := strings.Fields(allowed)
	for _, p := range e.value.Properties {
		if !slices.Contains(names, p.Name) {
			e.report(fhir.Truncate(p.Name) + " is not an allowed element of the " + kind + " resource for this service")
		}
	}
}

// require records a fault for each named field that is absent.
func (e element) require(names ...string) {
	for _, name := range names {
		if member := e.get(name); member.value == nil {
			member.fault("is a mandatory field")
		}
	}
}
