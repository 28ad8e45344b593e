package registry

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// Registry reads and writes a cluster's registrations.
type Registry struct {
	Cluster backend.Cluster
	// Systems is required only for changing organisations.
	Systems Systems
	// If set, DeleteOwned deletes what the services keep for an application that is being removed, and reports whether
	// there was anything.
	DeleteOwned func(ctx context.Context, apiKey string) (bool, error)
}

// followAge is the maximum staleness of a registration read from the local replica of the control group.
const followAge = time.Second

// ApplicationKey names the record of a registered application.
func ApplicationKey(apiKey string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "application/" + apiKey), Table: record.Applications}
}

// Application returns a registered application.
func (r Registry) Application(ctx context.Context, apiKey string) (access.Client, bool, error) {
	if len(apiKey) > access.MaxAPIKeyBytes {
		return access.Client{}, false, nil
	}
	return backend.ReadStaleFirst[access.Client](ctx, r.Cluster, ApplicationKey(apiKey), followAge)
}

// ReadApplication reads an application with the given freshness.
func (r Registry) ReadApplication(ctx context.Context, apiKey string, f base.Freshness) (client access.Client, found bool, err error) {
	return read[access.Client](ctx, r.Cluster, ApplicationKey(apiKey), f)
}

// PutApplication creates or replaces an application. Every node sees a new application immediately, and a change within
// followAge. Validation errors wrap access.ErrBadClient.
func (r Registry) PutApplication(ctx context.Context, client access.Client) error {
	if err := client.Check(); err != nil {
		return err
	}
	return r.put(ctx, ApplicationKey(client.APIKey), client.WithScopes(client.Scopes))
}

// IssuerKey names the record of a registered identity provider.
func IssuerKey(name string) record.Key {
	sum := sha256.Sum256([]byte(name))
	return record.Key{Subject: record.Subject(record.ControlPrefix + "issuer/" + hex.EncodeToString(sum[:])), Table: record.Issuers}
}

// Issuer returns a registered identity provider.
func (r Registry) Issuer(ctx context.Context, name string) (access.Issuer, bool, error) {
	return backend.ReadStaleFirst[access.Issuer](ctx, r.Cluster, IssuerKey(name), followAge)
}

// read reads a value of the control group.
func read[T any](ctx context.Context, c backend.Cluster, key record.Key, f base.Freshness) (value T, found bool, err error) {
	err = backend.WithView(ctx, c, key.Subject, f, func(v backend.View) error {
		value, _, found, err = backend.Read[T](v, key)
		return err
	})
	return value, found, err
}

// put keeps a value in the control group.
func (r Registry) put(ctx context.Context, key record.Key, value any) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return r.update(ctx, key, func(tx *txn.Tx) error {
		tx.Put(record.Write{Key: key, KeepHistory: true, Body: body})
		return nil
	})
}

// drop deletes a record. It returns service.ErrNoneOfThatName if there is none.
func (r Registry) drop(ctx context.Context, key record.Key) error {
	return r.update(ctx, key, func(tx *txn.Tx) error {
		if tx.Version(key) == 0 {
			return service.ErrNoneOfThatName
		}
		tx.Delete(key)
		return nil
	})
}

// update runs a transaction that changes a registration.
func (r Registry) update(ctx context.Context, key record.Key, change txn.Func) error {
	protected := service.Protected(r.Systems.RecordTypes()...)
	return backend.UpdateProtected(ctx, r.Cluster, key.Subject, protected, withRevocations(change))
}
