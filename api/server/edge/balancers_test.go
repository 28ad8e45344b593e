package edge

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

func TestOnlyANamedBalancerCanNameTheClient(t *testing.T) {
	named, err := ParseBalancers([]string{"10.0.0.5", "10.1.0.0/16", "2001:db8::5"})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, remote string
		balancers    Balancers
		forwarded    []string
		want         string
	}{
		{"no balancer is named", "10.0.0.5:1", nil, []string{"192.0.2.7"}, "10.0.0.5"},
		{"another client", "10.0.0.6:1", named, []string{"192.0.2.7"}, "10.0.0.6"},
		{"a balancer", "10.0.0.5:1", named, []string{"192.0.2.7"}, "192.0.2.7"},
		{"a balancer's own request", "10.0.0.5:1", named, nil, "10.0.0.5"},
		{"a client's entry", "10.0.0.5:1", named, []string{"198.51.100.1, 192.0.2.7"}, "192.0.2.7"},
		{"a client's header", "10.0.0.5:1", named, []string{"198.51.100.1", "192.0.2.7"}, "192.0.2.7"},
		{"two balancers", "10.0.0.5:1", named, []string{"192.0.2.7, 10.1.2.3"}, "192.0.2.7"},
		{"a port", "10.0.0.5:1", named, []string{"192.0.2.7:4711"}, "192.0.2.7"},
		{"IPv6", "[2001:db8::5]:1", named, []string{"2001:db8::7%Hart"}, "[2001:db8::7]"},
		{"IPv4 in IPv6", "[::ffff:10.0.0.5]:1", named, []string{"::ffff:192.0.2.7"}, "192.0.2.7"},
		{"no address", "10.0.0.5:1", named, []string{"192.0.2.7, 9990000018"}, "10.0.0.5"},
	} {
		req := httptest.NewRequest(http.MethodGet, "/", nil)
		req.RemoteAddr, req.Header[headerForwardedFor] = c.remote, c.forwarded
		overHTTP := &Exchange{carrier: noHeaders{}}
		serve := func(_ http.ResponseWriter, r *http.Request) { overHTTP.remote = r.RemoteAddr }
		c.balancers.withClients(http.HandlerFunc(serve)).ServeHTTP(nil, req)

		from := &peer.Peer{Addr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.remote))}
		header := metadata.MD{"x-forwarded-for": c.forwarded}
		overGRPC := &Exchange{carrier: metadataCarrier{peer.NewContext(t.Context(), from), header}}
		if a, b := overHTTP.source(c.balancers), overGRPC.source(c.balancers); a != c.want || b != c.want {
			t.Errorf("%s: the source is %s over HTTP and %s over gRPC, want %s", c.name, a, b, c.want)
		}
	}
}

func TestInvalidBalancers(t *testing.T) {
	for _, text := range []string{"", "balancer.example", "10.0.0.5:8443", "10.0.0.0/33", "0.0.0.0/0", "::/0"} {
		if _, err := ParseBalancers([]string{text}); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

// FuzzForwardedFor checks that a header can put nothing but an address in the audit log.
func FuzzForwardedFor(f *testing.F) {
	f.Add("192.0.2.7, 10.0.0.5")
	f.Add("[fe80::1%eth0]:80,,")
	balancers := Balancers{netip.MustParsePrefix("10.0.0.0/24")}
	f.Fuzz(func(t *testing.T, header string) {
		client, err := netip.ParseAddrPort(balancers.client("10.0.0.5:1", []string{header}))
		if err != nil || client.Addr().Zone() != "" {
			t.Errorf("the client is %v, %v", client, err)
		}
	})
}
