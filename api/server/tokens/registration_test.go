package tokens

import (
	"errors"
	"slices"
	"testing"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/backend"
	"vertebra/api/server/registry"
)

func TestTokenLosesWhatItsApplicationLoses(t *testing.T) {
	const forWorkers = "urn:nhsd:apim:user-nhs-id:aal3:recall:read"
	c := &apitest.Cluster{Time: time.Unix(1_000_000, 0)}
	s, ctx := Store{Cluster: c, Cache: &Cache{}}, ForStaleRead(t.Context())
	app := access.Client{
		APIKey: "clinic", Organisation: "A83008", Privileged: true, Attributes: access.Attributes{access.SharingConsent},
		Scopes: []string{"bulk:export", "mns:subscribe", forWorkers},
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	register := func() { must(registry.Registry{Cluster: c}.PutApplication(ctx, app)) }
	expect := func(token string, valid bool, scopes ...string) access.Caller {
		t.Helper()
		caller, found, err := s.Token(ctx, token)
		if err != nil || found != valid || !slices.Equal(caller.Scopes, scopes) {
			t.Errorf("%s: found = %v with %v, %v; want %v with %v", token, found, caller.Scopes, err, valid, scopes)
		}
		return caller
	}
	wait := func() { c.Time = c.Time.Add(revocationCacheAge + time.Millisecond) }
	worker := access.Caller{Mode: access.HealthcareWorker, Application: app.APIKey, User: "1", Scopes: []string{forWorkers}}
	register()
	must(errors.Join(
		s.PutToken(ctx, "own", app.Grant(c.Time)),
		s.PutToken(ctx, "user", access.Session{Caller: worker, Expires: c.Time.Add(time.Hour)}.Token(c.Time))))
	expect("own", true, "bulk:export", "mns:subscribe")
	expect("user", true, forWorkers, "recall:read")

	// A new right applies at once, although the former registration is cached.
	app.Scopes = append(app.Scopes, "bulk:group")
	register()
	must(s.PutToken(ctx, "newer", app.Grant(c.Time)))
	expect("newer", true, "bulk:export", "mns:subscribe", "bulk:group")

	app.Scopes, app.Privileged, app.Attributes = []string{"mns:subscribe"}, false, nil
	register()
	wait()
	c.Stale, c.Leaderless = time.Hour, true // the check needs no majority
	if own := expect("own", true, "mns:subscribe"); own.Privileged || own.Mode != access.Application || len(own.Attributes) > 0 {
		t.Errorf("the token keeps %+v", own)
	}
	expect("user", true)
	c.Stale, c.Leaderless = 0, false

	// A session of release 0.10 names no key, but still ends with its identity provider.
	former := access.Session{Caller: worker, Issuer: "https://removed.example", Expires: c.Time.Add(time.Hour)}
	must(s.PutToken(ctx, "former", former.Token(c.Time)))
	expect("former", false)

	app.Organisation = "RR8"
	register()
	wait()
	expect("own", false)

	key := registry.ApplicationKey(app.APIKey)
	must(backend.Update(ctx, c, key.Subject, func(tx *txn.Tx) error { tx.Delete(key); return nil }))
	wait()
	expect("user", false)
}
