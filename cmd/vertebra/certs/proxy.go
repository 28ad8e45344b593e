package certs

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"time"

	"vertebra/api/framework/pemfile"
)

// Proxy holds the certificates with which the retrieval proxy calls providers. It is safe for concurrent use.
type Proxy struct {
	config      *tls.Config
	authorities []Validity
	own         *pair // nil without a certificate
}

// OpenProxy loads the proxy's certificates. Without a CA file it trusts the system's CAs, and without a certificate file
// it presents none. The certificate is reloaded when its files change.
func OpenProxy(caFile, certificateFile, keyFile string, log *slog.Logger) (*Proxy, error) {
	p := &Proxy{config: &tls.Config{MinVersion: tls.VersionTLS12}}
	if caFile != "" {
		if err := p.trust(caFile); err != nil {
			return nil, err
		}
	}
	if certificateFile == "" {
		return p, nil
	}
	// An expired certificate affects only retrieval, so it must not keep the node from starting.
	p.own = newPair(certificateFile, keyFile, log, func(c *x509.Certificate, _ *x509.CertPool) error {
		if err := checkValid(c, time.Now()); err != nil {
			log.Warn("providers will reject the proxy's certificate", "file", certificateFile, "error", err)
		}
		return nil
	})
	p.config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return p.own.certificate() }
	// Some TLS 1.2 servers ask for the certificate only after they have seen the path.
	p.config.Renegotiation = tls.RenegotiateOnceAsClient
	return p, p.own.load()
}

// trust loads a CA file.
func (p *Proxy) trust(file string) error {
	cas, err := pemfile.Certificates(file)
	if err != nil {
		return invalid(err)
	}
	p.config.RootCAs = pemfile.Pool(cas)
	for i, c := range cas {
		p.authorities = append(p.authorities, Validity{File: file, Number: i + 1, NotBefore: c.NotBefore, NotAfter: c.NotAfter})
	}
	return nil
}

// Config returns the TLS configuration for connections to providers, or nil if p is nil.
func (p *Proxy) Config() *tls.Config {
	if p == nil {
		return nil
	}
	return p.config
}

// Validities returns the validity periods of the CAs and the certificate, and the problems of their files.
func (p *Proxy) Validities() ([]Validity, []error) {
	if p == nil {
		return nil, nil
	}
	own, err := p.own.terms()
	return slices.Concat(p.authorities, own), appendError(nil, err)
}
