package tokens

import (
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/apitest"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// slowCluster takes one trip for each transaction, and counts the tokens that it stores.
type slowCluster struct {
	apitest.Cluster
	tokens atomic.Int32
	// If set, the transactions on this table fail.
	failing record.Table
}

const trip = 40 * time.Millisecond

func newSlowCluster() *slowCluster {
	c := &slowCluster{Cluster: apitest.Cluster{Time: time.Now()}}
	c.Before = func(_ context.Context, name string) error {
		if name == "Decide" {
			<-time.After(trip)
		}
		return nil
	}
	c.Applied = func(m record.Mutation) error {
		table := m.Writes[0].Key.Table
		if table == record.Tokens {
			c.tokens.Add(1)
		}
		if table == c.failing {
			return base.ErrOutcomeUnknown
		}
		return nil
	}
	return c
}

// redeem redeems an assertion that expires after life, and returns the number of trips that this took.
func (c *slowCluster) redeem(ctx context.Context, life time.Duration) (trips int, err error) {
	began := time.Now()
	a := access.Assertion{APIKey: "app", ID: "jti", Expires: c.Time.Add(life)}
	err = NewEndpoint(c, rand.Reader, nil, nil, nil).redeem(ctx, a, rand.Text(), access.Caller{Application: "app"}, c.Time)
	return int(time.Since(began) / trip), err
}

func TestRedeem(t *testing.T) {
	rejected := func(err error) bool { return errors.As(err, new(*access.TokenError)) }
	unknown := func(err error) bool { return errors.Is(err, base.ErrOutcomeUnknown) }
	for _, test := range []struct {
		name    string
		life    time.Duration
		used    bool
		behind  uint64
		failing record.Table
		want    func(error) bool
		tokens  int32
	}{
		{name: "unused", life: time.Minute, want: func(err error) bool { return err == nil }, tokens: 1},
		{name: "replayed", life: time.Minute, used: true, want: rejected},
		{name: "replayed on a stale replica", life: time.Minute, used: true, behind: 2, want: rejected, tokens: 1},
		{name: "valid for too long", life: time.Hour, want: rejected},
		{name: "the token fails", life: time.Minute, failing: record.Tokens, want: unknown, tokens: 4}, // the same one, repeated
		{name: "the assertion fails", life: time.Minute, failing: record.UsedAssertions, want: unknown, tokens: 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newSlowCluster()
				if test.used {
					if _, err := c.redeem(t.Context(), test.life); err != nil {
						t.Fatal(err)
					}
					c.tokens.Store(0)
				}
				c.Behind, c.failing = test.behind, test.failing
				trips, err := c.redeem(t.Context(), test.life)
				if !test.want(err) || trips != 1 || c.tokens.Load() != test.tokens {
					t.Errorf("got %v after %d trips, with %d tokens stored", err, trips, c.tokens.Load())
				}
			})
		})
	}
}
