package xml

import (
	"strings"
	"unicode/utf8"

	"vertebra/api/fhir"
)

// Representable returns a copy of a resource in which U+FFFD replaces every character that XML 1.0 cannot contain.
// JSON can escape these characters, so stored records may have them, and Write rejects them.
func Representable(resource *fhir.Value) *fhir.Value {
	resource = resource.Clone()
	replaceForbidden(resource)
	return resource
}

func replaceForbidden(v *fhir.Value) {
	v.Text = strings.Map(func(r rune) rune {
		if r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == '\ufffe' || r == '\uffff' {
			return utf8.RuneError
		}
		return r
	}, v.Text)
	for _, item := range v.Items {
		replaceForbidden(item)
	}
	for _, p := range v.Properties {
		replaceForbidden(p.Value)
	}
}
