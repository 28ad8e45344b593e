package access_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"vertebra/api/framework/access"
)

const firstSecret = "first"

// newSession returns a session of the application "a" that has an hour left.
func newSession(scopes ...string) access.Session {
	return access.Session{
		Caller:  access.Caller{Mode: access.HealthcareWorker, Application: "a", Scopes: scopes},
		TokenID: access.TokenID(firstSecret), Expires: at.Add(time.Hour),
	}
}

func TestSecondUseOfARefreshToken(t *testing.T) {
	app := access.Client{APIKey: "a", Scopes: []string{"kept"}}
	first := access.Refresh{Secret: firstSecret, RequestID: "r1", Salt: "s1"}
	s, _, err := newSession("kept", "gone").Renew(app, first, at)
	if err != nil || !slices.Equal(s.Caller.Scopes, []string{"kept"}) {
		t.Fatal(s, err)
	}
	second := s.NextSecret(first)
	for _, c := range []struct {
		name, application, secret, requestID string
		after                                time.Duration
		ended                                bool
		count                                int // 0 if the attempt is rejected
	}{
		{name: "the next token", application: "a", secret: second, requestID: "r2", count: 2},
		{name: "the next token with the same request ID", application: "a", secret: second, requestID: "r1", count: 2},
		{name: "a retry", application: "a", secret: firstSecret, requestID: "r1", after: 59 * time.Minute, count: 1},
		{name: "an expired retry", application: "a", secret: firstSecret, requestID: "r1", after: time.Hour, ended: true},
		{name: "a retry by another application", application: "b", secret: firstSecret, requestID: "r1"},
		{name: "another request ID", application: "a", secret: firstSecret, requestID: "r2", ended: true},
		{name: "the request ID without the token", application: "a", secret: "guess", requestID: "r1", ended: true},
		{name: "another application", application: "b", secret: second, requestID: "r2"},
		{name: "after the session", application: "a", secret: second, requestID: "r2", after: time.Hour, ended: true},
	} {
		app.APIKey = c.application
		attempt := access.Refresh{Secret: c.secret, RequestID: c.requestID, Salt: "s2"}
		next, ended, err := s.Renew(app, attempt, at.Add(c.after))
		if ended != c.ended || (err == nil) != (c.count > 0) || err == nil && next.Count != c.count {
			t.Errorf("%s: count %d, ended %t, error %v", c.name, next.Count, ended, err)
		}
	}
	if c := s.Token(at.Add(59 * time.Minute)); !c.Expires.Equal(s.Expires) {
		t.Error("a token outlives its session:", c.Expires)
	}
}

func TestNextRefreshTokenNeedsTheStoredSalt(t *testing.T) {
	secrets := map[string]bool{}
	for _, salt := range []string{"s1", "s2"} {
		attempt := access.Refresh{Secret: firstSecret, RequestID: "r", Salt: salt}
		s, _, _ := newSession().Renew(access.Client{APIKey: "a"}, attempt, at)
		secrets[s.NextSecret(attempt)] = true
	}
	if len(secrets) != 2 {
		t.Error("a used token and its request ID determine the next token")
	}
}

// A client refreshes up to the limit, and keeps the response to an arbitrary attempt of each refresh. The other
// attempts arrive at any later time.
func TestAttemptsOfARefreshArriveInAnyOrder(t *testing.T) {
	const limit = 500
	app := access.Client{APIKey: "a"}
	for seed := range uint64(5) {
		rng, s := rand.New(rand.NewPCG(seed, 0)), newSession()
		send := func(r access.Refresh) (secret string, err error) {
			r.Salt = fmt.Sprint(rng.Uint64())
			var ended bool
			if s, ended, err = s.Renew(app, r, at); ended {
				t.Fatalf("seed %d: an attempt of %s ended the session after %d refreshes", seed, r.RequestID, s.Count)
			}
			return s.NextSecret(r), err
		}
		held := firstSecret
		var sent []access.Refresh
		for n := 1; n <= limit; n++ {
			refresh := access.Refresh{Secret: held, RequestID: fmt.Sprint("r", n)}
			sent = append(sent, refresh)
			for range rng.IntN(3) {
				_, _ = send(refresh) // the response is lost
			}
			var err error
			if held, err = send(refresh); err != nil {
				t.Fatalf("seed %d: refresh %d: %v", seed, n, err)
			}
			for _, late := range []access.Refresh{refresh, sent[rng.IntN(n)], sent[max(0, n-2)]} {
				if _, err := send(late); (err == nil) != (late == refresh) {
					t.Fatalf("seed %d: a late attempt of %s after refresh %d: %v", seed, late.RequestID, n, err)
				}
			}
			if s.Count != n {
				t.Fatalf("seed %d: %d refreshes count as %d", seed, n, s.Count)
			}
		}
		if _, ended, _ := s.Renew(app, access.Refresh{Secret: held, RequestID: "last", Salt: "s"}, at); !ended {
			t.Errorf("seed %d: the session outlives its limit of refreshes", seed)
		}
	}
}
