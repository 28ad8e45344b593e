package registry

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// Override lists the rules of form that only warn for one application. It is a record of its own, because an
// application behind a gateway, or a mailbox that submits files, has no registration.
type Override struct {
	Application string           `json:"application"`
	Rules       validate.RuleSet `json:"rules"`
	// Since is when an operator last set the override.
	Since time.Time `json:"since"`
}

// OverrideChange is an operator's request to set the override of an application.
type OverrideChange struct {
	Application string `json:"application"`
	// Rules replaces the list of rules.
	Rules []string `json:"rules"`
}

// Overrides is the response that lists all overrides, sorted by application.
type Overrides struct {
	Overrides []Override `json:"overrides"`
}

func overrideKey(application string) record.Key {
	subject := record.Subject(record.ControlPrefix + "validation/" + application)
	return record.Key{Subject: subject, Table: record.ValidationOverrides}
}

// Override returns the rules of form that only warn for an application. It reads this node's replica of the control
// group, however stale, so it never waits for another node.
func (r Registry) Override(ctx context.Context, application string) (validate.RuleSet, error) {
	if application == "" || len(application) > access.MaxAPIKeyBytes {
		return 0, nil
	}
	o, _, err := read[Override](ctx, r.Cluster, overrideKey(application), cluster.Freshness{Level: cluster.Positioned})
	return o.Rules, err
}

// overrideCalls returns the operator routes for overrides.
func (r Registry) overrideCalls() []service.AdminCall {
	const path = "/admin/v1/validation/overrides"
	return []service.AdminCall{
		{Pattern: "POST " + path, Handle: r.setOverride},
		{Pattern: "GET " + path, Handle: func(ctx context.Context, _ url.Values, _ io.Reader) (any, error) {
			var all Overrides
			err := readAll(ctx, r, record.ValidationOverrides, &all.Overrides, func(o Override) string { return o.Application })
			return all, err
		}},
		{Pattern: "DELETE " + path, Handle: func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
			application := query.Get("application")
			service.AdminAudit(ctx).SetTarget(application)
			if len(application) > access.MaxAPIKeyBytes {
				return nil, service.ErrNoneOfThatName
			}
			return struct{}{}, r.drop(ctx, overrideKey(application))
		}},
	}
}

func (r Registry) setOverride(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var change OverrideChange
	if err := service.DecodeOperation(body, &change); err != nil {
		return nil, err
	}
	service.AdminAudit(ctx).SetTarget(append([]string{change.Application, "warns"}, change.Rules...)...)
	rules, reason := change.check()
	switch {
	case reason != "":
		return nil, &service.BadOperationError{Reason: reason}
	case backend.HasOlder(r.Cluster, versions.Release4): // an older node would still reject the writes
		return nil, service.ErrNotUpgraded
	}
	o := Override{Application: change.Application, Rules: rules, Since: r.Cluster.Now().UTC().Truncate(time.Second)}
	return o, r.put(ctx, overrideKey(o.Application), o)
}

// check returns the rules of the change, or the reason why it is invalid.
func (c OverrideChange) check() (rules validate.RuleSet, reason string) {
	choices := "the rules of form are " + strings.Join(validate.FormRules.Names(), ", ")
	switch {
	case c.Application == "" || len(c.Application) > access.MaxAPIKeyBytes:
		return 0, fmt.Sprintf("application must have 1 to %d bytes", access.MaxAPIKeyBytes)
	case len(c.Rules) == 0:
		return 0, "name at least one rule: " + choices
	}
	for _, name := range c.Rules {
		rule, known := validate.ParseRule(name)
		switch {
		case !known:
			return 0, fmt.Sprintf("there is no rule %.40q: %s", name, choices)
		case !rule.IsForm():
			return 0, fmt.Sprintf("the rule %s protects patients and cannot be overridden: %s", name, choices)
		}
		rules = rules.With(rule)
	}
	return rules, ""
}

// narrowOverride keeps the rules that both versions have.
func narrowOverride(o, later Override) (Override, bool) {
	o.Rules &= later.Rules
	return o, o.Rules != 0
}
