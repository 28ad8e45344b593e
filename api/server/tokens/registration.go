package tokens

import (
	"context"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/api/server/registry"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// cachedRegistration holds the rights of an application, with the time at which they were read.
type cachedRegistration struct {
	rights access.Client
	read   time.Time
}

// withinRegistration returns a token's caller with the rights that its application still has. It reports false if the
// application has been removed.
//
// It reads the local replica at any age, so that an outage of the control group stops no application.
func (s Store) withinRegistration(ctx context.Context, id string, c access.Caller, now time.Time) (access.Caller, bool, error) {
	// The cache only ever confirms a token, because the token may be newer than it is.
	if rights, recent := s.Cache.registration(c.Application, now); recent {
		if within, valid := c.Within(rights); valid && hasSameRights(c, within) {
			return c, true, nil
		}
	}
	var rights access.Client
	var registered, hasToken bool
	key := registry.ApplicationKey(c.Application)
	local := cluster.Freshness{Level: cluster.Positioned, Tables: []record.Table{record.Applications, record.Tokens}}
	err := backend.WithView(ctx, s.Cluster, key.Subject, local, func(v backend.View) (err error) {
		if _, hasToken, err = v.Get(tokenKey(id)); err != nil {
			return err
		}
		rights, _, registered, err = backend.Read[access.Client](v, key)
		return err
	})
	switch {
	case err != nil:
		return access.Caller{}, false, err
	case !hasToken: // the replica is older than the token, so it cannot know of a later removal
		return c, true, nil
	case !registered:
		s.Cache.forgetRegistration(c.Application)
		return access.Caller{}, false, nil
	}
	rights.Keys = nil
	s.Cache.putRegistration(rights, now)
	within, valid := c.Within(rights)
	return within, valid, nil
}

// hasSameRights reports whether [access.Caller.Within] has taken nothing from c.
func hasSameRights(c, within access.Caller) bool {
	return c.Mode == within.Mode && len(c.Scopes) == len(within.Scopes) &&
		len(c.Mailboxes) == len(within.Mailboxes) && len(c.Attributes) == len(within.Attributes)
}

// registration returns the rights of an application, if they were read within revocationCacheAge.
func (c *Cache) registration(apiKey string, now time.Time) (rights access.Client, recent bool) {
	if c == nil {
		return rights, false
	}
	value, found := c.registrations.Load(apiKey)
	if !found {
		return rights, false
	}
	cached := value.(*cachedRegistration)
	age := now.Sub(cached.read)
	return cached.rights, age >= 0 && age <= revocationCacheAge
}

func (c *Cache) putRegistration(rights access.Client, now time.Time) {
	if c != nil {
		c.registrations.Store(rights.APIKey, &cachedRegistration{rights, now})
	}
}

func (c *Cache) forgetRegistration(apiKey string) {
	if c != nil {
		c.registrations.Delete(apiKey)
	}
}
