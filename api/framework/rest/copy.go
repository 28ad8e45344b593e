package rest

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/carry"
	"vertebra/storage/record"
)

// maxCopyBytes leaves room in a mutation for the small records that are written with a copy.
const maxCopyBytes = record.MaxMutationBytes - 32<<10

// CopyJSON encodes a resource that was rewritten for a new identity. A notice is often longer than the text that it
// replaces, so the copy of a large resource may not fit in a mutation. Its notices then lose their references, and can
// no longer be released.
func CopyJSON(resource *fhir.Value) []byte {
	if body := resource.JSON(); len(body) <= maxCopyBytes {
		return body
	}
	shortenNotices(resource)
	return resource.JSON()
}

func shortenNotices(v *fhir.Value) {
	if _, found := carry.ReferenceIn(v.Str()); found && v.Text[0] == '<' {
		v.Text = carry.Narrative(fhir.ShortReviewNotice)
	} else if found {
		v.Text = fhir.ShortReviewNotice
	}
	for _, item := range v.Items {
		shortenNotices(item)
	}
	for _, p := range v.Properties {
		shortenNotices(p.Value)
	}
}
