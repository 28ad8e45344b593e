package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"log/slog"
	"math/big"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/api/framework/pemfile"
	"vertebra/api/server/revoked"
)

// The files in a certificate directory that hold the prescribers' CAs and CRLs, unless settings name others.
const (
	PrescribersCA  = "prescribers-ca.pem"
	PrescribersCRL = "prescribers-crl.pem"
)

// Signers decides whose signatures on prescriptions are trusted. It reloads the CAs and CRLs when their files change,
// and adds them to a register, so that a revocation outlasts its file. It is safe for concurrent use.
type Signers struct {
	by       *authority
	register *revoked.Register
	latest   atomic.Pointer[signerTrust]
}

// signerTrust combines one version of the files with one version of the register.
type signerTrust struct {
	files   trustStore
	version uint64
	// inFile finds revocations through the CAs in the file, and everKnown through all that a node has trusted. Both
	// count, because a CA that has been removed must not provide a path around a revoked one.
	inFile, everKnown revocations
	// known holds the CAs of everKnown.
	known *x509.CertPool
}

// OpenSigners loads a CA file and a CRL file. Either may be missing or have no name, and no signer is trusted until both
// exist. It returns [ErrInvalid] if either is invalid. The outcome of each later reload is written to log.
func OpenSigners(file, revokedFile string, log *slog.Logger) (*Signers, error) {
	s := &Signers{by: newAuthority(file, revokedFile, log), register: revoked.NewRegister()}
	read := s.by.read
	s.by.read = func() (trustStore, error) {
		last := s.by.last // watched holds its lock during a read
		if !last.hasCAs() && !exists(file) {
			return trustStore{roots: x509.NewCertPool()}, nil
		}
		trust, err := read()
		if err != nil {
			return trust, err
		}
		if len(trust.lists) == 0 && len(last.lists) > 0 {
			return trust, fmt.Errorf("%w: %s is missing", ErrInvalid, revokedFile)
		}
		s.register.Add(trust.authorities, trust.revoked, time.Now())
		trust.revoked = nil // the register has them in a fraction of the memory
		return trust, nil
	}
	return s, s.by.load()
}

// Register returns the register, which a node must connect to its cluster.
func (s *Signers) Register() *revoked.Register { return s.register }

// trust returns the current state of the files and the register.
func (s *Signers) trust() *signerTrust {
	files := s.by.get()
	version := s.register.Version()
	if t := s.latest.Load(); t != nil && t.files.roots == files.roots && t.version == version {
		return t
	}
	t := &signerTrust{files: files, version: version}
	t.inFile = revocations{suspended: files.suspended, remembered: s.register}
	t.everKnown = t.inFile
	t.inFile.findPaths(files.authorities)
	cas := s.register.CAs()
	t.everKnown.findPaths(cas)
	t.known = pemfile.Pool(cas)
	s.latest.Store(t)
	return t
}

// Known returns every CA that a node of the cluster has had in its file. Only [Signers.Vouches] says which are trusted.
func (s *Signers) Known() *x509.CertPool { return s.trust().known }

// Vouches reports whether a CA is in the CA file, and the CRL file has a list for the certificates that it issues.
func (s *Signers) Vouches(ca *x509.Certificate) bool {
	trust := s.by.get()
	return trust.known[string(ca.Raw)] && trust.covered[string(ca.RawSubject)]
}

// Lacks returns what an operator must install before any signer can be trusted, or "".
func (s *Signers) Lacks() string {
	trust := s.by.get()
	switch {
	case !trust.hasCAs():
		return "the prescribers' CAs and their CRLs, in the files of --prescribers-ca and --prescribers-crl"
	case !slices.ContainsFunc(trust.authorities, s.Vouches):
		return "the CRLs of the prescribers' CAs, in the file of --prescribers-crl"
	}
	return ""
}

// Revoked returns the time from which the signatures of c are invalid, because it or a CA on every path to its root is
// revoked. Otherwise it returns zero. After a compromise, the time precedes every signature.
func (s *Signers) Revoked(c *x509.Certificate) time.Time {
	trust := s.trust()
	return earliest(trust.inFile.revokedAt(c), trust.everKnown.revokedAt(c))
}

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
	trust := s.trust()
	name := revokedName(fields[issuer].FullBytes, new(big.Int).SetBytes(fields[serial].Bytes).Bytes())
	return !trust.inFile.listedSince(name).IsZero() ||
		trust.inFile.isAffected(fields[issuer].FullBytes, fields[subject].FullBytes) ||
		trust.everKnown.isAffected(fields[issuer].FullBytes, fields[subject].FullBytes)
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
