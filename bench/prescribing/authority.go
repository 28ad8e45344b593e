package prescribing

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"time"
)

// authority returns the CA of a benchmark's own cluster. It is the same in every process, so that generators and nodes
// need not exchange it. Its key is therefore no secret, and no other cluster may trust it.
func authority() (*x509.Certificate, ed25519.PrivateKey, error) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	form := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Vertebra benchmarks: the key is public"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, form, form, key.Public(), key)
	if err != nil {
		return nil, nil, fmt.Errorf("prescribing: %w", err)
	}
	ca, err := x509.ParseCertificate(der)
	return ca, key, err
}

// AuthorityFlags returns the flags with which a node trusts the files that [WriteAuthority] writes to dir.
func AuthorityFlags(dir string) []string {
	return []string{"--prescribers-ca", filepath.Join(dir, caFile), "--prescribers-crl", filepath.Join(dir, crlFile)}
}

const caFile, crlFile = "bench-ca.pem", "bench-crl.pem"

// WriteAuthority writes the CA that issues the certificates of [NewSigner], and its empty CRL, to dir.
func WriteAuthority(dir string) error {
	ca, key, err := authority()
	if err != nil {
		return err
	}
	form := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: ca.NotBefore, NextUpdate: ca.NotAfter}
	list, err := x509.CreateRevocationList(rand.Reader, form, ca, key)
	if err != nil {
		return fmt.Errorf("prescribing: %w", err)
	}
	write := func(name, kind string, der []byte) error {
		return os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
	}
	return errors.Join(write(caFile, "CERTIFICATE", ca.Raw), write(crlFile, "X509 CRL", list))
}
