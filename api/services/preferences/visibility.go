package preferences

import "vertebra/api/framework/visibility"

// consentRule is the visibility rule of opt-outs. In the whole record only the patient sees them.
var consentRule = visibility.Rule{
	Type:           "Consent",
	Unrestricted:   visibility.Read | visibility.WholeRecord,
	Restricted:     visibility.Read | visibility.WholeRecord,
	VeryRestricted: visibility.Read | visibility.WholeRecord,
}

// Visibility returns the visibility rules of opt-outs.
func Visibility() []visibility.Rule { return []visibility.Rule{consentRule} }
