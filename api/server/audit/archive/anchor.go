package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// Anchor is the latest position of a node's audit log that the control group has recorded.
type Anchor struct {
	Log string `json:"log"`
	// Key is the node's public key, and Link the chain hash of frame Number. Both are hexadecimal.
	Key    string `json:"key"`
	Number uint64 `json:"number"`
	Link   string `json:"link"`
	// Shipped is a sequence number up to which the shards have the log's entries, and CompleteTo a time up to which they
	// have those of all its changes, in Unix microseconds. Both are 0 in the anchors of releases before 0.10.
	Shipped    uint64 `json:"shipped,omitempty"`
	CompleteTo int64  `json:"completeTo,omitempty"`
	// Recovered is set once the entries that the log lost with its node have been made from their receipts.
	Recovered bool `json:"recovered,omitempty"`
}

// KnownShipped returns the sequence number after which the shards may lack entries that the log has marked as shipped.
// The zero Anchor, for a log that the cluster does not know, gives 0.
func (a Anchor) KnownShipped() uint64 {
	if a.Log != "" && a.Shipped == 0 && a.CompleteTo == 0 {
		return math.MaxUint64 // an earlier release does not say, so the log's own mark counts
	}
	return a.Shipped
}

var anchors = txn.Table[Anchor]{ID: record.AuditLogs}

func anchorKey(log string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "audit/" + log), Table: record.AuditLogs}
}

// ReadAnchor returns the anchor of the named log, or false if it has none.
func ReadAnchor(ctx context.Context, c backend.Cluster, log string) (a Anchor, found bool, err error) {
	key := anchorKey(log)
	err = backend.WithView(ctx, c, key.Subject, base.Freshness{}, func(v backend.View) (err error) {
		a, _, found, err = backend.Read[Anchor](v, key)
		return err
	})
	return a, found, err
}

// errShortSecret means that the stored audit secret has the wrong length.
var errShortSecret = errors.New("archive: the audit secret is corrupt")

// secretKey returns the key of the cluster's secret.
func secretKey() record.Key {
	return record.Key{Subject: record.ControlPrefix + "audit", Table: record.AuditSecrets}
}

// Secret returns the cluster's audit secret, from which other keys derive too. It never changes, so a stale replica can
// supply it to a node that is cut off.
func Secret(ctx context.Context, c backend.Cluster, random io.Reader) (known []byte, err error) {
	view := backend.ViewFunc(c, base.Recent(24*time.Hour))
	err = view(ctx, secretKey().Subject, func(r record.Reader) error {
		rec, _, err := r.Get(secretKey())
		known = bytes.Clone(rec.Body)
		return err
	})
	if err != nil || len(known) == audit.SecretBytes {
		return known, err
	}
	return secret(ctx, c, random)
}

// secret returns the secret that encrypts the cluster's audit logs, and creates it on first use.
func secret(ctx context.Context, c backend.Cluster, random io.Reader) (secret []byte, err error) {
	fresh := make([]byte, audit.SecretBytes)
	if _, err := io.ReadFull(random, fresh); err != nil {
		return nil, fmt.Errorf("archive: make a secret: %w", err)
	}
	key := secretKey()
	err = backend.Update(ctx, c, key.Subject, func(tx *txn.Tx) error {
		old, found, err := tx.Get(key)
		if err != nil || found {
			secret = bytes.Clone(old.Body)
			return err
		}
		secret = fresh
		tx.Put(record.Write{Key: key, Body: fresh})
		return nil
	})
	if err == nil && len(secret) != audit.SecretBytes {
		err = errShortSecret
	}
	return secret, err
}
