package tokens

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/server/tokens/published"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// issue returns a token for the application that signed the assertion, or for a user of that application. The audit
// entry names the application, and the user once the user is known.
func (e *Endpoint) issue(ctx context.Context, form url.Values, requestID string, c Call) (tokenResponse, error) {
	q, err := access.ParseTokenRequest(form)
	if err != nil {
		return tokenResponse{}, err
	}
	now := e.cluster.Now()
	assertion, err := access.ParseAssertion(q.Assertion, now)
	if err != nil {
		return tokenResponse{}, err
	}
	client, err := e.authenticate(ctx, assertion, e.audiences, c)
	if err != nil {
		return tokenResponse{}, err
	}
	if q.Grant == access.GrantCredentials {
		token, err := access.NewToken(e.random)
		if err != nil {
			return tokenResponse{}, err
		}
		caller := client.Grant(now)
		if err := e.redeem(ctx, assertion, token, caller, now); err != nil {
			return tokenResponse{}, err
		}
		return tokenResponse{AccessToken: token, ExpiresIn: seconds(caller.Expires.Sub(now)), TokenType: "Bearer"}, nil
	}
	var session access.Session
	var stated *access.StatedRoles
	if q.Grant == access.GrantExchange { // before consuming the assertion, so that the client can retry
		if session, stated, err = e.identify(ctx, q.Subject, client, now); err != nil {
			return tokenResponse{}, err
		}
		c.Identified(&session.Caller)
	}
	// Both grants change a user's records, so they must wait until the assertion has proved unused.
	if err := e.useAssertion(ctx, assertion, now); err != nil {
		return tokenResponse{}, err
	}
	if q.Grant == access.GrantExchange {
		return e.beginSession(ctx, session, stated, now)
	}
	return e.renewSession(ctx, q.Refresh, requestID, client, now, c)
}

// redeem consumes an assertion and stores an application's token. After an error the token may be stored all the same, so
// the caller must not disclose it.
//
// The two transactions are in different shards and run in parallel, unless the assertion is likely to be rejected.
// Otherwise every replay of an assertion would add a record to the control group.
func (e *Endpoint) redeem(ctx context.Context, a access.Assertion, token string, caller access.Caller, now time.Time) error {
	store := func() error { return Store{Cluster: e.cluster}.PutToken(ctx, access.TokenID(token), caller) }
	if !e.seemsAcceptable(ctx, a, now) {
		if err := e.useAssertion(ctx, a, now); err != nil {
			return err
		}
		return store()
	}
	stored := make(chan error, 1)
	go func() { stored <- service.RecoverPanic(store) }()
	err := e.useAssertion(ctx, a, now)
	return cmp.Or(err, <-stored)
}

// seemsAcceptable reports whether useAssertion would succeed according to the nearest replica, which may be stale.
func (e *Endpoint) seemsAcceptable(ctx context.Context, a access.Assertion, now time.Time) bool {
	key, used := assertionKey(a), false
	nearest := base.Freshness{Level: base.Positioned}
	err := backend.WithView(ctx, e.cluster, key.Subject, nearest, func(v backend.View) (err error) {
		_, used, err = v.Get(key)
		return err
	})
	return err == nil && !used && a.CheckLifetime(now) == nil
}

// assertionKey returns the key of the record that marks an assertion as used.
func assertionKey(a access.Assertion) record.Key {
	sum := sha256.Sum256([]byte(a.APIKey + "\x00" + a.ID)) // a jti is unique only per issuer
	return record.Key{Subject: record.Subject("assertion/" + hex.EncodeToString(sum[:])), Table: record.UsedAssertions}
}

// authenticate verifies an assertion and returns the application that signed it. It counts the request against that
// application's rate limit, but does not use up the assertion.
func (e *Endpoint) authenticate(ctx context.Context, assertion access.Assertion, audiences func(string) bool, c Call) (access.Client, error) {
	client, found, err := e.registry.Application(ctx, assertion.APIKey)
	if err == nil && client.KeysURL != "" {
		client.Keys, err = e.keys.Get(ctx, published.Source{URL: client.KeysURL}, assertion.KeyID())
	}
	if err != nil {
		return client, err
	}
	if err := assertion.Verify(client, found, audiences); err != nil {
		return client, err
	}
	if client, err = client.WithCertificate(c.Certificate()); err != nil {
		return client, err
	}
	client = client.WithKey(assertion.KeyID())
	caller := client.Grant(e.cluster.Now())
	c.Identified(&caller)
	return client, c.Count(ctx, client.APIKey)
}

// seconds formats a duration as whole seconds. This endpoint sends durations as JSON strings.
func seconds(d time.Duration) string { return strconv.Itoa(int(d / time.Second)) }

// useAssertion consumes an assertion for the whole cluster, by storing its ID until just after it expires. The
// transaction has its own request ID, so that a retry after a leader change is not mistaken for reuse.
func (e *Endpoint) useAssertion(ctx context.Context, a access.Assertion, now time.Time) error {
	key := assertionKey(a)
	var request record.RequestID
	if _, err := io.ReadFull(e.random, request[:]); err != nil {
		return fmt.Errorf("tokens: make a request id: %w", err)
	}
	_, err := e.cluster.Update(ctx, key.Subject, request, txn.Rule(key.Subject, func(tx *txn.Tx) error {
		if tx.Version(key) != 0 {
			return access.ReusedAssertion()
		}
		if err := a.CheckLifetime(now); err != nil {
			return err
		}
		tx.Put(record.Write{Key: key, Postings: []record.Posting{record.Due(a.Expires.Add(time.Minute))}})
		tx.SetOutcome(request, record.Outcome{Status: http.StatusOK, Subject: key.Subject})
		return nil
	}))
	return err
}

// Timers returns the timer rules that delete expired tokens, sessions and used assertions.
func Timers() map[record.Table]jobapi.TimerFunc {
	forget := func(_ record.Reader, key record.Key, _ time.Time) (record.Mutation, error) {
		return record.Mutation{Writes: []record.Write{{Key: key}}}, nil
	}
	return map[record.Table]jobapi.TimerFunc{record.UsedAssertions: forget, record.Tokens: forget, record.Sessions: forget}
}
