package visibility

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

// maxAlignedItems limits the arrays whose items Restore pairs, which takes quadratic time.
const maxAlignedItems = 200

// Restore returns the resource that an update stores in place of stored. A client that reads a restricted patient's
// record, changes it and writes it back cannot send what the read hid, so Restore puts that back wherever the client
// has not replaced or removed the element around it. hidden is the redaction of the client's reads. No argument is
// modified.
//
// Words that were struck out of a text are not restored. The writer becomes a party to the record, and would see them.
func (r Rule) Restore(hidden *people.Redaction, stored, sent *fhir.Value) *fhir.Value {
	if hidden == nil {
		return sent
	}
	shown := stored.Clone()
	r.Apply(hidden.ForParty(), shown)
	restored := restore(stored, shown, sent).Clone()
	// A narrative that was generated from the former content would contradict the new one.
	isGenerated := stored.Get("text").Get("status").Str() == "generated"
	if isGenerated && sent.Get("text") == nil && !fhir.Equal(sent.Get("status"), stored.Get("status")) {
		restored.Delete("text")
	}
	return restored
}

// restore merges one element, which a read has changed from stored to shown, and the client from shown to sent. Any of
// them may be absent. The result shares values with the arguments.
func restore(stored, shown, sent *fhir.Value) *fhir.Value {
	switch {
	case fhir.Equal(stored, shown), fhir.Equal(stored, sent):
		return sent
	case fhir.Equal(shown, sent):
		return stored
	case stored == nil || sent == nil || stored.Kind != sent.Kind:
		return sent
	case sent.Kind == fhir.KindArray:
		return fhir.NewArray(restoreItems(stored.List(), shown.List(), sent.List())...)
	case sent.Kind != fhir.KindObject || shown == nil || !isSameThing(shown, sent):
		return sent
	}
	merged := fhir.NewObject()
	keep := func(name string) {
		if value := restore(stored.Get(name), shown.Get(name), sent.Get(name)); value != nil {
			merged.Set(name, value)
		}
	}
	for _, field := range sent.Properties {
		keep(field.Name)
	}
	for _, field := range stored.Properties {
		if sent.Get(field.Name) == nil {
			keep(field.Name)
		}
	}
	return merged
}

// restoreItems is like restore, for the items of an array. Those that were hidden entirely come first.
func restoreItems(stored, shown, sent []*fhir.Value) (merged []*fhir.Value) {
	if max(len(stored), len(sent)) > maxAlignedItems {
		return sent
	}
	sources := align(shown, stored)
	for i, item := range stored {
		// If a shown item has no source, any of the others may be that source.
		isHidden := !slices.Contains(sources, i) && !slices.Contains(sources, -1)
		isSent := slices.ContainsFunc(sent, func(v *fhir.Value) bool { return fhir.Equal(v, item) || hasSameID(v, item) })
		if isHidden && !isSent {
			merged = append(merged, item)
		}
	}
	for i, at := range align(sent, shown) {
		if at < 0 || sources[at] < 0 {
			merged = append(merged, sent[i])
		} else {
			merged = append(merged, restore(stored[sources[at]], shown[at], sent[i]))
		}
	}
	return merged
}

// align returns, for each item of later, the index of the item of earlier that it comes from, or -1.
func align(later, earlier []*fhir.Value) []int {
	sources, taken := slices.Repeat([]int{-1}, len(later)), make([]bool, len(earlier))
	pair := func(fits func(a, b *fhir.Value) bool) {
		for i := range later {
			for k := 0; k < len(earlier) && sources[i] < 0; k++ {
				if !taken[k] && fits(later[i], earlier[k]) {
					sources[i], taken[k] = k, true
				}
			}
		}
	}
	pair(fhir.Equal)
	pair(hasSameID)
	unpaired := 0
	for _, source := range sources {
		if source < 0 {
			unpaired++
		}
	}
	if unpaired == 1 && len(later) == len(earlier) { // only one item has changed
		pair(func(_, _ *fhir.Value) bool { return true })
	}
	return sources
}

// hasSameID reports whether two items are the same contained resource, element or extension.
func hasSameID(a, b *fhir.Value) bool {
	named := a.Get("id") != nil || a.Get("url") != nil
	return named && fhir.Equal(a.Get("id"), b.Get("id")) && fhir.Equal(a.Get("url"), b.Get("url"))
}

// isSameThing reports whether a changed object still describes what it described before. Otherwise its hidden fields,
// such as the name of the former organisation, do not apply.
func isSameThing(shown, sent *fhir.Value) bool {
	if sent.Get("resourceType") != nil {
		return fhir.Equal(shown.Get("resourceType"), sent.Get("resourceType"))
	}
	for _, name := range [...]string{"reference", "identifier", "url", "system", "code", "value", "postalCode"} {
		if !fhir.Equal(shown.Get(name), sent.Get(name)) {
			return false
		}
	}
	return true
}
