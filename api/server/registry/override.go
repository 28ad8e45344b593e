package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// Override lists the rules that do not have their default effect for one application. It is a record of its own,
// because an application behind a gateway, or a mailbox that submits files, has no registration.
type Override struct {
	Application string `json:"application"`
	// Rules holds the rules of form that only warn, and Enforce the national rules that reject.
	Rules   validate.RuleSet `json:"rules"`
	Enforce validate.RuleSet `json:"enforce,omitempty"`
	// Since is when an operator last set the override.
	Since time.Time `json:"since"`
}

// OverrideChange is an operator's request to set the override of an application.
type OverrideChange struct {
	Application string `json:"application"`
	// Unless they are nil, Rules replaces the rules of form that only warn, and Enforce the national rules that reject.
	Rules   []string `json:"rules,omitzero"`
	Enforce []string `json:"enforce,omitzero"`
}

// Overrides is the response that lists all overrides, sorted by application.
type Overrides struct {
	Overrides []Override `json:"overrides"`
}

var overrideTable = txn.Table[Override]{ID: record.ValidationOverrides, KeepHistory: true}

func overrideKey(application string) record.Key {
	subject := record.Subject(record.ControlPrefix + "validation/" + application)
	return record.Key{Subject: subject, Table: record.ValidationOverrides}
}

// Override returns the rules of form that only warn for an application, and the national rules that reject. It reads
// this node's replica of the control group, however stale, so it never waits for another node.
func (r Registry) Override(ctx context.Context, application string) (validate.RuleSet, error) {
	if application == "" || len(application) > access.MaxAPIKeyBytes {
		return 0, nil
	}
	o, _, err := read[Override](ctx, r.Cluster, overrideKey(application), base.Freshness{Level: base.Positioned})
	return o.Rules | o.Enforce, err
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
			noOverride := &service.NoSuchObjectError{Reason: "the application has no override"}
			if len(application) > access.MaxAPIKeyBytes {
				return nil, noOverride
			}
			err := r.drop(ctx, overrideKey(application))
			if errors.Is(err, service.ErrNoneOfThatName) {
				return nil, noOverride
			}
			return struct{}{}, err
		}},
	}
}

func (r Registry) setOverride(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var change OverrideChange
	if err := service.DecodeOperation(body, &change); err != nil {
		return nil, err
	}
	service.AdminAudit(ctx).SetTarget(change.auditTarget()...)
	sent, reason := change.check()
	if reason != "" {
		return nil, &service.BadOperationError{Reason: reason}
	}
	sent.Since = r.Cluster.Now().UTC().Truncate(time.Second)
	key := overrideKey(sent.Application)
	var next Override
	err := r.update(ctx, key, func(tx *txn.Tx) error {
		stored, version, err := overrideTable.Get(tx, key)
		next = sent
		if change.Rules == nil {
			next.Rules = stored.Rules
		}
		if change.Enforce == nil {
			next.Enforce = stored.Enforce
		}
		if next.Rules|next.Enforce != 0 {
			overrideTable.Put(tx, key, next)
		} else if version != 0 {
			tx.Delete(key)
		}
		return err
	})
	return next, err
}

// auditTarget describes the change for the audit log.
func (c OverrideChange) auditTarget() []string {
	words := []string{c.Application}
	if c.Rules != nil || c.Enforce == nil {
		words = slices.Concat(words, []string{"warns"}, c.Rules)
	}
	if c.Enforce != nil {
		words = slices.Concat(words, []string{"enforces"}, c.Enforce)
	}
	return words
}

// check returns the rules of the change, or the reason why it is invalid.
func (c OverrideChange) check() (o Override, reason string) {
	choices := "the rules of form are " + strings.Join(validate.FormRules.Names(), ", ")
	switch {
	case c.Application == "" || len(c.Application) > access.MaxAPIKeyBytes:
		return o, fmt.Sprintf("application must have 1 to %d bytes", access.MaxAPIKeyBytes)
	case len(c.Rules) == 0 && c.Enforce == nil:
		return o, "name at least one rule: " + choices
	}
	o.Application = c.Application
	for _, name := range c.Rules {
		rule, known := validate.ParseRule(name)
		switch {
		case !known:
			return o, fmt.Sprintf("there is no rule %.40q: %s", name, choices)
		case rule.IsNational():
			return o, fmt.Sprintf("the national rule %s warns unless it is enforced: %s", name, choices)
		case !rule.IsForm():
			return o, fmt.Sprintf("the rule %s protects patients and cannot be overridden: %s", name, choices)
		}
		o.Rules = o.Rules.With(rule)
	}
	for _, name := range c.Enforce {
		rule, known := validate.ParseRule(name)
		if !known || !rule.IsNational() {
			return o, fmt.Sprintf("there is no national rule %.40q: the national rules are %s", name,
				strings.Join(validate.NationalRules.Names(), ", "))
		}
		o.Enforce = o.Enforce.With(rule)
	}
	return o, ""
}

// narrowOverride keeps the rules of form that both versions have, and the national rules that either enforces.
func narrowOverride(o, later Override) (Override, bool) {
	o.Rules &= later.Rules
	o.Enforce |= later.Enforce
	return o, o.Rules|o.Enforce != 0
}
