package client

import (
	"crypto/ed25519"
	"crypto/tls"
	"path/filepath"
	"testing"
)

func TestProgramsOwnCertificatesArePresented(t *testing.T) {
	dir := t.TempDir()
	write := func(file, name string) (certFile, keyFile string) {
		certFile, keyFile = filepath.Join(dir, file+".pem"), filepath.Join(dir, file+".key")
		_, key, _ := ed25519.GenerateKey(nil) // never fails
		writeKeyPair(t, certFile, keyFile, name, key)
		return certFile, keyFile
	}
	own, err := tls.LoadX509KeyPair(write("own", "own"))
	if err != nil {
		t.Fatal(err)
	}
	presented := func(config *tls.Config) string {
		certificate, err := config.GetClientCertificate(&tls.CertificateRequestInfo{
			Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.Ed25519},
		})
		if err != nil {
			t.Fatal(err)
		}
		if certificate.Leaf == nil {
			return "none"
		}
		return certificate.Leaf.Subject.CommonName
	}
	for _, tc := range []struct {
		name, want string
		change     func(*tls.Config)
	}{
		{"untouched", "renewed", func(*tls.Config) {}},
		{"replaced", "own", func(c *tls.Config) { c.Certificates = []tls.Certificate{own} }},
		{"replaced in place", "own", func(c *tls.Config) { c.Certificates[0] = own }},
		{"preferred", "own", func(c *tls.Config) { c.Certificates = []tls.Certificate{own, c.Certificates[0]} }},
		{"removed", "none", func(c *tls.Config) { c.Certificates = nil }},
		{"callback", "own", func(c *tls.Config) {
			c.GetClientCertificate = func(info *tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return &own, info.SupportsCertificate(&own)
			}
		}},
	} {
		load := func() *tls.Config {
			certFile, keyFile := write("client", "first")
			config, err := LoadTLS("", certFile, keyFile)
			if err != nil {
				t.Fatal(err)
			}
			write("client", "renewed")
			return config
		}
		config := load()
		tc.change(config)
		if got := presented(config); got != tc.want {
			t.Errorf("%s: the configuration presents %s, want %s", tc.name, got, tc.want)
		}
		for kind, config := range map[string]*tls.Config{"the configuration": config, "a clone": load().Clone()} {
			tc.change(config)
			used := newTransport(Config{TLS: config}).poolFor("node").config.TLS
			config.Certificates = nil // as if for the next client
			if got := presented(used); got != tc.want {
				t.Errorf("%s: a client with %s presents %s, want %s", tc.name, kind, got, tc.want)
			}
		}
	}
}
