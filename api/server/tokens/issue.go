package tokens

import (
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
	"vertebra/api/server/tokens/published"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// issue returns a token for the application that signed the assertion, or for a user of that application. The audit
// entry names the application, and the user once the user is known.
func (e *Endpoint) issue(ctx context.Context, form url.Values, c Call) (answer, error) {
	q, err := access.ParseTokenRequest(form)
	if err != nil {
		return answer{}, err
	}
	now := e.cluster.Now()
	assertion, err := access.ParseAssertion(q.Assertion, now)
	if err != nil {
		return answer{}, err
	}
	client, err := e.authenticate(ctx, assertion, e.audiences, c)
	if err != nil {
		return answer{}, err
	}
	caller := client.Grant(now)
	var session access.Session
	var stated *access.StatedRoles
	if q.Grant == access.GrantExchange { // before the assertion is used up: what is wrong can be put right
		if session, stated, err = e.identify(ctx, q.Subject, client, now); err != nil {
			return answer{}, err
		}
		c.Identified(&session.Caller)
	}
	if err := e.useAssertion(ctx, assertion, now); err != nil {
		return answer{}, err
	}
	switch q.Grant {
	case access.GrantExchange:
		return e.beginSession(ctx, session, stated, now)
	case access.GrantRefresh:
		return e.renewSession(ctx, q.Refresh, client, now, c)
	}
	token, err := access.NewToken(e.random)
	if err != nil {
		return answer{}, err
	}
	err = Store{Cluster: e.cluster}.PutToken(ctx, access.TokenID(token), caller)
	return answer{AccessToken: token, ExpiresIn: seconds(caller.Expires.Sub(now)), TokenType: "Bearer"}, err
}

// authenticate verifies an assertion and returns the application that signed it. It counts the request against that
// application's rate limit, but does not use up the assertion.
func (e *Endpoint) authenticate(ctx context.Context, assertion access.Assertion, audiences func(string) bool, c Call) (access.Client, error) {
	client, found, err := e.registry.Application(ctx, assertion.APIKey)
	if err == nil && client.KeysURL != "" {
		client.Keys, err = e.keys.Of(ctx, published.Source{URL: client.KeysURL}, assertion.KeyID())
	}
	if err != nil {
		return client, err
	}
	if err := assertion.Verify(client, found, audiences); err != nil {
		return client, err
	}
	if client, err = client.Over(c.Certificate()); err != nil {
		return client, err
	}
	caller := client.Grant(e.cluster.Now())
	c.Identified(&caller)
	return client, c.Count(ctx, client.APIKey)
}

// seconds is a time as OAuth's answers here have it: a text.
func seconds(d time.Duration) string { return strconv.Itoa(int(d / time.Second)) }

// useAssertion makes sure that an assertion is used once, in the whole cluster: its id is a
// record until a while after it has ended, when time refuses it. The call has a request id
// of its own: where the outcome gets lost with a leader, the decision is taken again, and
// must find that it was this call that used the assertion.
func (e *Endpoint) useAssertion(ctx context.Context, a access.Assertion, now time.Time) error {
	sum := sha256.Sum256([]byte(a.APIKey + "\x00" + a.ID)) // ids are an issuer's own
	key := record.Key{Subject: record.Subject("assertion/" + hex.EncodeToString(sum[:])), Table: record.UsedAssertions}
	var request record.RequestID
	if _, err := io.ReadFull(e.random, request[:]); err != nil {
		return fmt.Errorf("tokens: make a request id: %w", err)
	}
	_, err := e.cluster.Decide(ctx, key.Subject, request, func(v record.Reader) (record.Mutation, error) {
		used, found, err := v.Get(key)
		switch {
		case err != nil:
			return record.Mutation{}, err
		case found:
			return record.Mutation{}, access.ReusedAssertion()
		}
		if err := a.TooFar(now); err != nil {
			return record.Mutation{}, err
		}
		return record.Mutation{
			Subject: key.Subject,
			Request: request,
			Outcome: record.Outcome{Status: http.StatusOK, Subject: key.Subject},
			Reads:   []record.Read{{Key: key, Version: used.Version}},
			Writes:  []record.Write{{Key: key, Version: 1, Postings: []record.Posting{record.Due(a.Expires.Add(time.Minute))}}},
		}, nil
	})
	return err
}

// Timers are the timers of tokens, sessions and used assertions by table: what has ended is forgotten.
func Timers() map[record.Table]cluster.TimerRule {
	forget := func(_ record.Reader, key record.Key, _ time.Time) (record.Mutation, error) {
		return record.Mutation{Writes: []record.Write{{Key: key}}}, nil
	}
	return map[record.Table]cluster.TimerRule{record.UsedAssertions: forget, record.Tokens: forget, record.Sessions: forget}
}
