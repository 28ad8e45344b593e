package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// Peer identifies a node and the incarnation of its data directory. A node that loses its disk gets a new incarnation
// and so becomes a different raft server, which is not bound by the old one's votes and cannot be mistaken for it.
type Peer struct{ Node, Incarnation string }

// ServerID returns the peer's raft server ID, node@incarnation.
func (p Peer) ServerID() raft.ServerID { return raft.ServerID(p.Node + "@" + p.Incarnation) }

// ParseServerID is the inverse of [Peer.ServerID].
func ParseServerID(id raft.ServerID) (Peer, error) {
	node, incarnation, ok := strings.Cut(string(id), "@")
	p := Peer{node, incarnation}
	if !ok || !p.valid() {
		return Peer{}, fmt.Errorf("transport: %q is not node@incarnation", id)
	}
	return p, nil
}

func (p Peer) valid() bool {
	return validName(p.Node) && validName(p.Incarnation)
}

// maxName is the maximum length of a name in a handshake.
const maxName = 255

func validName(s string) bool {
	return s != "" && len(s) <= maxName && !strings.ContainsFunc(s, func(r rune) bool {
		return r <= ' ' || r == '@' || r == '/' || r > '~'
	})
}

// NodeURI returns the URI SAN that identifies a node in its certificate.
func NodeURI(node string) *url.URL {
	return &url.URL{Scheme: "vertebra", Host: "node", Path: "/" + node}
}

// certifiedNode returns the node that a certificate names.
func certifiedNode(c *x509.Certificate) (string, error) {
	for _, u := range c.URIs {
		if node, ok := strings.CutPrefix(u.Path, "/"); ok && u.Scheme == "vertebra" && u.Host == "node" && validName(node) {
			return node, nil
		}
	}
	return "", errors.New("transport: certificate names no node")
}

// TLS configures mutual authentication between nodes. TLS 1.3 is required.
type TLS struct {
	// Certificate returns the node's certificate, which must contain its NodeURI and be valid for both client and
	// server use. It is called concurrently, once per handshake, so the certificate can be renewed.
	Certificate func() (*tls.Certificate, error)
	// Trust returns the current trust settings. It is called concurrently for each handshake, and every second for each
	// connection, so that changing a CA or revoking a certificate also closes existing connections.
	Trust func() Trust
}

// Trust determines which peer certificates a node accepts.
type Trust struct {
	// Roots holds the cluster's certificate authorities. There are two during a CA rotation.
	Roots *x509.CertPool
	// Revoked, if set, reports whether a certificate has been revoked.
	Revoked func(*x509.Certificate) bool
}

// errRevoked indicates that an otherwise valid certificate has been revoked.
var errRevoked = errors.New("transport: certificate revoked")

// verifyChain verifies a peer's certificate chain as of the given time. Existing connections are rechecked as of their
// handshake, because otherwise the expiry of a certificate would close all its connections at once.
func (t *TLS) verifyChain(shown []*x509.Certificate, usage x509.ExtKeyUsage, at time.Time) error {
	if len(shown) == 0 {
		return errors.New("transport: peer without a certificate")
	}
	trust := t.Trust()
	between := x509.NewCertPool()
	for _, c := range shown[1:] {
		between.AddCert(c)
	}
	chains, err := shown[0].Verify(x509.VerifyOptions{
		Roots: trust.Roots, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: at,
	})
	if err != nil {
		return err
	}
	if trust.Revoked != nil && !slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return !slices.ContainsFunc(chain, trust.Revoked) }) {
		return errRevoked
	}
	_, err = certifiedNode(shown[0])
	return err
}

func (t *TLS) server() *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return t.Certificate() },
		VerifyConnection:       t.verify(x509.ExtKeyUsageClientAuth),
	}
}

// client disables the standard verification, which requires a host name; a node is identified by its URI at any
// address. VerifyConnection checks the chain instead.
func (t *TLS) client() *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		InsecureSkipVerify:   true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return t.Certificate() },
		VerifyConnection:     t.verify(x509.ExtKeyUsageServerAuth),
	}
}

func (t *TLS) verify(usage x509.ExtKeyUsage) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error { return t.verifyChain(s.PeerCertificates, usage, time.Now()) }
}
