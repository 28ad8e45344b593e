package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"vertebra/api/framework/pemfile"
)

// authority is a set of CAs and their CRLs, reloaded when the files change.
type authority struct{ watched[trustStore] }

// newAuthority returns an authority for a CA file and an optional CRL file.
func newAuthority(file, revokedFile string, log *slog.Logger) *authority {
	return &authority{watched[trustStore]{
		files: []string{file, revokedFile}, log: log,
		read: func() (trustStore, error) { return readTrusted(file, revokedFile) },
		onReload: func(t trustStore) {
			log.Info("reloaded the CAs and CRLs", "file", file, "cas", len(t.authorities), "crls", len(t.lists),
				"revoked", t.entries)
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
	// entries counts the certificates that they revoke or suspend.
	entries int
	// covered holds the subjects of the CAs that have a full CRL for their end certificates.
	covered map[string]bool
}

func (t trustStore) hasCAs() bool { return len(t.authorities) > 0 }

func readTrusted(file, revokedFile string) (t trustStore, err error) {
	t.authorities, err = pemfile.Certificates(file)
	if err != nil {
		return t, invalid(err)
	}
	t.roots, t.known = pemfile.Pool(t.authorities), map[string]bool{}
	for _, c := range t.authorities {
		t.known[string(c.Raw)] = true
	}
	if err := t.readRevoked(revokedFile); err != nil {
		return t, err
	}
	t.entries = len(t.revoked) + len(t.suspended)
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
