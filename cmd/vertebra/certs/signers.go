package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"log/slog"
	"math/big"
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

// MayBeRevoked reports false if [Signers.Revoked] would return zero for a DER-encoded certificate. It reads only the
// certificate's names and serial number, because every release of a prescription asks.
func (s *Signers) MayBeRevoked(der []byte) bool {
	// These are the first fields of a TBSCertificate (RFC 5280, section 4.1). Version 1 lacks the first.
	const serial, issuer, subject = 1, 3, 5
	var fields [subject + 1]asn1.RawValue
	var certificate, signed asn1.RawValue
	_, err := asn1.Unmarshal(der, &certificate)
	if err == nil {
		_, err = asn1.Unmarshal(certificate.Bytes, &signed)
	}
	for i, rest := 0, signed.Bytes; i < len(fields) && err == nil; i++ {
		rest, err = asn1.Unmarshal(rest, &fields[i])
	}
	if err != nil || fields[0].Class != asn1.ClassContextSpecific {
		return true
	}
	trust := s.by.get()
	_, listed := trust.revoked[revokedName(fields[issuer].FullBytes, new(big.Int).SetBytes(fields[serial].Bytes).Bytes())]
	return listed || trust.isAffected(fields[issuer].FullBytes, fields[subject].FullBytes)
}

// Overdue returns how far the most outdated CRL is past its next update time, or zero if all are current.
func (s *Signers) Overdue(now time.Time) (overdue time.Duration) {
	for _, list := range s.by.get().lists {
		if !list.NextUpdate.IsZero() {
			overdue = max(overdue, now.Sub(list.NextUpdate))
		}
	}
	return overdue
}
