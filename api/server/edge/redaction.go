package edge

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/visibility"
)

// A service that reads a patient's resources calls Redact while it has the patient's shard open, and serve redacts the
// response. A service whose response is about several patients applies its rule to each part itself.

// redaction is a visibility rule with what one patient's record hides from the caller.
type redaction struct {
	rule   visibility.Rule
	hidden *people.Redaction
}

// Redact implements service.Call.
func (c *call) Redact(rule visibility.Rule, of people.Holder) {
	if of.Restrictions != nil || !rule.Allows(visibility.Read, people.Unrestricted) {
		c.redaction = &redaction{rule, of.Restrictions.For(c.caller)}
	}
}

// redactResponse returns the response as the rule given to Redact shows it.
func (c *call) redactResponse(ctx context.Context, a fhir.Response) (fhir.Response, error) {
	if c.redaction == nil {
		return a, nil
	}
	rule, hidden := c.redaction.rule, c.redaction.hidden
	if !rule.Allows(visibility.Read, hidden.Security()) || hidden.OfFormerIdentity() {
		return fhir.Response{}, fhir.SpineCodes.NotFound("There is no such resource")
	}
	hidden, err := directory.NameCarers(ctx, (&store{edge: c.edge}).Within(directory.NamesAge), hidden)
	if err != nil {
		return fhir.Response{}, err
	}
	a.Body, err = rule.Show(visibility.Read, hidden, a.Body)
	return a, err
}
