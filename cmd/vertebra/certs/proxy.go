package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"time"

	"vertebra/cmd/vertebra/textfile"
)

// ProxyClient returns the TLS configuration with which the retrieval proxy calls providers. Without a CA file it trusts
// the system's CAs, and without a certificate file it presents none. The certificate is reloaded when its files change.
func ProxyClient(caFile, certificateFile, keyFile string, log *slog.Logger) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if caFile != "" {
		text, err := textfile.Read(caFile)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%w: %s has no PEM certificate", ErrInvalid, caFile)
		}
	}
	if certificateFile == "" {
		return config, nil
	}
	// An expired certificate affects only retrieval, so it must not keep the node from starting.
	own := newPair(certificateFile, keyFile, log, func(c *x509.Certificate, _ *x509.CertPool) error {
		if err := checkValid(c, time.Now()); err != nil {
			log.Warn("providers will reject the proxy's certificate", "file", certificateFile, "error", err)
		}
		return nil
	})
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own.certificate() }
	return config, own.load()
}
