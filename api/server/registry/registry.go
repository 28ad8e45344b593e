package registry

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// Registry is what is registered in a cluster.
type Registry struct {
	Cluster backend.Cluster
	// Systems is needed for organisations alone.
	Systems Systems
}

// followAge is how long after a change a node may go by what was registered before. Every node follows the control group.
const followAge = time.Second

// twice looks for what this node knows, and where it knows nothing looks again where that is certain: it may be new.
func twice[T any](look func(cluster.Freshness) (T, bool, error)) (T, bool, error) {
	thing, found, err := look(cluster.Freshness{Level: cluster.Bounded, MaxAge: followAge})
	if err == nil && !found {
		thing, found, err = look(cluster.Freshness{})
	}
	return thing, found, err
}

func applicationKey(apiKey string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "application/" + apiKey), Table: record.Applications}
}

// Application returns a registered application.
func (r Registry) Application(ctx context.Context, apiKey string) (access.Client, bool, error) {
	if len(apiKey) > access.MaxAPIKeyBytes {
		return access.Client{}, false, nil
	}
	return twice(func(f cluster.Freshness) (access.Client, bool, error) { return r.ReadApplication(ctx, apiKey, f) })
}

// ReadApplication returns an application as it was registered at a view that is as fresh as f says.
func (r Registry) ReadApplication(ctx context.Context, apiKey string, f cluster.Freshness) (client access.Client, found bool, err error) {
	return read[access.Client](ctx, r.Cluster, applicationKey(apiKey), f)
}

// PutApplication registers an application, or replaces its registration. When it returns nil, every node knows an application
// that is new, and goes by an old registration for followAge at most. Errors: access.ErrBadClient, the cluster's.
func (r Registry) PutApplication(ctx context.Context, client access.Client) error {
	if err := client.Check(); err != nil {
		return err
	}
	return r.put(ctx, applicationKey(client.APIKey), client)
}

// IssuerKey names the record of a registered identity provider.
func IssuerKey(name string) record.Key {
	sum := sha256.Sum256([]byte(name))
	return record.Key{Subject: record.Subject(record.ControlPrefix + "issuer/" + hex.EncodeToString(sum[:])), Table: record.Issuers}
}

// Issuer returns a registered identity provider.
func (r Registry) Issuer(ctx context.Context, name string) (access.Issuer, bool, error) {
	return twice(func(f cluster.Freshness) (access.Issuer, bool, error) {
		return read[access.Issuer](ctx, r.Cluster, IssuerKey(name), f)
	})
}

// read reads a value of the control group.
func read[T any](ctx context.Context, c backend.Cluster, key record.Key, f cluster.Freshness) (value T, found bool, err error) {
	err = backend.Look(ctx, c, key.Subject, f, func(v backend.View) error {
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
	return r.change(ctx, key, func(old record.Record, _ bool) (record.Write, error) {
		return record.Write{Key: key, Version: old.Version + 1, KeepHistory: true, Body: body}, nil
	})
}

// drop removes a value. One that is not there is service.ErrNoneOfThatName.
func (r Registry) drop(ctx context.Context, key record.Key) error {
	return r.change(ctx, key, func(_ record.Record, found bool) (record.Write, error) {
		if !found {
			return record.Write{}, service.ErrNoneOfThatName
		}
		return record.Write{Key: key}, nil
	})
}

// change changes one record in one decision, so that two operators do not undo each other's.
func (r Registry) change(ctx context.Context, key record.Key, to func(old record.Record, found bool) (record.Write, error)) error {
	_, err := r.Cluster.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		old, found, err := v.Get(key)
		if err != nil {
			return record.Mutation{}, err
		}
		write, err := to(old, found)
		return record.Mutation{Subject: key.Subject, Reads: []record.Read{{Key: key, Version: old.Version}}, Writes: []record.Write{write}}, err
	})
	return err
}
