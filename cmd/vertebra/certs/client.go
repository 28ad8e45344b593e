package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"

	"vertebra/storage/sealed"
)

// Whose pairs a command shows: at the ports of clients it speaks for the gateway, at the
// admin port for the operator.
const (
	Gateway  = "gateway"
	Operator = "operator"
)

// Client is how a command of the operator meets a node, from a folder that has
// clients-ca.pem and the pair of that name: it believes servers of that authority
// and shows the pair. The files are read once: a command ends before they change.
func Client(dir, name string) (*tls.Config, error) {
	f := &Folder{dir: dir}
	data, err := os.ReadFile(f.path("clients-ca.pem"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(data) {
		return nil, fmt.Errorf("%w: %s holds no certificate", ErrFolder, f.path("clients-ca.pem"))
	}
	key := filepath.Join(dir, name+".key")
	if err := sealed.CheckPrivate(key); err != nil {
		return nil, err
	}
	shown, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".pem"), key)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrFolder, key, err)
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, Certificates: []tls.Certificate{shown}}, nil
}
