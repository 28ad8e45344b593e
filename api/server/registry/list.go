package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/url"
	"slices"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Registrations holds all registrations, with each list sorted by name.
type Registrations struct {
	Applications  []access.Client       `json:"applications"`
	Organisations []access.Organisation `json:"organisations"`
	Issuers       []access.Issuer       `json:"issuers"`
	Permissions   []Permission          `json:"permissions"`
}

// Permission is a permission of the pointer service, as that service stores it.
type Permission struct {
	Application  string   `json:"appId"`
	Organisation string   `json:"odsCode"`
	Types        []string `json:"pointerTypes"`
	Flags        []string `json:"permissions,omitempty"`
}

func (r Registry) list(ctx context.Context, _ url.Values, _ io.Reader) (any, error) {
	var all Registrations
	err := cmp.Or(
		readAll(ctx, r, record.Applications, &all.Applications, func(a access.Client) string { return a.APIKey }),
		readAll(ctx, r, record.Organisations, &all.Organisations, func(o access.Organisation) string { return o.ODS }),
		readAll(ctx, r, record.Issuers, &all.Issuers, func(i access.Issuer) string { return i.Issuer }),
		readAll(ctx, r, record.PointerPermissions, &all.Permissions, func(p Permission) string { return p.Application + "\x00" + p.Organisation }))
	all.Permissions = slices.DeleteFunc(all.Permissions, func(p Permission) bool { return len(p.Types)+len(p.Flags) == 0 })
	return all, err
}

// readAll decodes the records of a table, and sorts them by name.
func readAll[T any](ctx context.Context, r Registry, table record.Table, into *[]T, name func(T) string) error {
	records, err := r.Cluster.ControlRecords(ctx, table)
	*into = make([]T, len(records))
	for i := 0; err == nil && i < len(records); i++ {
		err = json.Unmarshal(records[i].Body, &(*into)[i])
	}
	slices.SortFunc(*into, func(a, b T) int { return cmp.Compare(name(a), name(b)) })
	return err
}

// removeApplication removes an application with its pointer permissions, its override and its lists of patients, which a
// later one of its name must not inherit. Those go first, so that a call that was cut short can be repeated.
func (r Registry) removeApplication(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
	apiKey := query.Get("apiKey")
	service.AdminAudit(ctx).SetTarget(apiKey)
	permissions, err := r.Cluster.ControlRecords(ctx, record.PointerPermissions)
	if err != nil {
		return nil, err
	}
	permitted := false
	for _, stored := range permissions {
		var p Permission
		if err := json.Unmarshal(stored.Body, &p); err != nil {
			return nil, err
		}
		if p.Application != apiKey {
			continue
		}
		permitted = true
		if err := r.drop(ctx, stored.Key); err != nil && !errors.Is(err, service.ErrNoneOfThatName) {
			return nil, err
		}
	}
	if err := r.drop(ctx, overrideKey(apiKey)); err == nil {
		permitted = true
	} else if !errors.Is(err, service.ErrNoneOfThatName) {
		return nil, err
	}
	if r.DeleteOwned != nil {
		owned, err := r.DeleteOwned(ctx, apiKey)
		if err != nil {
			return nil, err
		}
		permitted = permitted || owned
	}
	err = r.drop(ctx, ApplicationKey(apiKey))
	if permitted && errors.Is(err, service.ErrNoneOfThatName) { // an application behind a gateway is not registered
		err = nil
	}
	return struct{}{}, err
}
