package tokens

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/apitest"
	"vertebra/api/server/pauses"
	"vertebra/api/server/registry"
	"vertebra/cluster/base"
)

// pauseRig has the tokens "application" and "user".
type pauseRig struct {
	Store
	t   *testing.T
	c   *apitest.Cluster
	app access.Client
}

func newPauseRig(t *testing.T) *pauseRig {
	c := &apitest.Cluster{Time: time.Unix(1_000_000, 0)}
	r := &pauseRig{Store: Store{Cluster: c, Cache: &Cache{}}, t: t, c: c}
	r.app = access.Client{APIKey: "clinic", Organisation: "A83008", Scopes: []string{"bulk:export", "mns:subscribe"}}
	r.register()
	err := errors.Join(
		r.PutToken(t.Context(), "application", r.app.Grant(c.Time)),
		r.PutToken(t.Context(), "user", access.Caller{User: "1"}))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *pauseRig) register() {
	if err := (registry.Registry{Cluster: r.c}).PutApplication(r.t.Context(), r.app); err != nil {
		r.t.Fatal(err)
	}
}

// scopes returns the number of scopes that the application's token has.
func (r *pauseRig) scopes(ctx context.Context) int {
	r.t.Helper()
	caller, found, err := r.Token(ctx, "application")
	if err != nil || !found {
		r.t.Fatalf("found = %v, err = %v", found, err)
	}
	return len(caller.Scopes)
}

func TestAReadDoesNotWaitForThePauseCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 40 * time.Millisecond
		r := newPauseRig(t)
		r.scopes(t.Context()) // fills the caches
		r.c.Mark.Suspected = true
		r.c.Before = func(context.Context, string) error {
			<-time.After(roundTrip)
			return nil
		}
		began, check := time.Now(), new(pauses.Check)
		r.scopes(check.Open(t.Context(), false))
		synctest.Sleep(roundTrip) // the read
		if passes, err := check.Close(t.Context()); !passes || err != nil || time.Since(began) != roundTrip {
			t.Errorf("passes = %v, err = %v after %v", passes, err, time.Since(began))
		}
	})
}

func TestAPauseHidesNoLostRight(t *testing.T) {
	for _, mark := range []base.PauseMark{{Watched: true}, {Suspected: true}} {
		r := newPauseRig(t)
		r.scopes(t.Context())
		r.app.Scopes = r.app.Scopes[:1]
		r.register()
		r.c.Mark, r.c.Paused, r.c.Behind = mark, true, 1
		check := new(pauses.Check)
		r.scopes(check.Open(t.Context(), false))
		if passes, err := check.Close(t.Context()); passes || err != nil {
			t.Errorf("%+v: passes = %v, err = %v", mark, passes, err)
		}
		if got := r.scopes(t.Context()); got != 1 {
			t.Errorf("%+v: the token has %d scopes", mark, got)
		}
	}
}

func TestAReplicaThatIsBehindJudgesNoApplication(t *testing.T) {
	r := newPauseRig(t)
	r.app.Scopes = r.app.Scopes[:1]
	r.register()
	r.c.Stale, r.c.Behind = 10*time.Second, 1
	if stale, current := r.scopes(ForStaleRead(t.Context())), r.scopes(t.Context()); stale != 2 || current != 1 {
		t.Errorf("a stale read has %d scopes, and another request %d", stale, current)
	}
}

func TestAnOutageAfterAPauseStopsOnlyUsers(t *testing.T) {
	r := newPauseRig(t)
	r.c.Mark.Suspected, r.c.Stale, r.c.Leaderless = true, time.Hour, true
	r.scopes(t.Context())
	if _, _, err := r.Token(t.Context(), "user"); !errors.Is(err, base.ErrUnavailable) {
		t.Errorf("a user's request: %v", err)
	}
	if _, found, err := r.Token(ForStaleRead(t.Context()), "user"); !found || err != nil {
		t.Errorf("a user's stale read: found = %v, err = %v", found, err)
	}
}
