package certs

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

func TestProxyClient(t *testing.T) {
	t.Parallel()
	provider := httptest.NewUnstartedServer(http.NotFoundHandler())
	provider.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	provider.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	provider.StartTLS()
	defer provider.Close()
	write := func(kind string, der []byte) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	der, err := x509.MarshalPKCS8PrivateKey(provider.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	// The provider's self-signed certificate also serves as its CA and as the proxy's certificate.
	certificate, key := write("CERTIFICATE", provider.Certificate().Raw), write("PRIVATE KEY", der)
	for name, test := range map[string]struct {
		ca, certificate, key string
		connects             bool
	}{
		"all files":      {certificate, certificate, key, true},
		"no CA":          {"", certificate, key, false},
		"no certificate": {certificate, "", "", false},
		"a key as CA":    {key, certificate, key, false},
	} {
		proxy, err := OpenProxy(test.ca, test.certificate, test.key, slog.New(slog.DiscardHandler))
		if err == nil {
			config := proxy.Config()
			if renegotiates := config.Renegotiation == tls.RenegotiateOnceAsClient; renegotiates != (test.certificate != "") {
				t.Errorf("%s: renegotiates: %t", name, renegotiates)
			}
			client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
			_, err = client.Head(provider.URL)
		}
		if (err == nil) != test.connects {
			t.Errorf("%s: %v", name, err)
		}
	}
}
