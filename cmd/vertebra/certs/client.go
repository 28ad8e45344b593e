package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"

	"vertebra/storage/sealed"
)

// Names of the key pairs that commands present: Gateway on the client ports, and Operator on the admin port.
const (
	Gateway  = "gateway"
	Operator = "operator"
)

// Client returns the TLS configuration for a command that connects to a node. It trusts clients-ca.pem in dir and
// presents the named key pair. The files are not reloaded, because commands are short-lived.
func Client(dir, name string) (*tls.Config, error) {
	f := &Directory{dir: dir}
	data, err := os.ReadFile(f.path("clients-ca.pem"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(data) {
		return nil, fmt.Errorf("%w: %s holds no certificate", ErrInvalid, f.path("clients-ca.pem"))
	}
	key := filepath.Join(dir, name+".key")
	if err := sealed.CheckPrivate(key); err != nil {
		return nil, err
	}
	shown, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".pem"), key)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrInvalid, key, err)
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, Certificates: []tls.Certificate{shown}}, nil
}
