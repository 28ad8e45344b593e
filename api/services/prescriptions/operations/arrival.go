package operations

import (
	"context"
	"errors"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/services/prescriptions/message"
)

// arrival is the result of the checks of an order that have no effect in the sandbox, except for a warning.
type arrival struct {
	// If set, rejection is why a new order is not accepted. warning is the sandbox's warning about its patient.
	rejection error
	warning   string
	ownership matching.Ownership
}

// checkArrival checks that a valid order can still be dispensed, and is for the owner of its NHS number. Any other
// message passes.
func (s *server) checkArrival(ctx context.Context, b *message.Bundle) (a arrival, err error) {
	if b.Event != message.OrderEvent {
		return a, nil
	}
	if !s.env.Sandbox && b.Warning(s.env.Now()) != "" {
		return arrival{rejection: message.ValidityEnded()}, nil
	}
	number, patient := b.Subject()
	a.ownership, a.warning, err = matching.OwnerCheck{Env: s.env, Index: s.index}.Check(ctx, number, patient)
	if issue, ok := errors.AsType[*fhir.Issue](err); ok && issue.Status == 400 {
		return arrival{rejection: issue}, nil
	}
	return a, err
}
