package tokens

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"

	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/cluster"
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
	_, err := s.Cluster.Decide(ctx, tokenKey(id).Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		err = makeToken(v, &m, id, caller)
		return m, err
	})
	return err
}

// makeToken adds a write to m that stores a token until it expires.
func makeToken(v record.Reader, m *record.Mutation, id string, caller access.Caller) error {
	if userOf(caller) != "" {
		ends, read, err := readEnds(v)
		if err != nil {
			return err
		}
		caller.Ends, m.Reads = ends.Newest, append(m.Reads, read)
	}
	body, err := json.Marshal(caller)
	if err != nil {
		return err
	}
	var due []record.Posting
	if !caller.Expires.IsZero() {
		due = []record.Posting{record.Due(caller.Expires)}
	}
	key := tokenKey(id)
	old, _, err := v.Get(key) // exists if an earlier attempt's outcome was lost
	m.Reads = append(m.Reads, record.Read{Key: key, Version: old.Version})
	m.Writes = append(m.Writes, record.Write{Key: key, Version: old.Version + 1, Body: body, Postings: due})
	return err
}

// Token implements access.Tokens. It reports expired and revoked tokens as not found.
func (s Store) Token(ctx context.Context, id string) (access.Caller, bool, error) {
	caller, found := s.Cache.get(id)
	if !found {
		err := backend.Look(ctx, s.Cluster, tokenKey(id).Subject, cluster.Freshness{}, func(v backend.View) (err error) {
			caller, _, found, err = backend.Read[access.Caller](v, tokenKey(id))
			return err
		})
		if err != nil || !found {
			return access.Caller{}, false, err
		}
		s.Cache.put(id, caller)
	}
	now := s.Cluster.Now()
	if !caller.Expires.IsZero() && !caller.Expires.After(now) || s.ended(ctx, caller, now) {
		return access.Caller{}, false, nil
	}
	return caller, true, nil
}

// maxCached bounds a Cache: about 10 MB.
const maxCached = 20_000

// Cache caches tokens, which are immutable, and the list of revocations. Misses are not cached, because that could
// reject a new token. It is safe for concurrent use. The zero value is ready to use, and a nil *Cache caches nothing.
type Cache struct {
	ends atomic.Pointer[endsRead]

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
