package retrieval

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestProviderThatMayAskLateGetsTLS12(t *testing.T) {
	certified := httptest.NewTLSServer(nil) // only for its certificate
	certified.Close()
	const old, current = tls.VersionTLS12, tls.VersionTLS13
	for name, test := range map[string]struct {
		anonymous, asks bool
		// lowest holds the provider's lowest version at each of two requests, and dials the connections that each needs.
		lowest, want [2]uint16
		dials        [2]int32
	}{
		"does not ask":          {lowest: [2]uint16{old, old}, want: [2]uint16{old, old}, dials: [2]int32{2, 1}},
		"asks in the handshake": {asks: true, lowest: [2]uint16{old, old}, want: [2]uint16{current, current}, dials: [2]int32{1, 1}},
		"no certificate":        {anonymous: true, lowest: [2]uint16{old, old}, want: [2]uint16{current, current}, dials: [2]int32{1, 1}},
		"only TLS 1.3":          {lowest: [2]uint16{current, current}, want: [2]uint16{current, current}, dials: [2]int32{2, 1}},
		"disables TLS 1.2":      {lowest: [2]uint16{old, current}, want: [2]uint16{old, current}, dials: [2]int32{2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			var lowest, dials atomic.Int32
			go func() {
				for raw, err := listener.Accept(); err == nil; raw, err = listener.Accept() {
					server := &tls.Config{Certificates: certified.TLS.Certificates, MinVersion: uint16(lowest.Load())}
					if test.asks {
						server.ClientAuth = tls.RequireAnyClientCert
					}
					go func() {
						defer raw.Close()
						_, _ = io.Copy(io.Discard, tls.Server(raw, server))
					}()
				}
			}()
			config := Config{TLS: &tls.Config{RootCAs: x509.NewCertPool()}}
			config.TLS.RootCAs.AddCert(certified.Certificate())
			if !test.anonymous {
				config.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
					return &certified.TLS.Certificates[0], nil
				}
			}
			config.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				dials.Add(1)
				return (&net.Dialer{}).DialContext(ctx, network, address)
			}
			d := &tlsDialer{Config: config, chosen: map[string]versionChoice{}}
			for i, want := range test.want {
				lowest.Store(int32(test.lowest[i]))
				conn, err := d.dialTLS(t.Context(), "tcp", listener.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				got, n := conn.(*tls.Conn).ConnectionState().Version, dials.Swap(0)
				if got != want || n != test.dials[i] {
					t.Errorf("request %d: %s after %d connections", i, tls.VersionName(got), n)
				}
				_ = conn.Close()
			}
		})
	}
}
