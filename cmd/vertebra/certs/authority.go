package certs

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"
)

// authority is a set of CAs and their CRLs, reloaded when the files change.
type authority struct{ watched[trustStore] }

// newAuthority returns an authority for a CA file and a CRL file. If listed is true, the CRL file must exist.
func newAuthority(file, revokedFile string, listed bool, log *slog.Logger) *authority {
	return &authority{watched[trustStore]{
		files: []string{file, revokedFile}, log: log,
		read: func() (trustStore, error) { return readTrusted(file, revokedFile, listed) },
		onReload: func(t trustStore) {
			log.Info("reloaded the CAs and CRLs", "file", file, "revoked", len(t.revoked))
		},
		failureMessage: "cannot reload the CAs and CRLs; keeping the current ones",
	}}
}

// trustStore is the parsed content of a CA file and its CRL file.
type trustStore struct {
	roots *x509.CertPool
	// revoked maps the revokedName of a certificate to its revocation time.
	revoked map[string]time.Time
	// authorities holds the CA certificates, and known is the set of their DER encodings.
	authorities []*x509.Certificate
	known       map[string]bool
	// lists holds the validity period of each CRL, without its entries.
	lists []*x509.RevocationList
}

// isRevoked reports whether c has been revoked.
func (t trustStore) isRevoked(c *x509.Certificate) bool {
	_, revoked := t.revoked[nameOf(c)]
	return revoked
}

func nameOf(c *x509.Certificate) string { return revokedName(c.RawIssuer, c.SerialNumber.Bytes()) }

// revokedName identifies a certificate. A serial number is unique only within its issuer.
func revokedName(issuer, serial []byte) string { return string(issuer) + "\x00" + string(serial) }

func readTrusted(file, revokedFile string, listed bool) (t trustStore, err error) {
	var certificates []*x509.Certificate
	data, err := os.ReadFile(file)
	if err != nil {
		return t, err
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return t, fmt.Errorf("%w: %s: %w", ErrInvalid, file, err)
		}
		certificates = append(certificates, c)
	}
	if len(certificates) == 0 {
		return t, fmt.Errorf("%w: %s holds no certificate", ErrInvalid, file)
	}
	t.roots, t.authorities, t.known = x509.NewCertPool(), certificates, map[string]bool{}
	for _, c := range certificates {
		t.roots.AddCert(c)
		t.known[string(c.Raw)] = true
	}
	return t, t.readRevoked(revokedFile, listed, certificates)
}

// readRevoked reads a file of CRLs, each of which must be signed by one of the CAs in by. A missing file is an error
// only if listed is true.
func (t *trustStore) readRevoked(path string, listed bool, by []*x509.Certificate) error {
	t.revoked = map[string]time.Time{}
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) && !listed {
		return nil
	}
	if err != nil {
		return err
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		list, err := x509.ParseRevocationList(block.Bytes)
		if err != nil {
			return fmt.Errorf("%w: %s: %w", ErrInvalid, path, err)
		}
		if !slices.ContainsFunc(by, func(c *x509.Certificate) bool { return list.CheckSignatureFrom(c) == nil }) {
			return fmt.Errorf("%w: %s: a CRL is not signed by any of the CAs", ErrInvalid, path)
		}
		for _, entry := range list.RevokedCertificateEntries {
			t.revoked[revokedName(list.RawIssuer, entry.SerialNumber.Bytes())] = entry.RevocationTime
		}
		t.lists = append(t.lists, &x509.RevocationList{ThisUpdate: list.ThisUpdate, NextUpdate: list.NextUpdate})
	}
	if len(t.lists) == 0 {
		return fmt.Errorf("%w: %s holds no CRL", ErrInvalid, path)
	}
	return nil
}
