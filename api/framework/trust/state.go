package trust

import (
	"crypto/x509"
	"encoding/asn1"
	"math/big"
	"slices"
	"time"
)

// Memory has what the files of all nodes have ever said. Its names are the keys of [Store.Revocations].
type Memory interface {
	// Since returns the time of a certificate's final revocation, or the zero time.
	Since(name string) time.Time
	// Suspension returns a certificate's latest suspension, as [Store.Follow] keeps it.
	Suspension(name string) Suspension
	// CAs returns every CA that has been in a file. Only its certificate connects a card with its revocation.
	CAs() []*x509.Certificate
}

// State is all that a node knows about the prescribers' certificates.
type State struct {
	files  *Store
	memory Memory
	// inFile finds revocations through the CAs in the file, and everKnown through all that are remembered. Both count,
	// because a CA that has been removed must not provide a path around a revoked one.
	inFile, everKnown revocations
}

// NewState combines the current files with the memory, which must already have their revocations. A change of the
// memory needs a new State.
func NewState(files *Store, memory Memory) *State {
	s := &State{files: files, memory: memory}
	s.inFile = newRevocations(files.own.hierarchy, s.listedSince)
	known := memory.CAs()
	if slices.ContainsFunc(known, func(ca *x509.Certificate) bool { return !s.listedSince(ca).IsZero() }) {
		s.everKnown = newRevocations(newHierarchy(known), s.listedSince)
	}
	return s
}

// Files returns the current files.
func (s *State) Files() *Store { return s.files }

// listedSince returns the time from which a certificate itself is revoked or suspended, or the zero time.
func (s *State) listedSince(c *x509.Certificate) time.Time {
	name := nameOf(c)
	final := s.memory.Since(name)
	suspended := earliest(s.files.suspended[name].invalidFrom(c, final), s.memory.Suspension(name).invalidFrom(c, final))
	return earliest(final, suspended)
}

// isRevoked reports whether a revocation of a certificate or of its CAs applies at a time.
func (s *State) isRevoked(c *x509.Certificate, at time.Time) bool {
	issuers := earliest(s.inFile.issuersRevokedSince(c, at), s.everKnown.issuersRevokedSince(c, at))
	return hasBegun(earliest(s.listedSince(c), issuers), at)
}

// hasBegun reports whether a revocation applies at a time. The zero time means never.
func hasBegun(since, at time.Time) bool { return !since.IsZero() && !since.After(at) }

// MayBeListed reports false if [State.Judge] would never give a DER-encoded certificate the reason [Listed]. It reads
// only the certificate's names and serial number, because every release of a prescription asks.
func (s *State) MayBeListed(der []byte) bool {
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
	name := entryName(fields[issuer].FullBytes, new(big.Int).SetBytes(fields[serial].Bytes))
	wasSuspended := s.files.suspended[name].IsOpen() || s.memory.Suspension(name) != Suspension{}
	return wasSuspended || !s.memory.Since(name).IsZero() ||
		s.inFile.isAffected(fields[issuer].FullBytes, fields[subject].FullBytes) ||
		s.everKnown.isAffected(fields[issuer].FullBytes, fields[subject].FullBytes)
}
