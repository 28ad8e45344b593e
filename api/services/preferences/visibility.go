package preferences

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/visibility"
)

// consentRule is the visibility rule of opt-outs. In the whole record only the patient sees them.
var consentRule = visibility.Rule{
	Type:           "Consent",
	Unrestricted:   visibility.Read | visibility.WholeRecord,
	Restricted:     visibility.Read | visibility.WholeRecord,
	VeryRestricted: visibility.Read | visibility.WholeRecord,
	// The writer of an opt-out is not stored, so the narrative is removed for every reader instead of being struck out.
	Redact: func(consent *fhir.Value) { consent.Delete("text") },
}

// Visibility returns the visibility rules of opt-outs.
func Visibility() []visibility.Rule { return []visibility.Rule{consentRule} }
