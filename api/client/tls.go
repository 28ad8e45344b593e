package client

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"os"
	"reflect"
	"slices"
	"sync"

	"vertebra/api/framework/pemfile"
)

// LoadTLS returns a TLS configuration from PEM files. If caFile is empty, the system's CAs are trusted. If certFile and
// keyFile are empty, the client presents no certificate.
//
// The configuration's GetClientCertificate reads the certificate and key for each new connection, so they can be
// renewed while the program runs. It keeps the last valid pair while the files are missing or do not match. The CAs
// are read once. If only part of a file is usable, the default logger of log/slog gets a warning.
//
// If the program changes Certificates, those are presented instead of the files. A program that changes them in a clone,
// and does not pass that clone to [New], must also clear its GetClientCertificate.
func LoadTLS(caFile, certFile, keyFile string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS13}
	if caFile != "" {
		roots, err := pemfile.LoadPool(caFile)
		if err != nil {
			return nil, fmt.Errorf("client: %w", err)
		}
		config.RootCAs = roots
	}
	if certFile != "" || keyFile != "" {
		files := &certificateFiles{certFile: certFile, keyFile: keyFile, config: config}
		pair, err := files.load()
		if err != nil {
			return nil, fmt.Errorf("client: %w", err)
		}
		files.first = pair.Certificate
		config.Certificates, config.GetClientCertificate = []tls.Certificate{*pair}, files.get
	}
	return config, nil
}

// certificateFiles provides the client certificate that is in a pair of files.
type certificateFiles struct {
	certFile, keyFile string
	// config is the result of LoadTLS, and first is the chain that LoadTLS put in its Certificates.
	config *tls.Config
	first  [][]byte

	mu sync.Mutex
	// pair is the last valid content of the files, and certPEM is the text of its certificate.
	pair    *tls.Certificate
	certPEM []byte
}

// load reads the files. With an error, it returns the last valid pair, if any.
func (f *certificateFiles) load() (*tls.Certificate, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	certPEM, err := os.ReadFile(f.certFile)
	if err != nil {
		return f.pair, err
	}
	if f.pair != nil && bytes.Equal(certPEM, f.certPEM) {
		return f.pair, nil
	}
	pair, err := pemfile.LoadKeyPair(f.certFile, f.keyFile)
	if err != nil {
		return f.pair, err
	}
	f.pair, f.certPEM = pair, certPEM
	return f.pair, nil
}

// get implements GetClientCertificate for f.config. Without a request, it returns f as the key, for [cloneTLS].
func (f *certificateFiles) get(info *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	if info == nil {
		return &tls.Certificate{PrivateKey: f}, nil
	}
	return f.choose(info, f.config.Certificates), nil
}

// choose returns the certificate in the files, or one of configured if the program has changed them. Like crypto/tls,
// it offers no certificate that the server cannot use.
func (f *certificateFiles) choose(info *tls.CertificateRequestInfo, configured []tls.Certificate) *tls.Certificate {
	if len(configured) == 1 && slices.EqualFunc(configured[0].Certificate, f.first, bytes.Equal) {
		pair, _ := f.load() // a renewal replaces two files, so they can briefly disagree
		configured = []tls.Certificate{*pair}
	}
	for _, certificate := range configured {
		if info.SupportsCertificate(&certificate) == nil {
			return &certificate
		}
	}
	return &tls.Certificate{}
}

// cloneTLS copies a configuration, which may be nil. crypto/tls does not tell a callback which configuration it serves,
// so the callback of LoadTLS is replaced by one that follows the copy's own Certificates.
func cloneTLS(config *tls.Config) *tls.Config {
	if config == nil {
		return nil
	}
	clone := config.Clone()
	if reflect.ValueOf(clone.GetClientCertificate).Pointer() != reflect.ValueOf(new(certificateFiles).get).Pointer() {
		return clone
	}
	holder, _ := clone.GetClientCertificate(nil) // never fails
	files := holder.PrivateKey.(*certificateFiles)
	clone.GetClientCertificate = func(info *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return files.choose(info, clone.Certificates), nil
	}
	return clone
}
