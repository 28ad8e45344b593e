package carry

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"html"
	"maps"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// A notice is noticeStart, a reference and noticeEnd.
const (
	noticeStart = fhir.ReviewNoticeStart
	noticeEnd   = fhir.ReviewNoticeEnd
	// referenceBytes is the length of a reference before it is written in hexadecimal.
	referenceBytes = fhir.ReviewReferenceLength / 2
	narrativeStart = `<div xmlns="http://www.w3.org/1999/xhtml">`
)

// Withheld is a text or an attachment that awaits review.
type Withheld struct {
	// Reference appears in the notice that replaces the value. Equal values of an element share it.
	Reference string `json:"reference"`
	// Element names the kind of value, such as "DiagnosticReport.conclusion".
	Element string `json:"element"`
	// Value is the original: a JSON string, or an Attachment.
	Value json.RawMessage `json:"value"`
}

// withhold records a value for review, and returns its notice.
func (c *Carrier) withhold(element string, v *fhir.Value) string {
	value := v.JSON()
	sum := c.Hash(element, string(value))
	reference := hex.EncodeToString(sum[:referenceBytes])
	c.withheld[reference] = Withheld{Reference: reference, Element: element, Value: value}
	return noticeStart + reference + noticeEnd
}

// TakeWithheld returns the values that were withheld since the last call, ordered by reference.
func (c *Carrier) TakeWithheld() []Withheld {
	all := slices.SortedFunc(maps.Values(c.withheld), func(a, b Withheld) int { return cmp.Compare(a.Reference, b.Reference) })
	clear(c.withheld)
	return all
}

// ReferenceIn returns the reference of the notice in text, if it has one.
func ReferenceIn(text string) (reference string, found bool) {
	_, rest, found := strings.Cut(text, noticeStart)
	if reference, _, _ = strings.Cut(rest, noticeEnd); !found || len(reference) != 2*referenceBytes {
		return "", false
	}
	return reference, true
}

// Narrative returns plain text as the div of a narrative.
func Narrative(text string) string { return narrativeStart + html.EscapeString(text) + "</div>" }

// Release holds the values that the back office has approved, by the reference of the notice that each replaces. A
// value has the form of the original: a string, the div of a narrative, or an Attachment.
type Release map[string]*fhir.Value

// Text returns the approved text if text is its notice, and otherwise text.
func (r Release) Text(text string) string {
	if reference, found := ReferenceIn(text); found {
		return cmp.Or(r[reference].Str(), text)
	}
	return text
}

// Apply replaces the notices in a resource with their approved values, and reports whether it replaced any.
func (r Release) Apply(v *fhir.Value) (changed bool) {
	if reference, found := ReferenceIn(cmp.Or(v.Str(), v.Get("title").Str())); found {
		if value := r[reference]; value != nil && value.Kind == v.Kind {
			*v = *value.Clone()
			return true
		}
	}
	for _, item := range v.Items {
		changed = r.Apply(item) || changed
	}
	for _, p := range v.Properties {
		changed = r.Apply(p.Value) || changed
	}
	return changed
}
