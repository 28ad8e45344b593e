package access

import (
	"errors"
	"fmt"
	"slices"
)

// ErrBadOrganisation is wrapped by errors that reject an organisation's registration.
var ErrBadOrganisation = errors.New("access: cannot register the organisation")

// Organisation is a registered organisation and its accredited systems.
type Organisation struct {
	// ODS is its code.
	ODS  string `json:"ods"`
	Name string `json:"name,omitempty"`
	// ASIDs holds the 12-digit IDs of its systems. A system belongs to only one organisation.
	ASIDs []string `json:"asids,omitempty"`
}

// Check returns an error if the organisation cannot be registered.
func (o Organisation) Check() error {
	reason := ""
	switch {
	case !orgForm.MatchString(o.ODS):
		reason = "the ODS code must have 1 to 20 capital letters and digits"
	case len(o.Name) > maxNameBytes:
		reason = fmt.Sprintf("the name may have at most %d bytes", maxNameBytes)
	case len(o.ASIDs) > maxListed:
		reason = fmt.Sprintf("it may have at most %d systems", maxListed)
	case slices.ContainsFunc(o.ASIDs, func(asid string) bool { return len(asid) != 12 || !digitsForm.MatchString(asid) }):
		reason = "an ASID has 12 digits"
	}
	if reason == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrBadOrganisation, reason)
}
