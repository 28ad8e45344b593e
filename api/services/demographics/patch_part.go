package demographics

import (
	"slices"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// partOwners maps the URL of each part that a patch can write to the URL of the extension that has it.
var partOwners = map[string]string{
	"language":                            extensionNHSLanguage,
	"interpreterRequired":                 extensionNHSLanguage,
	"PreferredWrittenCommunicationFormat": extensionPreference,
	"PreferredContactMethod":              extensionPreference,
	"PreferredContactTimes":               extensionPreference,
	"deathNotificationStatus":             extensionDeath,
	"systemEffectiveDate":                 extensionDeath,
}

// isPartPath reports whether path addresses one part of an extension of the Patient.
func isPartPath(path fhir.Pointer) bool {
	return len(path) == 4 && path[0] == "extension" && path[2] == "extension"
}

// identifiesPart reports whether o changes a part of an extension in a way that needs no URL of the extension itself.
// A new value has the part's URL, and checkRemovals requires a test before a removal.
func identifiesPart(o fhir.PatchOperation) bool {
	if !isPartPath(o.Path) || o.Op == fhir.PatchTest {
		return false
	}
	return o.Op == fhir.PatchRemove || o.Value.Get("url").Str() != ""
}

// placePart checks that the extension that o addresses can have the part in its value. named reports whether the request
// supplies that extension's URL. If it does not, the part's URL decides what is replaced, so that a wrong index cannot
// overwrite another part.
func (u *update) placePart(o *fhir.PatchOperation, named bool) error {
	n, _ := o.Path.Index(1)
	parent := u.tree.Get("extension").At(n)
	if o.Op == fhir.PatchRemove || parent == nil {
		return nil
	}
	url := o.Value.Get("url").Str()
	owner, known := partOwners[url]
	if owner != parent.Get("url").Str() && (known || !named) {
		return issues.InvalidUpdate("the extension at " + o.Path[:2].String() + " cannot have the part '" +
			fhir.Truncate(url) + "'")
	}
	parts := parent.Get("extension").List()
	m, indexed := o.Path.Index(3)
	if named || o.Op != fhir.PatchReplace || !indexed || m >= len(parts) {
		return nil
	}
	o.Path = slices.Clone(o.Path)
	if i := slices.Index(parts, subExtension(parent, url)); i >= 0 {
		o.Path[3] = strconv.Itoa(i)
	} else {
		o.Op, o.Path[3] = fhir.PatchAdd, "-"
	}
	return nil
}
