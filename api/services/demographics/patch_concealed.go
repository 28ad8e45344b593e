package demographics

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// concealed is what no answer to the caller shows of a stored Patient. A patch is applied without it:
// clients count the items that they have read, and a failed test repeats what is there.
type concealed struct {
	// extensions are in none of the caller's views.
	extensions []*fhir.Value
	// removals are reasons for removal, which answers show as others.
	removals []*fhir.Value
}

// conceal takes out of the tree what an application of those attributes is not told.
func conceal(tree *fhir.Value, told access.Attributes) (c concealed) {
	list := tree.Get("extension")
	if list == nil {
		return c
	}
	shown := plainViewOf(told)
	list.Items = slices.DeleteFunc(list.Items, func(e *fhir.Value) bool {
		if shown.Has(classifyItem("extension", e.JSON())) && !untoldConsent(e) {
			return false
		}
		c.extensions = append(c.extensions, e)
		return true
	})
	if told.Has(access.ConfidentialRemovals) {
		return c
	}
	for _, e := range list.Items {
		if isRemoval(e.Get("url").Str()) {
			c.removals = append(c.removals, e.Clone())
		}
	}
	publishRemoval(tree)
	return c
}

// countedFirst puts the extensions that the caller sees of a restricted person before the others, so that
// they are where the client has counted them. The others stay: the rules look at them too.
func countedFirst(tree *fhir.Value, seen fhir.Classes) {
	hidden := func(e *fhir.Value) int {
		if !seen.Has(classifyItem("extension", e.JSON())) || !seen.Has(classPlace) && isRemoval(e.Get("url").Str()) {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(tree.Get("extension").List(), func(a, b *fhir.Value) int { return hidden(a) - hidden(b) })
}

// reveal puts it back, after a patch that could not change reasons for removal.
func (c concealed) reveal(tree *fhir.Value) {
	list := tree.Get("extension")
	for i, e := range list.List() {
		if isRemoval(e.Get("url").Str()) && len(c.removals) > 0 {
			list.Items[i], c.removals = c.removals[0], c.removals[1:]
		}
	}
	if len(c.extensions) == 0 {
		return
	}
	if list == nil {
		list = fhir.NewArray()
		tree.Set("extension", list)
	}
	list.Items = append(list.Items, c.extensions...)
}
