package edge

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/tap"

	"vertebra/api/framework/access"
)

// TestAnonymousClientsDoNotDisplaceKnownOnes checks that slow anonymous messages do not displace those of known clients.
func TestAnonymousClientsDoNotDisplaceKnownOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newInboundTracker(Limits{BodiesBytes: 8, MessageBytes: 1, RequestTime: 10 * time.Second}, func(header metadata.MD) string { return header["authorization"][0] })
		known, _ := r.begin(t.Context(), &tap.Info{Header: metadata.MD{"authorization": {"known"}}})
		time.Sleep(time.Millisecond)
		for range 20 {
			_, _ = r.begin(t.Context(), &tap.Info{Header: metadata.MD{"authorization": {""}}})
		}
		time.Sleep(3 * time.Second)
		synctest.Wait()
		r.mu.Lock()
		if known.Err() != nil || len(r.pending) != 7 {
			t.Errorf("%v, %d left", known.Err(), len(r.pending))
		}
		r.mu.Unlock()
		time.Sleep(10 * time.Second)
	})
}

// TestConcurrentRequestsOnASlowLink checks that a known application's concurrent requests get a longer but finite time.
func TestConcurrentRequestsOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newInboundTracker(Limits{BodiesBytes: 64, MessageBytes: 1, RequestTime: 30 * time.Second}, func(metadata.MD) string { return "region" })
		calls := make([]context.Context, 400)
		for i := range calls {
			calls[i], _ = r.begin(t.Context(), &tap.Info{})
		}
		for _, c := range []struct {
			after time.Duration
			left  int
		}{{9 * time.Second, 400}, {3 * time.Second, 48}, {20 * time.Second, 0}} {
			time.Sleep(c.after)
			left := 0
			for _, ctx := range calls {
				if ctx.Err() == nil {
					left++
				}
			}
			if left != c.left {
				t.Errorf("%v later: %d, want %d", c.after, left, c.left)
			}
		}
	})
}

// TestExpiredCredentialsAreAnonymous checks that an expired token is treated as anonymous.
func TestExpiredCredentialsAreAnonymous(t *testing.T) {
	k, now := newCredentialCache(), time.Now()
	for token, c := range map[string]struct {
		ends time.Time
		want string
	}{"good": {now.Add(time.Minute), "a"}, "ended": {now, ""}, "endless": {time.Time{}, "a"}} {
		sent := metadataCarrier{in: metadata.MD{"authorization": {token}}}
		k.remember(sent, &access.Caller{Application: "a", Expires: c.ends})
		if got := k.validApplication(sent, now); got != c.want {
			t.Errorf("%s: %q, want %q", token, got, c.want)
		}
	}
}

// TestSlowMessages checks that excess slow messages are cancelled oldest first, that all eventually time out, and that
// complete messages are unaffected.
func TestSlowMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newInboundTracker(Limits{BodiesBytes: 3, MessageBytes: 1, RequestTime: 10 * time.Second}, func(metadata.MD) string { return "" })
		calls := make([]context.Context, 6)
		for i := range calls {
			calls[i], _ = r.begin(t.Context(), &tap.Info{})
			time.Sleep(time.Millisecond)
		}
		r.end(calls[0])
		for _, c := range []struct {
			after time.Duration
			left  string
		}{{0, "111111"}, {2 * time.Second, "100111"}, {6 * time.Second, "100111"}, {3 * time.Second, "100000"}} {
			time.Sleep(c.after)
			left := ""
			for _, ctx := range calls {
				left += map[bool]string{true: "1", false: "0"}[ctx.Err() == nil]
			}
			if left != c.left {
				t.Errorf("%v later: %s, want %s", c.after, left, c.left)
			}
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.pending) != 0 || r.sweeping {
			t.Error("something is kept")
		}
	})
}
