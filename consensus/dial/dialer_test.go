package dial

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeNetwork has one name. Its address 192.0.2.8 refuses connections, 192.0.2.9 is silent, and all others accept.
type fakeNetwork struct {
	mu      sync.Mutex
	answer  answer
	queries int
}

// answer is what the name server does. Without addresses, it denies the name.
type answer struct {
	after time.Duration
	ips   string
}

const never = time.Hour

func (f *fakeNetwork) set(a answer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.answer = a
}

func (f *fakeNetwork) resolve(ctx context.Context, host string) (ips []netip.Addr, err error) {
	f.mu.Lock()
	a := f.answer
	f.queries++
	f.mu.Unlock()
	select {
	case <-time.After(a.after):
	case <-ctx.Done():
		return nil, &net.DNSError{Err: "i/o timeout", Name: host, IsTimeout: true}
	}
	for last := range strings.FieldsSeq(a.ips) {
		ips = append(ips, netip.MustParseAddr("192.0.2."+last))
	}
	return ips, nil
}

// fakeConn is a connection to an address.
type fakeConn struct {
	net.Conn
	address string
}

func (fakeConn) Close() error { return nil }

func (f *fakeNetwork) connect(ctx context.Context, _, address string) (net.Conn, error) {
	switch address {
	case "192.0.2.8:80":
		return nil, errors.New("connection refused")
	case "192.0.2.9:80":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return fakeConn{address: address}, nil
}

func newFake(a answer) (*fakeNetwork, *Dialer) {
	f := &fakeNetwork{answer: a}
	return f, &Dialer{Timeout: 3 * time.Second, Resolve: f.resolve, Connect: f.connect}
}

// reached returns the last number of the address to which a dial has connected, or "" if it failed.
func reached(conn net.Conn, err error) string {
	if err != nil {
		return ""
	}
	return strings.TrimSuffix(strings.TrimPrefix(conn.(fakeConn).address, "192.0.2."), ":80")
}

func TestDial(t *testing.T) {
	const second, old = time.Second, 2 * recentFor
	for _, row := range []struct {
		name string
		// If set, before was the name's address, age ago. If peer is set, the caller also knows the address 7.
		before string
		age    time.Duration
		peer   bool
		now    answer
		want   string
		takes  time.Duration
	}{
		{name: "prompt", now: answer{0, "1"}, want: "1"},
		{name: "two silent name servers", now: answer{15 * second, "1"}, want: "1", takes: 15 * second},
		{name: "no name server", now: answer{never, ""}, takes: LookupTimeout},
		{name: "slow name, silent host", now: answer{5 * second, "9"}, takes: 8 * second},
		{name: "a refusing address", now: answer{0, "8 1"}, want: "1"},
		{name: "a silent address", now: answer{0, "9 1"}, want: "1", takes: patience},
		{name: "all addresses fail", now: answer{0, "9 8"}, takes: 3 * second},
		{name: "moved", before: "1", now: answer{0, "2"}, want: "2"},
		{name: "withdrawn", before: "1"},
		{name: "slow, with a recent result", before: "1", now: answer{5 * second, "1"}, want: "1", takes: patience},
		{name: "slow, with an old result", before: "1", age: old, now: answer{5 * second, "2"}, want: "2", takes: 5 * second},
		{name: "slow and moved", before: "8", now: answer{5 * second, "2"}, want: "2", takes: 5 * second},
		{name: "peer, moved", peer: true, before: "1", now: answer{0, "2"}, want: "2"},
		{name: "peer, never resolved", peer: true, now: answer{never, ""}, want: "7", takes: patience},
		{name: "peer, not published", peer: true, want: "7"},
		{name: "peer, recent result", peer: true, before: "1", now: answer{never, ""}, want: "1", takes: patience},
		{name: "peer, old result", peer: true, before: "1", age: old, now: answer{never, ""}, want: "7", takes: patience},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, d := newFake(answer{0, row.before})
			if row.before != "" {
				_, _ = d.LookUp(t.Context(), "n1")
				time.Sleep(row.age)
			}
			f.set(row.now)
			var got string
			began := time.Now()
			if row.peer {
				got = reached(d.DialPeer(t.Context(), "n1:80", netip.MustParseAddr("192.0.2.7")))
			} else {
				got = reached(d.DialContext(t.Context(), "tcp", "n1:80"))
			}
			if took := time.Since(began); got != row.want || took != row.takes {
				t.Errorf("%s: reached %q after %v, want %q after %v", row.name, got, took, row.want, row.takes)
			}
			time.Sleep(LookupTimeout)
		})
	}
}

// A caller whose every attempt is shorter than a look-up connects in the end, and follows a name that moves.
func TestALookUpOutlastsItsCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, d := newFake(answer{5 * time.Second, "1"})
		try := func() string {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			return reached(d.DialPeer(ctx, "n1:80", netip.Addr{}))
		}
		if got := []string{try(), try(), try()}; got[0] != "" || got[2] != "1" || f.queries != 1 {
			t.Errorf("reached %q with %d queries", got, f.queries)
		}
		f.set(answer{5 * time.Second, "2"})
		try()
		time.Sleep(5 * time.Second)
		if got := try(); got != "2" {
			t.Errorf("after the name has moved, reached %q", got)
		}
		time.Sleep(LookupTimeout)
	})
}

func TestTimeoutExcludesLookUps(t *testing.T) {
	errSlow := errors.New("too slow")
	for lookUps, want := range map[int]time.Duration{0: 5 * time.Second, 1: 20 * time.Second, 3: 5*time.Second + LookupTimeout} {
		synctest.Test(t, func(t *testing.T) {
			_, d := newFake(answer{15 * time.Second, "1"})
			began := time.Now()
			ctx, cancel := WithTimeout(t.Context(), 5*time.Second, errSlow)
			defer cancel()
			for range lookUps {
				_, _ = d.LookUp(ctx, "n1")
			}
			<-ctx.Done()
			if took := time.Since(began); took != want || context.Cause(ctx) != errSlow {
				t.Errorf("with %d look-ups: %v after %v, want %v", lookUps, context.Cause(ctx), took, want)
			}
			time.Sleep(LookupTimeout)
		})
	}
}
