package control

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/consensus/dial"
)

func TestResolveOwnName(t *testing.T) {
	const forever = time.Minute
	here, outside := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	resolved := netip.MustParseAddr("192.0.2.3")
	for name, test := range map[string]struct {
		last ownAddress
		// For the first half minute, the name server denies the name or is silent.
		denies, silent bool
		want           netip.Addr
		takes          time.Duration
	}{
		"the name has moved":      {last: ownAddress{"n1", here, true}, want: resolved},
		"published late":          {last: ownAddress{"n1", here, true}, denies: true, want: resolved, takes: forever / 2},
		"a restart":               {last: ownAddress{"n1", here, true}, silent: true, want: here, takes: secondServerWithin},
		"a restart behind NAT":    {last: ownAddress{"n1", outside, false}, silent: true, want: outside, takes: dial.LookupTimeout},
		"wrongly recorded as NAT": {last: ownAddress{"n1", here, false}, silent: true, want: here, takes: secondServerWithin},
		"a first start":           {silent: true, want: resolved, takes: 42 * time.Second},
		"the machine has moved":   {last: ownAddress{"n1", outside, true}, silent: true, want: resolved, takes: 42 * time.Second},
		"the setting has changed": {last: ownAddress{"old", here, true}, silent: true, want: resolved, takes: 42 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			dialler := &dial.Dialer{Resolve: func(ctx context.Context, _ string) ([]netip.Addr, error) {
				failing := time.Since(began) < forever/2
				if failing && test.denies {
					return nil, &net.DNSError{IsNotFound: true}
				}
				if failing && test.silent {
					<-ctx.Done()
					return nil, &net.DNSError{IsTimeout: true}
				}
				return []netip.Addr{netip.MustParseAddr("2001:db8::1"), resolved}, nil
			}}
			own, err := resolveOwnName(t.Context(), dialler, "n1", test.last, func(ip netip.Addr) bool { return ip == here })
			if took := time.Since(began); err != nil || own.IP != test.want || own.Local != (own.IP == here) || took != test.takes {
				t.Errorf("%s: got %v, %v after %v", name, own.IP, err, took)
			}
			time.Sleep(forever)
		})
	}
}

func TestLocalAddresses(t *testing.T) {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range addresses {
		if ip := netip.MustParsePrefix(address.String()).Addr(); ip.IsLoopback() && !isLocal(ip) {
			t.Errorf("%v does not count as local", ip)
		}
	}
	for _, ip := range []netip.Addr{{}, netip.MustParseAddr("203.0.113.254"), netip.MustParseAddr("2001:db8::fe")} {
		if isLocal(ip) {
			t.Errorf("%v counts as local", ip)
		}
	}
}
