package certs

import (
	"crypto/tls"
	"path/filepath"

	"vertebra/api/framework/pemfile"
	"vertebra/storage/sealed"
)

// Names of the key pairs that commands present: Gateway on the client ports, and Operator on the admin port.
// Prescriber signs prescriptions.
const (
	Gateway    = "gateway"
	Operator   = "operator"
	Prescriber = "prescriber"
)

// Client returns the TLS configuration for a command that connects to a node. It trusts clients-ca.pem in dir and
// presents the named key pair. The files are not reloaded, because commands are short-lived.
func Client(dir, name string) (*tls.Config, error) {
	roots, err := pemfile.LoadPool(filepath.Join(dir, "clients-ca.pem"))
	if err != nil {
		return nil, invalid(err)
	}
	key := filepath.Join(dir, name+".key")
	if err := sealed.CheckPrivate(key); err != nil {
		return nil, err
	}
	shown, err := pemfile.LoadKeyPair(filepath.Join(dir, name+".pem"), key)
	if err != nil {
		return nil, invalid(err)
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, Certificates: []tls.Certificate{*shown}}, nil
}
