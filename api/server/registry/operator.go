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
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// Operate returns the operator routes for registrations:
//
//	POST /admin/v1/applications {"apiKey", "scopes", "addKeys", "removeKeys"}
//	GET, DELETE /admin/v1/applications?apiKey=
//	POST, PATCH /admin/v1/issuers {"issuer", "provider", "keys" or "keysUrl", "audiences"}
//	GET, DELETE /admin/v1/issuers?issuer=
//	POST, PATCH /admin/v1/organisations {"ods", "name", "asids"}
//	GET, DELETE /admin/v1/organisations?ods=
//	GET /admin/v1/registrations
//	POST /admin/v1/validation/overrides {"application", "rules", "enforce"}
//	GET /admin/v1/validation/overrides
//	DELETE /admin/v1/validation/overrides?application=
//
// A POST of an application or an override changes only what it names. [service.RegistrationCalls] describes the other
// changes. Deleting an application also deletes its pointer permissions and its override.
func (r Registry) Operate() []service.AdminCall {
	const issuers, organisations = "/admin/v1/issuers", "/admin/v1/organisations"
	removeIssuer := func(ctx context.Context, name string) error { return r.drop(ctx, IssuerKey(name)) }
	calls := []service.AdminCall{
		{Pattern: "POST /admin/v1/applications", Handle: r.changeApplication},
		{Pattern: "GET /admin/v1/applications", Handle: getHandler[access.Client](r, "apiKey", ApplicationKey)},
		{Pattern: "DELETE /admin/v1/applications", Handle: r.removeApplication},
		{Pattern: "GET " + issuers, Handle: getHandler[access.Issuer](r, "issuer", IssuerKey)},
		{Pattern: "DELETE " + issuers, Handle: deleteHandler("issuer", removeIssuer)},
		{Pattern: "GET " + organisations, Handle: getHandler[access.Organisation](r, "ods", organisationKey)},
		{Pattern: "DELETE " + organisations, Handle: deleteHandler("ods", r.removeOrganisation)},
		{Pattern: "GET /admin/v1/registrations", Handle: r.list},
	}
	return slices.Concat(service.RegistrationCalls(issuers, 0, r.registerIssuer),
		service.RegistrationCalls(organisations, 0, r.registerOrganisation), calls, r.overrideCalls())
}

// deleteHandler returns a handler that removes the registration named by a query parameter.
func deleteHandler(parameter string,
	remove func(ctx context.Context, name string) error) func(context.Context, url.Values, io.Reader) (any, error) {
	return func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
		name := query.Get(parameter)
		service.AdminAudit(ctx).SetTarget(name)
		return struct{}{}, remove(ctx, name)
	}
}

// getHandler returns a handler that gets the registration named by a query parameter.
func getHandler[T any](r Registry, parameter string, key func(name string) record.Key) func(context.Context, url.Values, io.Reader) (any, error) {
	return func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
		thing, found, err := read[T](ctx, r.Cluster, key(query.Get(parameter)), base.Freshness{})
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

// registerIssuer registers an identity provider or changes its registration.
func (r Registry) registerIssuer(ctx context.Context, change service.Registration[access.Issuer]) (any, error) {
	service.AdminAudit(ctx).SetTarget(change.Sent.Issuer)
	var issuer access.Issuer
	key := IssuerKey(change.Sent.Issuer)
	table := txn.Table[access.Issuer]{ID: key.Table, KeepHistory: true}
	now := r.Cluster.Now().UTC()
	err := r.update(ctx, key, func(tx *txn.Tx) error {
		stored, version, err := table.Get(tx, key)
		if err != nil {
			return err
		}
		if version == 0 {
			stored.Provider, stored.Since = access.CIS2, now
		}
		before := stored.Credentials()
		// The keys come from one source, so a new source replaces the stored one of either kind.
		if len(change.Sent.Keys) > 0 || change.Sent.KeysURL != "" {
			stored.Keys, stored.KeysURL = nil, ""
		}
		if issuer, err = change.Apply(stored); err != nil {
			return err
		}
		issuer.Since = stored.Since
		// A change that ends every session counts as a new registration, so that changing back revives none.
		if !slices.ContainsFunc(issuer.Credentials(), before.Accept) {
			issuer.Since = now
		}
		if err := issuer.Check(); err != nil {
			return err
		}
		table.Put(tx, key, issuer)
		return nil
	})
	return issuer, toOperatorError(err)
}
