package tokens

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// Store keeps access tokens in the control group, so every node accepts a token as soon as it is issued. Cluster must
// be set.
type Store struct {
	Cluster backend.Cluster
	// If set, Cache speeds up repeated look-ups.
	Cache *Cache
}

var _ access.Tokens = Store{}

func tokenKey(id string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "token/" + id), Table: record.Tokens}
}

// PutToken implements access.Tokens.
func (s Store) PutToken(ctx context.Context, id string, caller access.Caller) error {
	return backend.Update(ctx, s.Cluster, tokenKey(id).Subject, txn.Repeatable(func(tx *txn.Tx) error {
		return putToken(tx, id, caller)
	}))
}

var tokenTable = txn.Table[access.Caller]{ID: record.Tokens}

// putToken stores a token until it expires.
func putToken(tx *txn.Tx, id string, caller access.Caller) error {
	if userOf(caller) != "" {
		ends, _, err := endsTable.Get(tx, revocationsKey)
		if err != nil {
			return err
		}
		caller.Ends = ends.Newest
	}
	var due []record.Posting
	if !caller.Expires.IsZero() {
		due = []record.Posting{record.Due(caller.Expires)}
	}
	tokenTable.Put(tx, tokenKey(id), caller, due...)
	return nil
}

// Token implements access.Tokens. It reports expired and revoked tokens as not found, and leaves out the rights that
// the token's application has lost.
//
// A token's record never changes, so the local replica may supply it at any age, and only a miss needs a linearizable
// read. What can be out of date is the list of revocations; see [ForStaleRead] and package pauses.
func (s Store) Token(ctx context.Context, id string) (access.Caller, bool, error) {
	caller, found := s.Cache.get(id)
	if !found {
		var err error
		caller, found, err = s.readToken(ctx, id)
		if err != nil || !found {
			return access.Caller{}, false, err
		}
		s.Cache.put(id, caller)
	}
	now := s.Cluster.Now()
	if !caller.Expires.IsZero() && !caller.Expires.After(now) {
		return access.Caller{}, false, nil
	}
	canEnd := caller.Revocable || userOf(caller) != ""
	if !canEnd || isStaleRead(ctx) {
		return s.judgeByCache(ctx, id, caller, now)
	}
	return s.judge(ctx, id, caller, now)
}

// judgeByCache applies the revocations and registrations to a token, if they are recent by the node's own clocks.
func (s Store) judgeByCache(
	ctx context.Context, id string, c access.Caller, now time.Time,
) (access.Caller, bool, error) {
	if revoked, err := s.revoked(ctx, c, now); revoked || err != nil {
		return access.Caller{}, false, err
	}
	if !c.Revocable {
		return c, true, nil
	}
	return s.withinRegistration(ctx, id, c, now)
}

// readToken reads a token's record from the local replica, and confirms a miss.
func (s Store) readToken(ctx context.Context, id string) (caller access.Caller, found bool, err error) {
	key := tokenKey(id)
	read := func(v backend.View) (err error) {
		caller, _, found, err = backend.Read[access.Caller](v, key)
		return err
	}
	err = backend.WithView(ctx, s.Cluster, key.Subject, base.Freshness{Level: base.Positioned}, read)
	if err == nil && !found {
		err = backend.WithView(ctx, s.Cluster, key.Subject, base.Freshness{}, read)
	}
	return caller, found, err
}

// maxCached bounds a Cache: about 10 MB.
const maxCached = 20_000

// Cache caches tokens, which are immutable, the list of revocations, and the registrations. Misses are not
// cached, because that could reject a new token. It is safe for concurrent use. The zero value is ready to use, and a
// nil *Cache caches nothing.
type Cache struct {
	// current holds revocations from a replica that was known to be recent, and local those from a replica of any age.
	current, local atomic.Pointer[cachedRevocations]
	// These hold registrations likewise.
	currentRegistrations, localRegistrations registrations

	mu sync.RWMutex
	// Two generations approximate LRU: when younger is full, it replaces older.
	younger, older map[string]access.Caller
}

func (c *Cache) get(id string) (access.Caller, bool) {
	if c == nil {
		return access.Caller{}, false
	}
	c.mu.RLock()
	caller, found := c.younger[id]
	old := false
	if !found {
		caller, old = c.older[id]
	}
	c.mu.RUnlock()
	if old {
		c.put(id, caller)
	}
	return caller, found || old
}

func (c *Cache) put(id string, caller access.Caller) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.younger == nil || len(c.younger) >= maxCached/2 {
		c.younger, c.older = map[string]access.Caller{}, c.younger
	}
	c.younger[id] = caller
}
