package client

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"sync"
)

// LoadTLS returns a TLS configuration from PEM files. If caFile is empty, the system's CAs are trusted. If certFile and
// keyFile are empty, the client presents no certificate.
//
// The configuration's GetClientCertificate reads the certificate and key for each new connection, so they can be
// renewed while the program runs. It keeps the last valid pair while the files are missing or do not match, and takes
// precedence over Certificates. The CAs are read once.
func LoadTLS(caFile, certFile, keyFile string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS13}
	if caFile != "" {
		data, err := os.ReadFile(caFile)
		if err != nil {
			return nil, fmt.Errorf("client: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(data) {
			return nil, fmt.Errorf("client: %s contains no PEM certificate", caFile)
		}
	}
	if certFile != "" || keyFile != "" {
		files := &certificateFiles{certFile: certFile, keyFile: keyFile}
		pair, err := files.load()
		if err != nil {
			return nil, fmt.Errorf("client: %w", err)
		}
		config.Certificates, config.GetClientCertificate = []tls.Certificate{*pair}, files.get
	}
	return config, nil
}

// certificateFiles provides the client certificate that is in a pair of files.
type certificateFiles struct {
	certFile, keyFile string

	mu sync.Mutex
	// pair is the last valid content of the files, and certPEM is the text of its certificate.
	pair    *tls.Certificate
	certPEM []byte
}

// load reads the files. With an error, it returns the last valid pair, if any.
func (f *certificateFiles) load() (*tls.Certificate, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	certPEM, certErr := os.ReadFile(f.certFile)
	if f.pair != nil && bytes.Equal(certPEM, f.certPEM) {
		return f.pair, nil
	}
	keyPEM, keyErr := os.ReadFile(f.keyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return f.pair, err
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return f.pair, err
	}
	f.pair, f.certPEM = &pair, certPEM
	return f.pair, nil
}

// get implements GetClientCertificate. Like crypto/tls, it offers no certificate that the server cannot use.
func (f *certificateFiles) get(info *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	pair, _ := f.load() // a renewal replaces two files, so they can briefly disagree
	if info.SupportsCertificate(pair) != nil {
		return &tls.Certificate{}, nil
	}
	return pair, nil
}
