package registry

import (
	"cmp"
	"context"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// Operate returns the operator routes for registrations:
//
//	POST /admin/v1/applications {"apiKey", "scopes", "addKeys", "removeKeys"}
//	GET, DELETE /admin/v1/applications?apiKey=
//	POST /admin/v1/issuers {"issuer", "provider", "keys" or "keysUrl", "audiences"}
//	GET, DELETE /admin/v1/issuers?issuer=
//	POST /admin/v1/organisations {"ods", "name", "asids"}
//	GET, DELETE /admin/v1/organisations?ods=
//	GET /admin/v1/registrations
//	POST /admin/v1/validation/overrides {"application", "rules", "enforce"}
//	GET /admin/v1/validation/overrides
//	DELETE /admin/v1/validation/overrides?application=
//
// POST creates or updates a registration. Deleting an application also deletes its pointer permissions and its
// override.
func (r Registry) Operate() []service.AdminCall {
	issuers := kind[access.Issuer]{
		path: "/admin/v1/issuers", parameter: "issuer", name: func(i access.Issuer) string { return i.Issuer }, key: IssuerKey,
		put: func(ctx context.Context, i access.Issuer) error {
			if err := i.Check(); err != nil {
				return err
			}
			return r.put(ctx, IssuerKey(i.Issuer), i)
		},
		remove: func(ctx context.Context, name string) error { return r.drop(ctx, IssuerKey(name)) },
	}
	organisations := kind[access.Organisation]{
		path: "/admin/v1/organisations", parameter: "ods", name: func(o access.Organisation) string { return o.ODS }, key: organisationKey,
		put: func(ctx context.Context, o access.Organisation) error {
			if err := o.Check(); err != nil {
				return err
			}
			return r.changeOrganisation(ctx, o, false)
		},
		remove: func(ctx context.Context, ods string) error {
			return r.changeOrganisation(ctx, access.Organisation{ODS: ods}, true)
		},
	}
	calls := []service.AdminCall{
		{Pattern: "POST /admin/v1/applications", Handle: r.changeApplication},
		{Pattern: "GET /admin/v1/applications", Handle: getHandler[access.Client](r, "apiKey", ApplicationKey)},
		{Pattern: "DELETE /admin/v1/applications", Handle: r.removeApplication},
		{Pattern: "GET /admin/v1/registrations", Handle: r.list},
	}
	return slices.Concat(calls, issuers.calls(r), organisations.calls(r), r.overrideCalls())
}

// kind defines the routes for one type of named registration.
type kind[T any] struct {
	path string
	// parameter is the query parameter that holds the name in GET and DELETE requests.
	parameter string
	name      func(T) string
	key       func(name string) record.Key
	put       func(context.Context, T) error
	remove    func(ctx context.Context, name string) error
}

func (k kind[T]) calls(r Registry) []service.AdminCall {
	return []service.AdminCall{
		{Pattern: "POST " + k.path, Handle: func(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
			var thing T
			if err := service.DecodeOperation(body, &thing); err != nil {
				return nil, err
			}
			service.AdminAudit(ctx).SetTarget(k.name(thing))
			return thing, toOperatorError(k.put(ctx, thing))
		}},
		{Pattern: "GET " + k.path, Handle: getHandler[T](r, k.parameter, k.key)},
		{Pattern: "DELETE " + k.path, Handle: func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
			name := query.Get(k.parameter)
			service.AdminAudit(ctx).SetTarget(name)
			return struct{}{}, toOperatorError(k.remove(ctx, name))
		}},
	}
}

// getHandler returns a handler that gets the registration named by a query parameter.
func getHandler[T any](r Registry, parameter string, key func(name string) record.Key) func(context.Context, url.Values, io.Reader) (any, error) {
	return func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
		thing, found, err := read[T](ctx, r.Cluster, key(query.Get(parameter)), cluster.Freshness{})
		if err == nil && !found {
			err = service.ErrNoneOfThatName
		}
		return thing, err
	}
}

// toOperatorError converts validation errors to operator errors.
func toOperatorError(err error) error {
	return service.AsBadOperation(err, access.ErrBadClient, access.ErrBadIssuer, access.ErrBadOrganisation)
}

// changeApplication registers an application or changes its registration.
func (r Registry) changeApplication(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var change access.ClientChange
	if err := service.DecodeOperation(body, &change); err != nil {
		return nil, err
	}
	// Record the new permissions in the audit log.
	words := []string{change.APIKey}
	if change.Scopes != nil {
		words = append(words, "may", cmp.Or(strings.Join(*change.Scopes, " "), "nothing"))
	}
	if change.Privileged != nil {
		words = append(words, "privileged", strconv.FormatBool(*change.Privileged))
	}
	service.AdminAudit(ctx).SetTarget(words...)
	if change.APIKey == "" || len(change.APIKey) > access.MaxAPIKeyBytes {
		return nil, toOperatorError(access.Client{APIKey: change.APIKey}.Check())
	}
	var client access.Client
	key := ApplicationKey(change.APIKey)
	table := txn.Table[access.Client]{ID: key.Table, KeepHistory: true}
	err := r.update(ctx, key, func(tx *txn.Tx) error {
		old, version, err := table.Get(tx, key)
		if err != nil {
			return err
		}
		if version == 0 && len(change.RemoveKeys) > 0 {
			return &service.NoSuchObjectError{Reason: "there is no such application"}
		}
		if client, err = old.Apply(change); err == nil {
			table.Put(tx, key, client)
		}
		return err
	})
	return client, toOperatorError(err)
}
