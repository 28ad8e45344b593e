package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/pemfile"
)

// authority is a set of CAs and their CRLs, reloaded when the files change.
type authority struct{ watched[trustStore] }

// newAuthority returns an authority for a CA file and a CRL file. If listed is true, the CRL file must exist.
func newAuthority(file, revokedFile string, listed bool, log *slog.Logger) *authority {
	return &authority{watched[trustStore]{
		files: []string{file, revokedFile}, log: log,
		read: func() (trustStore, error) { return readTrusted(file, revokedFile, listed) },
		onReload: func(t trustStore) {
			log.Info("reloaded the CAs and CRLs", "file", file, "cas", len(t.authorities), "crls", len(t.lists),
				"revoked", len(t.revoked))
		},
		failureMessage: "cannot reload the CAs and CRLs; keeping the current ones",
	}}
}

// trustStore is the parsed content of a CA file and its CRL file.
type trustStore struct {
	roots *x509.CertPool
	revocations
	// authorities holds the CA certificates, and known is the set of their DER encodings.
	authorities []*x509.Certificate
	known       map[string]bool
	// lists holds the validity period of each CRL, without its entries.
	lists []*x509.RevocationList
}

func (t trustStore) hasCAs() bool { return len(t.authorities) > 0 }

func readTrusted(file, revokedFile string, listed bool) (t trustStore, err error) {
	t.authorities, err = pemfile.Certificates(file)
	if err != nil {
		return t, invalid(err)
	}
	t.roots, t.known = pemfile.Pool(t.authorities), map[string]bool{}
	for _, c := range t.authorities {
		t.known[string(c.Raw)] = true
	}
	if err := t.readRevoked(revokedFile, listed); err != nil {
		return t, err
	}
	t.findPaths(t.authorities)
	return t, nil
}

// invalid wraps an error about a file's content in [ErrInvalid].
func invalid(err error) error {
	if _, unreadable := errors.AsType[*os.PathError](err); unreadable {
		return err
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}

// readRevoked reads a file of CRLs, each of which must be signed by one of the CAs. A missing file is an error only if
// listed is true.
func (t *trustStore) readRevoked(path string, listed bool) error {
	t.revoked = map[string]time.Time{}
	blocks, err := pemfile.Blocks(path)
	if errors.Is(err, os.ErrNotExist) && !listed {
		return nil
	}
	if err != nil {
		return invalid(err)
	}
	for _, block := range blocks {
		if err := t.addList(block.Bytes); err != nil {
			return fmt.Errorf("%w: %s: %w", ErrInvalid, path, err)
		}
	}
	if len(t.lists) == 0 {
		return fmt.Errorf("%w: %s holds no CRL", ErrInvalid, path)
	}
	return nil
}

func (t *trustStore) addList(der []byte) error {
	list, err := x509.ParseRevocationList(der)
	if err != nil && strings.Contains(err.Error(), "unsupported crl version") { // crypto/x509 has no value for it
		return fmt.Errorf("%w: the CA must issue version 2, for which OpenSSL needs the setting crlnumber", err)
	}
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(t.authorities, func(c *x509.Certificate) bool { return list.CheckSignatureFrom(c) == nil }) {
		return errors.New("a CRL is not signed by any of the CAs")
	}
	for _, entry := range list.RevokedCertificateEntries {
		name := revokedName(list.RawIssuer, entry.SerialNumber.Bytes())
		t.revoked[name] = earliest(t.revoked[name], invalidFrom(entry))
	}
	t.lists = append(t.lists, &x509.RevocationList{ThisUpdate: list.ThisUpdate, NextUpdate: list.NextUpdate})
	return nil
}
