package edge

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/server/quota"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// limitStore stores rate limits in the control group.
type limitStore struct {
	cluster Cluster
	// rules lists the existing services and operations.
	rules map[string]access.Policy
}

// limitChange is an operator's request to set one limit.
type limitChange struct {
	// Of is all, each, application, service or operation. The last three need a Name.
	Of   string                 `json:"of"`
	Name string                 `json:"name,omitempty"`
	To   quota.ApplicationLimit `json:"to"`
}

// exists rejects a limit on an unknown service or operation, which would silently have no effect. A limit can be
// removed under any name.
func (c limitChange) exists(tables map[string]access.Policy) error {
	if c.To.IsZero() || c.Of != "service" && c.Of != "operation" {
		return nil
	}
	service, _, _ := strings.Cut(c.Name, "/")
	names := slices.Sorted(maps.Keys(tables))
	if table, known := tables[service]; known && c.Of == "operation" {
		names = nil
		for _, line := range table {
			names = append(names, operation{service: service, name: line.Operation}.path())
		}
	}
	if !slices.Contains(names, c.Name) {
		return fmt.Errorf("%w: there is no %s %.40q; choose from %s",
			quota.ErrBadRate, c.Of, c.Name, strings.Join(names, ", "))
	}
	return nil
}

// change sets one limit in a transaction, so that concurrent changes are not lost, and returns the result. It returns
// quota.ErrBadRate for an invalid limit.
func (s limitStore) change(ctx context.Context, r service.Registration[limitChange]) (result limitChange, err error) {
	c := r.Sent
	if err := c.To.Check(); err != nil {
		return result, err
	}
	if err := c.exists(s.rules); err != nil {
		return result, err
	}
	if c.Of == "application" {
		if c.Name == "" || len(c.Name) > access.MaxAPIKeyBytes {
			return result, fmt.Errorf("%w: an API key must have 1 to %d bytes", quota.ErrBadRate, access.MaxAPIKeyBytes)
		}
		err = updateLimits(ctx, s.cluster, ownLimitKey(c.Name), func(own *quota.ApplicationLimit) (err error) {
			result, err = r.Apply(limitChange{To: *own})
			*own = result.To
			return err
		})
		return result, err
	}
	err = updateLimits(ctx, s.cluster, limitsKey, func(limits *quota.Limits) (err error) {
		result, err = r.Apply(limitChange{To: quota.ApplicationLimit{Limit: limits.Get(c.Of, c.Name)}})
		if err != nil {
			return err
		}
		result.To.Weight = 0 // only an application has a weight
		return limits.Set(c.Of, c.Name, result.To.Limit)
	})
	return result, err
}

// updateLimits applies a change to a record of limits, which is zero if it does not exist.
func updateLimits[T any](ctx context.Context, c Cluster, key record.Key, change func(*T) error) error {
	table := txn.Table[T]{ID: key.Table, KeepHistory: true}
	return backend.Update(ctx, c, key.Subject, func(tx *txn.Tx) error {
		limits, _, err := table.Get(tx, key)
		if err != nil {
			return err
		}
		if err := change(&limits); err != nil {
			return err
		}
		table.Put(tx, key, limits)
		return nil
	})
}

// LimitAdminCalls returns the admin endpoints that set and show rate limits:
//
//	POST, PATCH /admin/v1/limits {"of": "each", "to": {"quota": "300/1m", "spike": 15}}
//	GET /admin/v1/limits?application=KEY
func LimitAdminCalls(e *Edge) []service.AdminCall {
	set := func(ctx context.Context, r service.Registration[limitChange]) (any, error) {
		service.AdminAudit(ctx).SetTarget(strings.TrimSpace(r.Sent.Of + " " + r.Sent.Name))
		result, err := limitStore{e.cluster, e.rules}.change(ctx, r)
		return result, service.AsBadOperation(err, quota.ErrBadRate)
	}
	show := func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
		var shown struct {
			Cluster     quota.Limits            `json:"cluster"`
			Application *quota.ApplicationLimit `json:"application,omitempty"`
		}
		err := e.rates.read(ctx, base.Freshness{}, limitsKey, &shown.Cluster)
		if application := query.Get("application"); err == nil && application != "" {
			shown.Application = &quota.ApplicationLimit{}
			err = e.rates.read(ctx, base.Freshness{}, ownLimitKey(application), shown.Application)
		}
		return shown, err
	}
	return append(service.RegistrationCalls("/admin/v1/limits", 0, set),
		service.AdminCall{Pattern: "GET /admin/v1/limits", Handle: show})
}
