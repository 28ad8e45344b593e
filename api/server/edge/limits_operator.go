package edge

import (
	"cmp"
	"context"
	"encoding/json"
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
	"vertebra/cluster"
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

// change sets one limit in a transaction, so that concurrent changes are not lost. It returns quota.ErrBadRate for an
// invalid limit.
func (s limitStore) change(ctx context.Context, c limitChange) error {
	if err := cmp.Or(c.To.Check(), c.exists(s.rules)); err != nil {
		return err
	}
	if c.Of == "application" {
		if c.Name == "" || len(c.Name) > access.MaxAPIKeyBytes {
			return fmt.Errorf("%w: an API key must have 1 to %d bytes", quota.ErrBadRate, access.MaxAPIKeyBytes)
		}
		return s.write(ctx, ownLimitKey(c.Name), func([]byte) ([]byte, error) { return json.Marshal(c.To) })
	}
	return s.write(ctx, limitsKey, func(old []byte) ([]byte, error) {
		var limits quota.Limits
		if len(old) > 0 {
			if err := json.Unmarshal(old, &limits); err != nil {
				return nil, err
			}
		}
		if err := limits.Set(c.Of, c.Name, c.To.Limit); err != nil {
			return nil, err
		}
		return json.Marshal(limits)
	})
}

func (s limitStore) write(ctx context.Context, key record.Key, to func(old []byte) ([]byte, error)) error {
	return backend.Update(ctx, s.cluster, key.Subject, func(tx *txn.Tx) error {
		old, _, err := tx.Get(key)
		if err != nil {
			return err
		}
		body, err := to(old.Body)
		tx.Put(record.Write{Key: key, KeepHistory: true, Body: body})
		return err
	})
}

// LimitAdminCalls returns the admin endpoints that set and show rate limits:
//
//	POST /admin/v1/limits {"of": "each", "to": {"quota": "300/1m", "spike": 15}}
//	GET  /admin/v1/limits?application=KEY
func LimitAdminCalls(e *Edge) []service.AdminCall {
	return []service.AdminCall{
		{Pattern: "POST /admin/v1/limits", Handle: func(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
			var change limitChange
			if err := service.DecodeOperation(body, &change); err != nil {
				return nil, err
			}
			return struct{}{}, service.AsBadOperation(limitStore{e.cluster, e.rules}.change(ctx, change), quota.ErrBadRate)
		}},
		{Pattern: "GET /admin/v1/limits", Handle: func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
			var shown struct {
				Cluster     quota.Limits            `json:"cluster"`
				Application *quota.ApplicationLimit `json:"application,omitempty"`
			}
			err := e.rates.read(ctx, cluster.Freshness{}, limitsKey, &shown.Cluster)
			if application := query.Get("application"); err == nil && application != "" {
				shown.Application = &quota.ApplicationLimit{}
				err = e.rates.read(ctx, cluster.Freshness{}, ownLimitKey(application), shown.Application)
			}
			return shown, err
		}},
	}
}
