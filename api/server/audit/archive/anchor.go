package archive

import (
	"context"
	"errors"
	"fmt"
	"io"

	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// Anchor is what the cluster knows of a node's audit log.
type Anchor struct {
	Log string `json:"log"`
	// Key is the public key that the node signs with, Link what the line of Number is
	// chained by; both hexadecimal.
	Key    string `json:"key"`
	Number uint64 `json:"number"`
	Link   string `json:"link"`
}

func anchorKey(log string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "audit/" + log), Table: record.AuditLogs}
}

// ReadAnchor returns what the cluster knows of a log, false when it knows nothing.
func ReadAnchor(ctx context.Context, c backend.Cluster, log string) (a Anchor, found bool, err error) {
	key := anchorKey(log)
	err = backend.Look(ctx, c, key.Subject, cluster.Freshness{}, func(v backend.View) (err error) {
		a, _, found, err = backend.Read[Anchor](v, key)
		return err
	})
	return a, found, err
}

// errShortSecret: the record of the audit secret is not one.
var errShortSecret = errors.New("archive: the audit secret is damaged")

// Secret returns what the cluster's audit logs are sealed with. The first node that asks makes it.
func Secret(ctx context.Context, c backend.Cluster, random io.Reader) (secret []byte, err error) {
	fresh := make([]byte, audit.SecretBytes)
	if _, err := io.ReadFull(random, fresh); err != nil {
		return nil, fmt.Errorf("archive: make a secret: %w", err)
	}
	key := record.Key{Subject: record.ControlPrefix + "audit", Table: record.AuditSecrets}
	_, err = c.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		old, found, err := v.Get(key)
		if err != nil || found {
			secret = old.Body
			return record.Mutation{}, err
		}
		secret = fresh
		return record.Mutation{Subject: key.Subject, Reads: []record.Read{{Key: key}}, Writes: []record.Write{{Key: key, Version: 1, Body: fresh}}}, nil
	})
	if err == nil && len(secret) != audit.SecretBytes {
		err = errShortSecret
	}
	return secret, err
}
