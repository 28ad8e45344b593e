package service

import (
	"context"

	"vertebra/api/fhir/validate"
)

// Validation applies overrides and counts faults, for a service that validates writes outside Server.Serve. Serve does
// both by itself.
type Validation interface {
	// Override returns the rules of form that only warn for an application.
	Override(ctx context.Context, application string) (validate.RuleSet, error)
	// CountRejection counts a write that was rejected for the faults. Without faults, it counts a rejection by a check
	// of the service itself.
	CountRejection(application string, faults validate.Faults)
	// CountWarning counts a write that was accepted after the faults were corrected.
	CountWarning(application string, corrected validate.Faults)
}
