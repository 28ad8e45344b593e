package access

import (
	"errors"
	"fmt"
	"slices"
)

// ErrBadOrganisation is returned for an organisation that cannot be registered. What it
// wraps says why.
var ErrBadOrganisation = errors.New("access: no such organisation can be registered")

// Organisation is a registered organisation: whose systems there are.
type Organisation struct {
	// ODS is its code.
	ODS  string `json:"ods"`
	Name string `json:"name,omitempty"`
	// ASIDs are its systems: 12 digits each. A system belongs to one organisation.
	ASIDs []string `json:"asids,omitempty"`
}

// Check says why an organisation cannot be registered, or nothing.
func (o Organisation) Check() error {
	reason := ""
	switch {
	case !orgForm.MatchString(o.ODS) || len(o.Name) > maxNameBytes:
		reason = "the ODS code is letters and digits, and the name is short"
	case len(o.ASIDs) > maxListed:
		reason = "too many systems"
	case slices.ContainsFunc(o.ASIDs, func(asid string) bool { return len(asid) != 12 || !digitsForm.MatchString(asid) }):
		reason = "an ASID has 12 digits"
	}
	if reason == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrBadOrganisation, reason)
}
