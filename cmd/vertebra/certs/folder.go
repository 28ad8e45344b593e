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

	"vertebra/api/framework/pemfile"
	"vertebra/cluster/membership"
	"vertebra/cmd/vertebra/textfile"
	"vertebra/consensus/transport"
	"vertebra/storage/sealed"
)

const keysFile = "gossip.keys"

// ErrInvalid is wrapped by errors about invalid content in the certificate directory.
var ErrInvalid = errors.New("certs")

// Directory is one node's certificate directory.
type Directory struct {
	dir    string
	now    func() time.Time
	nodes  *authority
	peer   *pair
	server *pair // nil if the client ports do not use TLS
	// serverFile is where the server certificate is expected.
	serverFile         string
	clients, operators *clientVerifier
}

// Open loads a node's files and checks that other nodes will accept its certificate. The outcome of each later reload
// is written to log.
func Open(dir, node string, now func() time.Time, log *slog.Logger) (f *Directory, err error) {
	f = &Directory{dir: dir, now: now}
	f.nodes = f.authority(role{name: "nodes"}, log)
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
	// The server certificate is optional.
	server := f.pair(node+"-server", log, func(c *x509.Certificate, _ *x509.CertPool) error { return checkValid(c, f.now()) })
	f.serverFile = server.files[0]
	if exists(f.serverFile) {
		f.server = server
		if err := server.load(); err != nil {
			return nil, err
		}
	}
	f.clients = f.verifier("clients", nil, log)
	if err := f.clients.by.load(); err != nil {
		return nil, err
	}
	var unusable error
	if f.server == nil {
		unusable = fmt.Errorf("%w: %s has an operator CA but no server certificate", ErrInvalid, dir)
	}
	f.operators = f.verifier("operators", unusable, log)
	if err := f.operators.by.load(); err != nil {
		return nil, err
	}
	return f, nil
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return !errors.Is(err, os.ErrNotExist)
}

// verifier returns the client verifier for the named CA, whose file is optional.
func (f *Directory) verifier(name string, unusable error, log *slog.Logger) *clientVerifier {
	return &clientVerifier{by: f.authority(role{name: name, isOptional: true, unusable: unusable}, log), now: f.now}
}

func (f *Directory) pair(name string, log *slog.Logger, check func(*x509.Certificate, *x509.CertPool) error) *pair {
	return newPair(f.path(name+".pem"), f.path(name+".key"), log, check)
}

func newPair(certificateFile, keyFile string, log *slog.Logger, check func(*x509.Certificate, *x509.CertPool) error) *pair {
	return &pair{watched[*tls.Certificate]{
		files: []string{certificateFile, keyFile}, retry: true, log: log,
		read: func() (*tls.Certificate, error) {
			if err := sealed.CheckPrivate(keyFile); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
			}
			certificate, err := pemfile.LoadKeyPair(certificateFile, keyFile)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
			}
			err = check(certificate.Leaf, pemfile.Pool(chainOf(certificate)[1:]))
			if err != nil {
				return nil, fmt.Errorf("%w: %s: %w", ErrInvalid, certificateFile, err)
			}
			return certificate, nil
		},
		onReload: func(c *tls.Certificate) {
			log.Info("reloaded a certificate", "file", certificateFile, "until", c.Leaf.NotAfter)
		},
		failureMessage: "cannot reload a certificate; keeping the current one",
	}}
}

// authority returns the authority for a kind of connection.
func (f *Directory) authority(r role, log *slog.Logger) *authority {
	r.keepsSeries = true
	return newAuthority(r, f.path(r.name+"-ca.pem"), f.path(r.name+"-crl.pem"), log)
}

func (f *Directory) path(name string) string { return filepath.Join(f.dir, name) }

// checkPeer verifies the node's own certificate as the other nodes will.
func (f *Directory) checkPeer(node string, c *x509.Certificate, between *x509.CertPool) error {
	if err := checkValid(c, f.now()); err != nil {
		return err
	}
	name := transport.NodeURI(node).String()
	if len(c.URIs) == 0 || c.URIs[0].String() != name {
		return fmt.Errorf("is for %v and this node is %s", c.URIs, name)
	}
	store := f.nodes.get()
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		chains, err := c.Verify(x509.VerifyOptions{
			Roots: store.Roots(), Intermediates: between, CurrentTime: f.now(), KeyUsages: []x509.ExtKeyUsage{usage},
		})
		if err != nil {
			return err
		}
		if !trustsAny(store, chains, f.now()) {
			return errRevoked
		}
	}
	return nil
}

// Peer returns the TLS configuration for connections between nodes.
func (f *Directory) Peer() *transport.TLS {
	return &transport.TLS{Certificate: f.peer.certificate, Trust: func() transport.Trust {
		store := f.nodes.get()
		isRevoked := func(c *x509.Certificate) bool { return store.Revokes(c, f.now()) }
		return transport.Trust{Roots: store.Roots(), Revoked: isRevoked}
	}}
}

// GossipStamp returns a value that changes when the gossip key file changes. It includes the file mode, so that a file
// rejected for its permissions is retried once they are fixed.
func (f *Directory) GossipStamp() string {
	info, err := os.Stat(f.path(keysFile))
	if err != nil {
		return ""
	}
	return fmt.Sprint(info.ModTime().UnixNano(), info.Size(), info.Mode())
}

// GossipKeys reads the gossip keys. The first is the primary key.
func (f *Directory) GossipKeys() ([][]byte, error) {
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
		return nil, fmt.Errorf("%w: %s: %w", ErrInvalid, path, err)
	}
	return keys, nil
}

// ServesTLS reports whether the client ports use TLS.
func (f *Directory) ServesTLS() bool { return f.server != nil }

// RequiresClientCert reports whether clients must present a certificate.
func (f *Directory) RequiresClientCert() bool { return f.server != nil && f.clients.by.get().HasCAs() }

// RequiresOperatorCert reports whether the admin port requires mutual TLS.
func (f *Directory) RequiresOperatorCert() bool { return f != nil && f.operators.by.get().HasCAs() }

// Server returns the TLS 1.3 configuration for a client port with the given ALPN protocols, or nil if there is no
// server certificate. If there is a client CA, the handshake fails without a certificate from that CA.
func (f *Directory) Server(protocols ...string) *tls.Config {
	if !f.ServesTLS() {
		return nil
	}
	c := f.serverConfig(protocols...)
	c.GetConfigForClient = f.clients.configForClient(c)
	return c
}

// serverConfig returns a TLS configuration that presents the server certificate and does not authenticate clients.
func (f *Directory) serverConfig(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS13,
		NextProtos:     slices.Clone(protocols),
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return f.server.certificate() },
	}
}
