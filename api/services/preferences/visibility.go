package preferences

import "vertebra/api/framework/visibility"

// consentRule is the visibility rule of opt-outs. Only this service discloses them.
var consentRule = visibility.Rule{
	Type: "Consent", Unrestricted: visibility.Read, Restricted: visibility.Read, VeryRestricted: visibility.Read,
}

// Visibility returns the visibility rules of opt-outs.
func Visibility() []visibility.Rule { return []visibility.Rule{consentRule} }
