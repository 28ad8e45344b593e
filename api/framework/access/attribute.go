package access

import "slices"

// Attribute gives an application access to demographic data that is hidden by default. Operators grant attributes.
type Attribute string

const (
	// ConfidentialRemovals shows the real reason for a removal from registration, where others see "other reason".
	ConfidentialRemovals Attribute = "return-confidential-reason-for-removal"
	// SharingConsent shows whether the patient has consented to record sharing.
	SharingConsent Attribute = "return-nhs-record-sharing-consent"
)

// Attributes is the set of attributes granted to an application.
type Attributes []Attribute

// Has reports whether the set contains one.
func (a Attributes) Has(one Attribute) bool { return slices.Contains(a, one) }

// known reports whether every attribute is defined by this release.
func (a Attributes) known() bool {
	return !slices.ContainsFunc(a, func(one Attribute) bool { return one != ConfidentialRemovals && one != SharingConsent })
}
