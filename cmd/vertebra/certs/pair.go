package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"
)

// pair is a certificate and its key on disk.
type pair struct{ watched[*tls.Certificate] }

// certificate returns the current certificate, reloading it if its files have changed.
func (p *pair) certificate() (*tls.Certificate, error) { return p.get(), nil }

// chainOf returns the leaf certificate followed by its intermediates.
func chainOf(certificate *tls.Certificate) []*x509.Certificate {
	chain := []*x509.Certificate{certificate.Leaf}
	for _, der := range certificate.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, c)
		}
	}
	return chain
}

// checkValid returns an error if now is outside the certificate's validity period.
func checkValid(c *x509.Certificate, now time.Time) error {
	if now.Before(c.NotBefore) || now.After(c.NotAfter) {
		return fmt.Errorf("valid from %s to %s, and it is %s", day(c.NotBefore), day(c.NotAfter), day(now))
	}
	return nil
}

func day(t time.Time) string { return t.UTC().Format(time.RFC3339) }
