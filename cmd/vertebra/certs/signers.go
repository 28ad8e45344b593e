package certs

import (
	"crypto/x509"
	"log/slog"
	"time"
)

// Signers holds the CAs and CRLs for verifying prescribers' signatures, and reloads them when their files change. It is
// safe for concurrent use.
type Signers struct{ by *authority }

// OpenSigners loads a CA file and, unless revokedFile is empty, a CRL file. It returns [ErrInvalid] if either is
// invalid. The outcome of each later reload is written to log.
func OpenSigners(file, revokedFile string, log *slog.Logger) (*Signers, error) {
	s := &Signers{newAuthority(file, revokedFile, revokedFile != "", log)}
	return s, s.by.load()
}

// Roots returns the trusted CAs.
func (s *Signers) Roots() *x509.CertPool { return s.by.get().roots }

// Revoked returns the time from which the signatures of c are invalid, because it or a CA on every path to its root is
// revoked. Otherwise it returns zero. After a compromise, the time precedes every signature.
func (s *Signers) Revoked(c *x509.Certificate) time.Time { return s.by.get().revokedAt(c) }

// Overdue returns how far the most outdated CRL is past its next update time, or zero if all are current.
func (s *Signers) Overdue(now time.Time) (overdue time.Duration) {
	for _, list := range s.by.get().lists {
		if !list.NextUpdate.IsZero() {
			overdue = max(overdue, now.Sub(list.NextUpdate))
		}
	}
	return overdue
}
