package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"vertebra/api/framework/pemfile"
	"vertebra/api/framework/trust"
	"vertebra/consensus/transport"
)

// Options configures [Make].
type Options struct {
	// Nodes lists the node names, without duplicates.
	Nodes []string
	// Hosts lists host names and IP addresses to put in every server certificate, in addition to localhost.
	Hosts []string
	// Operators adds an operator CA and one operator certificate, which enables TLS on the admin port.
	Operators bool
	// Prescribers adds a CA for prescribers, its CRL and one card.
	Prescribers bool
	// Validity is how long after Now the certificates expire. They are backdated by an hour to allow for clock skew.
	Validity time.Duration
	Now      time.Time
	Random   io.Reader
}

// gossipKeyBytes is the size of an AES-256 key.
const gossipKeyBytes = 32

// Make creates dir and generates its files. If any of them already exists, it returns an error and writes nothing.
func Make(dir string, o Options) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	files, err := o.files()
	if err != nil {
		return err
	}
	return createFiles(dir, files)
}

// Extend adds to a directory that [Make] has filled, and returns the names of the new certificates. It issues one for
// each node that has none, and for the operator and the prescriber if o asks for them and they have none. It generates
// their CAs if necessary, and changes no existing file. If there is nothing to add, it returns os.ErrExist.
func Extend(dir string, o Options) (added []string, err error) {
	nodes, err := loadAuthority(dir, "nodes-ca", o.Random)
	if err != nil {
		return nil, err
	}
	clients, err := loadAuthority(dir, "clients-ca", o.Random)
	if err != nil {
		return nil, err
	}
	var files []file
	for _, node := range o.Nodes {
		if _, err := os.Lstat(filepath.Join(dir, node+".pem")); err == nil {
			continue
		}
		issued, err := o.nodeFiles(node, nodes, clients)
		if err != nil {
			return nil, err
		}
		added, files = append(added, node), append(files, issued...)
	}
	for _, r := range o.optionalCAs() {
		issued, err := o.missingFiles(dir, r)
		if err != nil {
			return nil, err
		}
		if len(issued) > 0 {
			added, files = append(added, r.holder), append(files, issued...)
		}
	}
	if len(files) == 0 {
		return nil, nothingToAddError{dir}
	}
	return added, createFiles(dir, files)
}

// nothingToAddError means that a directory already has everything that [Extend] can add.
type nothingToAddError struct{ dir string }

// Error implements error.
func (e nothingToAddError) Error() string {
	return "nothing to add to " + e.dir + ": each certificate already exists, or its CA's key is missing; " +
		"to replace one, revoke it and delete its .pem and .key files first"
}

// Unwrap returns os.ErrExist.
func (nothingToAddError) Unwrap() error { return os.ErrExist }

// optionalCA describes a CA that a flag adds, and the one certificate that it issues.
type optionalCA struct {
	// authority and holder name their files, without the extension.
	authority, holder string
	// generate returns a new CA with its files, and issue the holder's certificate.
	generate func() (credential, []file, error)
	issue    func(ca credential) (credential, error)
}

// optionalCAs returns the optional CAs that o asks for.
func (o Options) optionalCAs() (all []optionalCA) {
	if o.Operators {
		all = append(all, optionalCA{"operators-ca", Operator, o.operatorsCA, o.issueOperator})
	}
	if o.Prescribers {
		all = append(all, optionalCA{"prescribers-ca", Prescriber, o.prescribersCA, o.issueCard})
	}
	return all
}

// files generates a new CA and its holder's certificate.
func (r optionalCA) files() ([]file, error) {
	ca, files, err := r.generate()
	if err != nil {
		return nil, err
	}
	holder, err := r.issue(ca)
	if err != nil {
		return nil, err
	}
	return append(files, holder.files()...), nil
}

// missingFiles generates the files of an optional CA that dir lacks. An existing CA stays, as nodes trust it.
func (o Options) missingFiles(dir string, r optionalCA) ([]file, error) {
	if !exists(filepath.Join(dir, r.authority+".pem")) {
		return r.files()
	}
	if exists(filepath.Join(dir, r.holder+".pem")) || !exists(filepath.Join(dir, r.authority+".key")) {
		return nil, nil
	}
	ca, err := loadAuthority(dir, r.authority, o.Random)
	if err != nil {
		return nil, err
	}
	holder, err := r.issue(ca)
	if err != nil {
		return nil, err
	}
	return holder.files(), nil
}

// CanExtend reports whether dir holds the private key of a node CA, as it does after [Make].
func CanExtend(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, "nodes-ca.key"))
	return err == nil
}

func loadAuthority(dir, name string, random io.Reader) (credential, error) {
	pair, err := pemfile.LoadKeyPair(filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key"))
	if err != nil {
		return credential{}, fmt.Errorf("%w: %s: %w", ErrInvalid, name, err)
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return credential{}, fmt.Errorf("%w: %s.key is not an ECDSA key", ErrInvalid, name)
	}
	return credential{name: name, certificate: pair.Leaf, key: key, random: random}, nil
}

// createFiles writes new files. If any of them already exists, it returns an error and writes nothing.
func createFiles(dir string, files []file) error {
	for _, f := range files {
		if _, err := os.Lstat(filepath.Join(dir, f.name)); !errors.Is(err, os.ErrNotExist) {
			return errors.Join(fmt.Errorf("%s: %w", filepath.Join(dir, f.name), os.ErrExist), err)
		}
	}
	for _, f := range files {
		// O_EXCL catches a file created since the check above.
		w, err := os.OpenFile(filepath.Join(dir, f.name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		_, err = w.Write(f.data)
		if err := errors.Join(err, w.Close()); err != nil {
			return err
		}
	}
	return nil
}

type file struct {
	name string
	data []byte
}

// files generates every file in memory, so that a failure leaves no partial directory.
func (o Options) files() (files []file, err error) {
	nodes, err := o.authority("nodes-ca", "Vertebra nodes")
	if err != nil {
		return nil, err
	}
	clients, err := o.authority("clients-ca", "Vertebra clients")
	if err != nil {
		return nil, err
	}
	files = append(nodes.files(), clients.files()...)
	for _, node := range o.Nodes {
		issued, err := o.nodeFiles(node, nodes, clients)
		if err != nil {
			return nil, err
		}
		files = append(files, issued...)
	}
	gateway, err := clients.issue(Gateway, o.template(Gateway, x509.ExtKeyUsageClientAuth))
	if err != nil {
		return nil, err
	}
	files = append(files, gateway.files()...)
	for _, r := range o.optionalCAs() {
		issued, err := r.files()
		if err != nil {
			return nil, err
		}
		files = append(files, issued...)
	}
	key := make([]byte, gossipKeyBytes)
	if _, err := io.ReadFull(o.Random, key); err != nil {
		return nil, err
	}
	text := "# The first key encrypts; all keys decrypt.\n" + base64.StdEncoding.EncodeToString(key) + "\n"
	return append(files, file{keysFile, []byte(text)}), nil
}

// nodeFiles issues a node's peer certificate and its server certificate.
func (o Options) nodeFiles(node string, nodes, clients credential) ([]file, error) {
	peer, err := nodes.issue(node, o.peerTemplate(node))
	if err != nil {
		return nil, err
	}
	serving := o.template(node, x509.ExtKeyUsageServerAuth)
	serving.DNSNames = []string{"localhost", node}
	serving.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}
	for _, host := range o.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			serving.IPAddresses = append(serving.IPAddresses, ip)
		} else {
			serving.DNSNames = append(serving.DNSNames, host)
		}
	}
	server, err := clients.issue(node+"-server", serving)
	if err != nil {
		return nil, err
	}
	return append(peer.files(), server.files()...), nil
}

// operatorsCA generates a CA for operators.
func (o Options) operatorsCA() (credential, []file, error) {
	ca, err := o.authority("operators-ca", "Vertebra operators")
	if err != nil {
		return ca, nil, err
	}
	return ca, ca.files(), nil
}

func (o Options) issueOperator(ca credential) (credential, error) {
	return ca.issue(Operator, o.template(Operator, x509.ExtKeyUsageClientAuth))
}

// prescribersCA generates a CA for prescribers, and its empty CRL.
func (o Options) prescribersCA() (credential, []file, error) {
	ca, err := o.authority("prescribers-ca", trust.TrialCA)
	if err != nil {
		return ca, nil, err
	}
	list, err := x509.CreateRevocationList(o.Random, &x509.RevocationList{
		Number: big.NewInt(1), ThisUpdate: ca.certificate.NotBefore, NextUpdate: ca.certificate.NotAfter,
	}, ca.certificate, ca.key)
	if err != nil {
		return ca, nil, err
	}
	crl := file{PrescribersCRL, pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: list})}
	return ca, append(ca.files(), crl), nil
}

// cardKeyBits is the size of a card's key, which must be for RSA.
const cardKeyBits = 2048

func (o Options) issueCard(ca credential) (credential, error) {
	key, err := rsa.GenerateKey(o.Random, cardKeyBits)
	if err != nil {
		return credential{}, err
	}
	return certify(o.Random, Prescriber, key, o.template(Prescriber), &ca)
}

func (o Options) template(name string, usage ...x509.ExtKeyUsage) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: o.Now.Add(-time.Hour), NotAfter: o.Now.Add(o.Validity),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usage, BasicConstraintsValid: true,
	}
}

func (o Options) peerTemplate(node string) *x509.Certificate {
	t := o.template(node, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
	t.URIs = []*url.URL{transport.NodeURI(node)}
	return t
}

// credential is a certificate with its key.
type credential struct {
	name        string
	certificate *x509.Certificate
	key         crypto.Signer
	keyDER      []byte
	random      io.Reader
}

func (c credential) files() []file {
	return []file{
		{c.name + ".pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.certificate.Raw})},
		{c.name + ".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: c.keyDER})},
	}
}

// authority generates a self-signed CA that can sign only leaf certificates and CRLs.
func (o Options) authority(file, name string) (credential, error) {
	t := o.template(name)
	t.IsCA, t.KeyUsage, t.MaxPathLenZero = true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign, true
	return sign(o.Random, file, t, nil)
}

func (c credential) issue(file string, t *x509.Certificate) (credential, error) {
	return sign(c.random, file, t, &c)
}

// sign generates a key and its certificate. The certificate is self-signed if by is nil.
func sign(random io.Reader, name string, t *x509.Certificate, by *credential) (credential, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), random)
	if err != nil {
		return credential{}, err
	}
	return certify(random, name, key, t, by)
}

// certify is like sign, for an existing key.
func certify(random io.Reader, name string, key crypto.Signer, t *x509.Certificate, by *credential) (c credential, err error) {
	c = credential{name: name, key: key, random: random}
	if c.keyDER, err = x509.MarshalPKCS8PrivateKey(c.key); err != nil {
		return c, err
	}
	serial := make([]byte, 16)
	if _, err = io.ReadFull(random, serial); err != nil {
		return c, err
	}
	t.SerialNumber = new(big.Int).SetBytes(serial)
	parent, signer := t, c.key
	if by != nil {
		parent, signer = by.certificate, by.key
	}
	der, err := x509.CreateCertificate(random, t, parent, c.key.Public(), signer)
	if err != nil {
		return c, err
	}
	c.certificate, err = x509.ParseCertificate(der)
	return c, err
}
