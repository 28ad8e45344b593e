package demographics

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// hiddenParts holds the parts of a Patient that the caller cannot see. They are set aside during a patch, because they
// would shift the indexes that the client uses, and a failed test operation would quote them.
type hiddenParts struct {
	// extensions are hidden entirely.
	extensions []*fhir.Value
	// removals are the original reasons for removal from registration, which responses generalise.
	removals []*fhir.Value
}

// removeHidden removes from the tree what an application with the given attributes may not see.
func removeHidden(tree *fhir.Value, allowed access.Attributes) (c hiddenParts) {
	list := tree.Get("extension")
	if list == nil {
		return c
	}
	shown := plainViewOf(allowed)
	list.Items = slices.DeleteFunc(list.Items, func(e *fhir.Value) bool {
		if shown.Has(classifyItem("extension", e.JSON())) && !isHiddenConsent(e) {
			return false
		}
		c.extensions = append(c.extensions, e)
		return true
	})
	if allowed.Has(access.ConfidentialRemovals) {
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

// visibleFirst moves a restricted patient's visible extensions to the front, so that they have the indexes that the
// client saw. The hidden ones remain, because validation needs them.
func visibleFirst(tree *fhir.Value, seen fhir.Classes) {
	hidden := func(e *fhir.Value) int {
		if !seen.Has(classifyItem("extension", e.JSON())) || !seen.Has(classPlace) && isRemoval(e.Get("url").Str()) {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(tree.Get("extension").List(), func(a, b *fhir.Value) int { return hidden(a) - hidden(b) })
}

// restore restores what [removeHidden] removed. A patch cannot change the reasons for removal.
func (c hiddenParts) restore(tree *fhir.Value) {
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
