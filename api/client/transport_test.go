package client

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"
)

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestWrapperSeesEveryRequest(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		newFakeIssuer(t, f)
		var paths sync.Map
		f.config.WrapTransport = func(next http.RoundTripper) http.RoundTripper {
			return roundTripFunc(func(r *http.Request) (*http.Response, error) {
				paths.Store(r.URL.Path, true)
				return next.RoundTrip(r)
			})
		}
		c := preferFirstNode(f)
		f.takeRequests()
		f.kill(n1)
		f.expectHosts(c, write, n2, n3) // the client still knows that the first attempt was not sent
		for _, path := range []string{"/readyz", tokenPath, nodesPath, write.Path} {
			if _, ok := paths.Load(path); !ok {
				t.Errorf("the wrapper did not see %s", path)
			}
		}
	})
}

func TestWriteIsNotRepeatedBehindAWrapperThatHidesTheConnection(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.handle = respondWith("", lost)
		f.config.WrapTransport = func(next http.RoundTripper) http.RoundTripper {
			return roundTripFunc(func(r *http.Request) (*http.Response, error) {
				return next.RoundTrip(r.WithContext(context.Background()))
			})
		}
		_, err := f.connect().Do(t.Context(), write)
		if n := len(f.takeRequests()); n != 1 || !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("the write was sent %d times: %v", n, err)
		}
	})
}

// writeKeyPair writes a key and its certificate, which is valid for an hour around now.
func writeKeyPair(t *testing.T, certFile, keyFile, name string, key crypto.Signer) {
	t.Helper()
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	der, keyErr := x509.MarshalPKCS8PrivateKey(key)
	err := errors.Join(certErr, keyErr,
		os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600),
		os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
	if err != nil {
		t.Fatal(err)
	}
}

func TestRenewedCertificateIsPresented(t *testing.T) {
	dir := t.TempDir()
	certFile, keyFile := filepath.Join(dir, "client.pem"), filepath.Join(dir, "client.key")
	simulate(t, func(t *testing.T, f *fakeCluster) {
		renew := func(name, keyFile string) {
			time.Sleep(time.Second)
			_, key, _ := ed25519.GenerateKey(nil) // never fails
			writeKeyPair(t, certFile, keyFile, name, key)
		}
		restart := func(host string) {
			f.kill(host)
			f.start(host)
		}
		renew("first", keyFile)
		config, err := LoadTLS("", certFile, keyFile)
		if err != nil {
			t.Fatal(err)
		}
		config.RootCAs, f.config.TLS, f.clientAuth = f.config.TLS.RootCAs, config, tls.RequestClientCert
		restart(n1)
		restart(n2)
		c := preferFirstNode(f)
		expect := func(want ...string) {
			t.Helper()
			var got []string
			_, _ = c.Do(t.Context(), read)
			for _, r := range f.takeRequests() {
				got = append(got, r.TLS.PeerCertificates[0].Subject.CommonName)
			}
			if !slices.Equal(got, want) {
				t.Errorf("presented %v, want %v", got, want)
			}
		}
		renew("without its key", keyFile+".new")
		restart(n1)
		expect("first")
		renew("second", keyFile)
		restart(n1)
		expect("second")

		// Another node sees the next certificate first, and a token that is bound to it is rejected at this one.
		renew("third", keyFile)
		restart(n2)
		_ = c.pool.probeAll(t.Context(), probeTimeout)
		f.change(func() { f.handle = respondWith("", http.StatusUnauthorized) })
		expect("second")
		expect("third")
	})
}

func TestHTTPVersionIgnoresTheTLSConfiguration(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, _ *faultyNetwork) {
		f.config.TLS.NextProtos = []string{"h2", "http/1.1"}
		if _, err := f.connect().Do(t.Context(), read); err != nil {
			t.Error(err)
		}
	})
}

func TestBurstsReuseTheirConnections(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
		f.config.DisableDiscovery, f.latency = true, map[string]time.Duration{n1: time.Millisecond}
		c := f.connect()
		burst := func() (opened int) {
			var callers sync.WaitGroup
			for range 32 {
				callers.Go(func() {
					if _, err := c.Do(t.Context(), read); err != nil {
						t.Error(err)
					}
				})
			}
			callers.Wait()
			time.Sleep(time.Second)
			network.each(func(*faultyConn) { opened++ })
			return opened
		}
		if first, second := burst(), burst(); second != first {
			t.Errorf("the second burst opened %d connections", second-first)
		}
	})
}
