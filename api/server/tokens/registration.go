package tokens

import (
	"context"
	"sync"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/api/server/registry"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// cachedRegistration holds what tokens depend on in the registration of an application or an identity provider, with
// the time at which it was read.
type cachedRegistration struct {
	credentials access.Credentials
	// rights is set only for an application.
	rights access.Client
	read   time.Time
}

// registrationName names a registration. One of its fields is set.
type registrationName struct{ application, issuer string }

// registrations maps the name of a registered application or identity provider to its *cachedRegistration.
type registrations struct{ applications, issuers sync.Map }

// withinRegistration returns a token's caller with the rights that its application still has. It reports false if the
// application, one of the user's identity providers, or a key that obtained the token has been removed.
//
// While the control group has no leader, it reads the local replica at any age, so that no application stops.
func (s Store) withinRegistration(ctx context.Context, id string, c access.Caller, now time.Time) (access.Caller, bool, error) {
	// The cache only ever confirms a token, because the token may be newer than it is.
	stale := isStaleRead(ctx)
	cached := func(name registrationName) *cachedRegistration { return s.Cache.registration(name, now, stale) }
	if within, valid := limitTo(c, cached); valid && hasSameRights(c, within) {
		return c, true, nil
	}
	var hasToken bool
	var current map[registrationName]*cachedRegistration
	freshness := base.Recent(replicaAge)
	freshness.UnlessLeaderless = true
	if stale {
		tables := []record.Table{record.Applications, record.Issuers, record.Tokens}
		freshness = base.Freshness{Level: base.Positioned, Tables: tables}
	}
	subject := registry.ApplicationKey(c.Application).Subject
	err := backend.WithView(ctx, s.Cluster, subject, freshness, func(v backend.View) (err error) {
		if _, hasToken, err = v.Get(tokenKey(id)); err != nil {
			return err
		}
		current, err = readRegistrations(v, c, now)
		return err
	})
	if err != nil {
		return access.Caller{}, false, err
	}
	if !hasToken { // the replica is older than the token, so it cannot know of a later removal
		return c, true, nil
	}
	s.Cache.putRegistrations(current, stale)
	within, valid := limitTo(c, func(name registrationName) *cachedRegistration { return current[name] })
	return within, valid, nil
}

// limitTo applies the registrations on which a token depends. find returns nil for one that is missing.
func limitTo(c access.Caller, find func(registrationName) *cachedRegistration) (within access.Caller, valid bool) {
	for _, login := range c.Logins {
		issuer := find(registrationName{issuer: login.Issuer})
		if issuer == nil || !issuer.credentials.Accept(login.Credential) {
			return access.Caller{}, false
		}
	}
	app := find(registrationName{application: c.Application})
	if app == nil || !app.credentials.Accept(c.Credential) {
		return access.Caller{}, false
	}
	return c.Within(app.rights)
}

// readRegistrations reads the registrations on which a token depends. Those that have been removed are nil.
func readRegistrations(v backend.View, c access.Caller,
	now time.Time) (map[registrationName]*cachedRegistration, error) {
	app, _, registered, err := backend.Read[access.Client](v, registry.ApplicationKey(c.Application))
	if err != nil {
		return nil, err
	}
	name := registrationName{application: c.Application}
	current := map[registrationName]*cachedRegistration{name: nil}
	if registered {
		credentials := app.Credentials()
		app.Keys = nil // they would take most of the cache's memory
		current[name] = &cachedRegistration{credentials: credentials, rights: app, read: now}
	}
	for _, login := range c.Logins {
		issuer, _, registered, err := backend.Read[access.Issuer](v, registry.IssuerKey(login.Issuer))
		if err != nil {
			return nil, err
		}
		name := registrationName{issuer: login.Issuer}
		current[name] = nil
		if registered {
			current[name] = &cachedRegistration{credentials: issuer.Credentials(), read: now}
		}
	}
	return current, nil
}

// hasSameRights reports whether [access.Caller.Within] has taken nothing from c.
func hasSameRights(c, within access.Caller) bool {
	return c.Mode == within.Mode && len(c.Scopes) == len(within.Scopes) &&
		len(c.Mailboxes) == len(within.Mailboxes) && len(c.Attributes) == len(within.Attributes)
}

// registration returns a registration that was read within revocationCacheAge, or nil.
func (c *Cache) registration(name registrationName, now time.Time, stale bool) *cachedRegistration {
	if c == nil {
		return nil
	}
	registrations, key := c.registrationsOf(name, stale)
	value, found := registrations.Load(key)
	if !found {
		return nil
	}
	cached := value.(*cachedRegistration)
	if age := now.Sub(cached.read); age < 0 || age > revocationCacheAge {
		return nil
	}
	return cached
}

// putRegistrations caches the result of readRegistrations.
func (c *Cache) putRegistrations(current map[registrationName]*cachedRegistration, stale bool) {
	if c == nil {
		return
	}
	for name, registration := range current {
		registrations, key := c.registrationsOf(name, stale)
		if registration == nil {
			registrations.Delete(key)
		} else {
			registrations.Store(key, registration)
		}
	}
}

// registrationsOf returns the map that holds a registration, and its key there.
func (c *Cache) registrationsOf(name registrationName, stale bool) (registrations *sync.Map, key string) {
	of := &c.currentRegistrations
	if stale {
		of = &c.localRegistrations
	}
	if name.issuer != "" {
		return &of.issuers, name.issuer
	}
	return &of.applications, name.application
}
