package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"vertebra/cluster/membership"
	"vertebra/cmd/vertebra/textfile"
	"vertebra/consensus/transport"
	"vertebra/storage/sealed"
)

const keysFile = "gossip.keys"

// ErrFolder is wrapped by errors about invalid content in the certificate directory.
var ErrFolder = errors.New("certs")

// Folder is one node's certificate directory.
type Folder struct {
	dir       string
	now       func() time.Time
	nodes     *authority
	peer      *pair
	server    *pair // nil if the client ports do not use TLS
	clients   *door // nil if client certificates are not required
	operators *door // nil if the admin port does not use TLS
}

// Open loads a node's files and checks that other nodes will accept its certificate. The outcome of each later reload
// is written to log.
func Open(dir, node string, now func() time.Time, log *slog.Logger) (f *Folder, err error) {
	f = &Folder{dir: dir, now: now}
	f.nodes = f.authority("nodes", log)
	if err := f.nodes.load(); err != nil {
		return nil, err
	}
	f.peer = f.pair(node, log, func(c *x509.Certificate, between *x509.CertPool) error { return f.checkPeer(node, c, between) })
	if err := f.peer.load(); err != nil {
		return nil, err
	}
	if _, err := f.GossipKeys(); err != nil {
		return nil, err
	}
	if f.clients, err = f.door("clients", log); err != nil {
		return nil, err
	}
	if f.operators, err = f.door("operators", log); err != nil {
		return nil, err
	}
	// The server certificate is optional.
	server := f.pair(node+"-server", log, func(c *x509.Certificate, _ *x509.CertPool) error { return checkValid(c, f.now()) })
	if _, err := os.Stat(server.files[0]); !errors.Is(err, os.ErrNotExist) {
		f.server = server
		if err := server.load(); err != nil {
			return nil, err
		}
	}
	if f.operators != nil && f.server == nil {
		return nil, fmt.Errorf("%w: %s has an operator CA but no server certificate", ErrFolder, dir)
	}
	return f, nil
}

// door returns the client verifier for the named CA, or nil if the directory has no such CA.
func (f *Folder) door(name string, log *slog.Logger) (*door, error) {
	d := &door{by: f.authority(name, log)}
	err := d.by.load()
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return d, err
}

func (f *Folder) pair(name string, log *slog.Logger, check func(*x509.Certificate, *x509.CertPool) error) *pair {
	certificateFile, keyFile := f.path(name+".pem"), f.path(name+".key")
	return &pair{watched[*tls.Certificate]{
		files: []string{certificateFile, keyFile}, again: true, log: log,
		read: func() (*tls.Certificate, error) {
			if err := sealed.CheckPrivate(keyFile); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrFolder, err)
			}
			certificate, err := tls.LoadX509KeyPair(certificateFile, keyFile)
			if err != nil {
				return nil, fmt.Errorf("%w: %s: %w", ErrFolder, certificateFile, err)
			}
			between := x509.NewCertPool()
			for _, c := range chainOf(&certificate)[1:] {
				between.AddCert(c)
			}
			if err := check(certificate.Leaf, between); err != nil {
				return nil, fmt.Errorf("%w: %s: %w", ErrFolder, certificateFile, err)
			}
			return &certificate, nil
		},
		taken: func(c *tls.Certificate) {
			log.Info("reloaded a certificate", "file", certificateFile, "until", c.Leaf.NotAfter)
		},
		refused: "cannot reload a certificate; keeping the current one",
	}}
}

func (f *Folder) authority(name string, log *slog.Logger) *authority {
	return newAuthority(f.path(name+"-ca.pem"), f.path(name+"-crl.pem"), false, log)
}

func (f *Folder) path(name string) string { return filepath.Join(f.dir, name) }

// checkPeer verifies the node's own certificate as the other nodes will.
func (f *Folder) checkPeer(node string, c *x509.Certificate, between *x509.CertPool) error {
	if err := checkValid(c, f.now()); err != nil {
		return err
	}
	name := transport.NodeURI(node).String()
	if len(c.URIs) == 0 || c.URIs[0].String() != name {
		return fmt.Errorf("is for %v and this node is %s", c.URIs, name)
	}
	trust := f.nodes.get()
	if trust.has(c) {
		return errRevoked
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		_, err := c.Verify(x509.VerifyOptions{
			Roots: trust.roots, Intermediates: between, CurrentTime: f.now(), KeyUsages: []x509.ExtKeyUsage{usage},
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Peer returns the TLS configuration for connections between nodes.
func (f *Folder) Peer() *transport.TLS {
	return &transport.TLS{Certificate: f.peer.shown, Trust: func() transport.Trust {
		trust := f.nodes.get()
		return transport.Trust{Roots: trust.roots, Revoked: trust.has}
	}}
}

// GossipStamp returns a value that changes when the gossip key file changes. It includes the file mode, so that a file
// rejected for its permissions is retried once they are fixed.
func (f *Folder) GossipStamp() string {
	info, err := os.Stat(f.path(keysFile))
	if err != nil {
		return ""
	}
	return fmt.Sprint(info.ModTime().UnixNano(), info.Size(), info.Mode())
}

// GossipKeys reads the gossip keys. The first is the primary key.
func (f *Folder) GossipKeys() ([][]byte, error) {
	path := f.path(keysFile)
	if err := sealed.CheckPrivate(path); err != nil {
		return nil, err
	}
	data, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	keys, err := membership.ParseKeys(data)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrFolder, path, err)
	}
	return keys, nil
}

// ServesTLS reports whether the client ports use TLS.
func (f *Folder) ServesTLS() bool { return f.server != nil }

// AsksClients reports whether clients must present a certificate.
func (f *Folder) AsksClients() bool { return f.server != nil && f.clients != nil }

// AsksOperators reports whether the admin port requires mutual TLS.
func (f *Folder) AsksOperators() bool { return f != nil && f.operators != nil }

// Server returns the TLS 1.3 configuration for a client port with the given ALPN protocols, or nil if there is no
// server certificate. If there is a client CA, the handshake fails without a certificate from that CA.
func (f *Folder) Server(protocols ...string) *tls.Config {
	if !f.ServesTLS() {
		return nil
	}
	c := f.greeting(protocols...)
	if f.AsksClients() {
		c.GetConfigForClient = f.clients.greet(c)
	}
	return c
}

// greeting returns a TLS configuration that presents the server certificate and does not authenticate clients.
func (f *Folder) greeting(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS13,
		NextProtos:     slices.Clone(protocols),
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return f.server.shown() },
	}
}
