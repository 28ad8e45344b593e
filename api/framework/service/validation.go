package service

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
)

// Validation applies overrides and counts faults, for a service that validates writes outside Server.Serve. Serve does
// both by itself, except for the national rules; see [NationalCheck].
type Validation interface {
	// Override returns the rules of form that only warn for an application.
	Override(ctx context.Context, application string) (validate.RuleSet, error)
	// Enforced returns the national rules that reject for an application.
	Enforced(ctx context.Context, application string) (validate.RuleSet, error)
	// CountRejection counts a write that was rejected for the faults. Without faults, it counts a rejection by a check
	// of the service itself.
	CountRejection(application string, faults validate.Faults)
	// CountWarning counts a write that was accepted although it had the faults.
	CountWarning(application string, faults validate.Faults)
}

// NationalCheck applies the national rules to one request. The handler calls Apply after its other checks of the body,
// and passes its result through Finish.
type NationalCheck struct {
	validation  Validation
	application string
	warnings    validate.Faults
}

// NewNationalCheck returns the check for a request.
func NewNationalCheck(env *Env, c Call) *NationalCheck {
	return &NationalCheck{validation: env.Validation, application: c.Caller().Application}
}

// Apply returns the error that reject makes of the faults whose rules are enforced for the caller. If there are none,
// all faults become warnings. It reads nothing for a body without faults.
func (n *NationalCheck) Apply(ctx context.Context, faults validate.Faults, reject func(validate.Faults) error) error {
	if len(faults) == 0 {
		return nil
	}
	rules, err := n.validation.Enforced(ctx, n.application)
	if err != nil {
		return err
	}
	if enforced := faults.Of(rules); enforced != nil {
		return reject(enforced)
	}
	n.warnings = faults
	return nil
}

// Finish adds the warnings to a successful response, and counts them. It returns any other result unchanged.
func (n *NationalCheck) Finish(resp fhir.Response, err error) (fhir.Response, error) {
	if err != nil || resp.Status >= 400 || n.warnings == nil {
		return resp, err
	}
	n.validation.CountWarning(n.application, n.warnings)
	return n.warnings.Warn(resp), nil
}
