package web

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/tidwall/gjson"
)

// This file compares two Patients by whatever they contain. It excuses no difference, so a page cannot miss a detail
// that it has no format for, or that resembles another.

// Contrast is one detail of two Patients, such as their addresses.
type Contrast struct {
	Label string
	// Values has each Patient's entries in words, and Only those that the other lacks.
	Values, Only [2][]string
}

// Differs reports whether either Patient has an entry that the other lacks.
func (c Contrast) Differs() bool { return len(c.Only[0])+len(c.Only[1]) > 0 }

// Contrasts returns every detail that either of two Patients has, the most familiar first. It omits only the records'
// own numbers and metadata, the IDs of elements, which the server chooses, and the order of an element's entries.
func Contrasts(patients [2]Patient) []Contrast {
	entries := [2]map[string][]entry{patients[0].entries(), patients[1].entries()}
	var labels []string
	for _, side := range entries {
		for label := range side {
			labels = append(labels, label)
		}
	}
	slices.SortFunc(labels, func(a, b string) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b)) })
	var all []Contrast
	for _, label := range slices.Compact(labels) {
		c := Contrast{Label: label}
		for side := range entries {
			own, others := entries[side][label], entries[1-side][label]
			c.Values[side], c.Only[side] = wordsOf(own), wordsOf(without(own, others))
		}
		all = append(all, c)
	}
	return all
}

// familiarLabels lists the details that come first, in order.
var familiarLabels = []string{
	"Name", "Born", "Birth order", "Gender", "Died", "Death notification", "Restriction", "Address", "Phone", "Email",
	"In an emergency", "Practice", "Pharmacy", "Language", "Other names",
}

func rank(label string) int {
	if at := slices.Index(familiarLabels, label); at >= 0 {
		return at
	}
	return len(familiarLabels)
}

// entry is an element, or one item of a list. Two entries are the same if their keys are.
type entry struct{ key, words string }

func wordsOf(entries []entry) (all []string) {
	for _, e := range entries {
		all = append(all, e.words)
	}
	return all
}

// entries returns the entries of a Patient's elements and extensions, by their labels.
func (p Patient) entries() map[string][]entry {
	level := p.Get("meta.security.0")
	all := map[string][]entry{"Restriction": {{"U", "unrestricted"}}}
	if p.Restricted() {
		all["Restriction"] = []entry{{level.Get("code").Str, cmp.Or(level.Get("display").Str, "restricted")}}
	}
	for key, value := range p.ForEach {
		if key.Str == "resourceType" || key.Str == "id" || key.Str == "meta" {
			continue
		}
		for _, item := range value.Array() {
			if key.Str == "identifier" && item.Get("value").Str == p.Number() {
				item = withoutMembers(item, "system", "value")
			}
			if label, words := describe(key.Str, item); words != "" {
				all[label] = append(all[label], entry{key.Str + keyOf(item), words})
			}
		}
	}
	return all
}

// keyOf returns a value as JSON with sorted members, and without IDs.
func keyOf(value gjson.Result) string {
	var dropIDs func(v any)
	dropIDs = func(v any) {
		switch v := v.(type) {
		case map[string]any:
			delete(v, "id")
			for _, member := range v {
				dropIDs(member)
			}
		case []any:
			for _, item := range v {
				dropIDs(item)
			}
		}
	}
	tree := value.Value()
	dropIDs(tree)
	key, err := json.Marshal(tree)
	if err != nil { // a number is beyond the range of a float
		return value.Raw
	}
	return string(key)
}

// without returns the entries of a that have no counterpart in b.
func without(a, b []entry) (rest []entry) {
	counterparts := map[string]int{}
	for _, e := range b {
		counterparts[e.key]++
	}
	for _, e := range a {
		if counterparts[e.key] > 0 {
			counterparts[e.key]--
		} else {
			rest = append(rest, e)
		}
	}
	return rest
}
