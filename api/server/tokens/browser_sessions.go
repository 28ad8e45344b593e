package tokens

import (
	"context"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// BrowserSessions keeps the sessions of the web pages in the control group, so that a sign-out holds on every node at
// once. It does not interpret their content, which the pages encrypt. Cluster must be set.
type BrowserSessions struct{ Cluster backend.Cluster }

type browserSession struct {
	Content []byte `json:"content"`
}

var browserSessionTable = txn.Table[browserSession]{ID: record.Sessions}

func browserSessionKey(id string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "browser/" + id), Table: record.Sessions}
}

// Put stores a session for access.SessionLife.
func (s BrowserSessions) Put(ctx context.Context, id string, content []byte) error {
	key, expires := browserSessionKey(id), s.Cluster.Now().Add(access.SessionLife)
	return backend.Update(ctx, s.Cluster, key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
		browserSessionTable.Put(tx, key, browserSession{content}, record.Due(expires))
		return nil
	}))
}

// Get returns the content of a session, or nil if it has ended. The read is linearizable.
func (s BrowserSessions) Get(ctx context.Context, id string) (content []byte, err error) {
	key := browserSessionKey(id)
	err = backend.WithView(ctx, s.Cluster, key.Subject, base.Freshness{}, func(v backend.View) error {
		stored, _, err := browserSessionTable.Get(v, key)
		content = stored.Content
		return err
	})
	return content, err
}

// Delete ends a session.
func (s BrowserSessions) Delete(ctx context.Context, id string) error {
	key := browserSessionKey(id)
	return backend.Update(ctx, s.Cluster, key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
		tx.Delete(key)
		return nil
	}))
}
