package access

import "slices"

// Attribute is something that the callers of an application are told beyond what others are
// (demographics contract 1.11). An operator gives it to the application.
type Attribute string

const (
	// ConfidentialRemovals: why somebody was removed from registration, also where others read
	// "other reason".
	ConfidentialRemovals Attribute = "return-confidential-reason-for-removal"
	// SharingConsent: whether somebody consented to having their record shared.
	SharingConsent Attribute = "return-nhs-record-sharing-consent"
)

// Attributes are those of one application.
type Attributes []Attribute

// Has reports whether the attribute is among them.
func (a Attributes) Has(one Attribute) bool { return slices.Contains(a, one) }

// known reports whether there are no others among them than the above.
func (a Attributes) known() bool {
	return !slices.ContainsFunc(a, func(one Attribute) bool { return one != ConfidentialRemovals && one != SharingConsent })
}
