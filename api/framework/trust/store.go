package trust

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// Store is the content of a CA file and its CRL file.
type Store struct {
	cas   []*x509.Certificate
	roots *x509.CertPool
	// signers holds the keys of the CAs by their encoded subjects.
	signers map[string][]*signer
	// terms holds the period of each list, in the order of the file.
	terms []Term
	// revoked and suspended are keyed by entryName. revoked has the result of invalidFrom.
	revoked   map[string]time.Time
	suspended map[string]Suspension
	// entries counts both.
	entries int
	// successors holds every series by the digests of its CA's name and its scope.
	successors map[[2]Digest][]*series
	// own finds the revocations that these files alone imply.
	own revocations
}

// Term is the period for which a CA has issued a list. NextUpdate may be zero.
type Term struct{ ThisUpdate, NextUpdate time.Time }

// signer is one key of a CA. It has several certificates after a renewal or a cross-certification.
type signer struct {
	certificates []*x509.Certificate
	// id identifies the name together with the key, and since is the start of the earliest certificate.
	id    Digest
	since time.Time
	// series is keyed by the id of a scope. atPoint holds them by the keys of their names, and under "" if they have none.
	series  map[string]*series
	atPoint map[string][]*series
}

// series stands for the lists that succeed each other: those with one signer and one scope.
type series struct {
	id    Series
	scope scope
	// newest is the mark of the newest list, which may be a delta.
	newest Mark
	// opaque is set if the series vouches for nothing, because one of its current lists is opaque.
	opaque bool
}

// NewStore returns the store of some CAs and DER-encoded CRLs. Each CRL must be signed by one of the CAs, and a delta
// needs its full CRL.
func NewStore(cas []*x509.Certificate, crls [][]byte) (*Store, error) {
	s := &Store{
		cas: cas, roots: x509.NewCertPool(), signers: map[string][]*signer{},
		revoked: map[string]time.Time{}, suspended: map[string]Suspension{}, successors: map[[2]Digest][]*series{},
	}
	var signers []*signer
	for _, ca := range cas {
		s.roots.AddCert(ca)
		by := s.signerOf(ca)
		if by == nil {
			by = newSigner(ca)
			s.signers[string(ca.RawSubject)] = append(s.signers[string(ca.RawSubject)], by)
			signers = append(signers, by)
		}
		by.certificates = append(by.certificates, ca)
		by.since = earliest(by.since, ca.NotBefore)
	}
	if err := s.addLists(signers, crls); err != nil {
		return nil, err
	}
	s.entries = len(s.revoked) + len(s.suspended)
	s.own = newRevocations(newHierarchy(cas), s.listedSince)
	return s, nil
}

func newSigner(ca *x509.Certificate) *signer {
	return &signer{
		id:     digestOf(string(ca.RawSubject) + string(ca.RawSubjectPublicKeyInfo)),
		series: map[string]*series{}, atPoint: map[string][]*series{},
	}
}

// signerOf returns the signer with the name and the key of a CA, or nil.
func (s *Store) signerOf(ca *x509.Certificate) *signer {
	for _, by := range s.signers[string(ca.RawSubject)] {
		if bytes.Equal(by.certificates[0].RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo) {
			return by
		}
	}
	return nil
}

// addLists sorts the lists into series, and applies each series.
func (s *Store) addLists(signers []*signer, crls [][]byte) error {
	type seriesKey struct {
		by    *signer
		scope string
	}
	var keys []seriesKey // in the order of the file, so that the result does not depend on that of a map
	lists := map[seriesKey][]list{}
	for i, der := range crls {
		l, err := parseList(der)
		if err != nil {
			return fmt.Errorf("block %d: %w", i+1, err)
		}
		// The signature decides, because the list may encode its CA's name in another way.
		hasSigned := func(ca *x509.Certificate) bool { return l.CheckSignatureFrom(ca) == nil }
		isSigned := false
		for _, by := range signers {
			if !slices.ContainsFunc(by.certificates, hasSigned) {
				continue
			}
			isSigned = true
			key := seriesKey{by, l.scope.id}
			if lists[key] == nil {
				keys = append(keys, key)
			}
			lists[key] = append(lists[key], l)
		}
		if !isSigned {
			return fmt.Errorf("block %d: a CRL is not signed by any of the CAs", i+1)
		}
		s.terms = append(s.terms, Term{l.ThisUpdate, l.NextUpdate})
	}
	for _, key := range keys {
		if err := s.addSeries(key.by, lists[key]); err != nil {
			return err
		}
	}
	return nil
}

// addSeries applies the lists of one series. A final revocation counts in whichever list it appears. A suspension
// counts only if the newest full list, with the deltas that follow it, still has it (RFC 5280, section 5.2.4).
func (s *Store) addSeries(by *signer, lists []list) error {
	slices.SortStableFunc(lists, func(a, b list) int { return a.mark().compare(b.mark()) })
	var full *list
	for i, l := range lists {
		if l.base == nil {
			full = &lists[i]
		}
	}
	issuer, last := by.certificates[0].RawSubject, lists[len(lists)-1]
	added := &series{scope: last.scope, newest: last.mark(), id: Series{
		Name: digestOf(string(issuer)), Signer: by.id, SignerSince: by.since.Unix(), Scope: digestOf(last.scope.id),
	}}
	held := map[string]time.Time{}
	for _, l := range lists {
		if l.base != nil && (full == nil || l.base.Cmp(full.Number) > 0) {
			return fmt.Errorf("a delta CRL of %s has only the changes since its full CRL number %d; add that to the file",
				l.Issuer, l.base)
		}
		// A list before the newest full one may have a suspension that has ended.
		isCurrent := l.mark().compare(full.mark()) >= 0
		if isCurrent && l.opaque {
			added.opaque = true
		}
		for _, entry := range l.RevokedCertificateEntries {
			name := entryName(issuer, entry.SerialNumber)
			switch {
			case entry.ReasonCode != reasonCertificateHold && entry.ReasonCode != reasonRemoveFromCRL:
				s.revoked[name] = earliest(s.revoked[name], invalidFrom(entry))
			case !isCurrent:
			case entry.ReasonCode == reasonCertificateHold:
				held[name] = earliest(held[name], invalidFrom(entry))
			default:
				delete(held, name)
			}
		}
	}
	for name, since := range held {
		listed := Suspension{Since: max(since.Unix(), 0), Series: added.id, Listed: added.newest.edition()}
		s.suspended[name] = s.suspended[name].Merge(listed)
	}
	s.index(by, added)
	return nil
}

// index makes a series known to the look-ups.
func (s *Store) index(by *signer, added *series) {
	by.series[added.scope.id] = added
	if added.opaque {
		return
	}
	if len(added.scope.names) == 0 {
		by.atPoint[""] = append(by.atPoint[""], added)
	}
	for _, name := range added.scope.names {
		by.atPoint[name.key] = append(by.atPoint[name.key], added)
	}
	place := [2]Digest{added.id.Name, added.id.Scope}
	s.successors[place] = append(s.successors[place], added)
}

// CAs returns the certificates of the CAs, in the order of their file. The caller must not modify the result.
func (s *Store) CAs() []*x509.Certificate { return s.cas }

// HasCAs reports whether the store has a CA.
func (s *Store) HasCAs() bool { return len(s.cas) > 0 }

// Roots returns a pool of all the CAs, each of which is trusted on its own.
func (s *Store) Roots() *x509.CertPool { return s.roots }

// Terms returns the period of each CRL, in the order of their file. The caller must not modify the result.
func (s *Store) Terms() []Term { return s.terms }

// Entries returns the number of certificates that the CRLs revoke or suspend.
func (s *Store) Entries() int { return s.entries }

// Revocations returns the time of each final revocation, by a name that identifies the certificate and its issuer. The
// caller must not modify the result.
func (s *Store) Revocations() map[string]time.Time { return s.revoked }

// Suspensions is like Revocations, for the suspensions that the CRLs have now.
func (s *Store) Suspensions() map[string]Suspension { return s.suspended }

// WithoutRevocations returns the store without its final revocations, for a caller whose [Memory] has them in less
// space.
func (s *Store) WithoutRevocations() *Store {
	smaller := *s
	smaller.revoked = nil
	smaller.own = newRevocations(s.own.hierarchy, smaller.listedSince)
	return &smaller
}

// listedSince returns the time from which the lists revoke or suspend a certificate itself, or the zero time.
func (s *Store) listedSince(c *x509.Certificate) time.Time {
	name := nameOf(c)
	return earliest(s.revoked[name], s.suspended[name].invalidFrom(c, time.Time{}))
}

// Revokes reports whether a member of a connection's verified chain is in a CRL, whatever the entry's date, or is a CA
// below a revoked one.
func (s *Store) Revokes(c *x509.Certificate, now time.Time) bool {
	return !earliest(s.listedSince(c), s.own.pathsRevokedSince(s.own.paths[string(c.Raw)], now)).IsZero()
}

// TrustsChain reports whether a connection's verified chain ends at one of the CAs, and has no revoked member.
func (s *Store) TrustsChain(chain []*x509.Certificate, now time.Time) bool {
	if len(chain) == 0 || s.own.paths[string(chain[len(chain)-1].Raw)] == nil {
		return false
	}
	return !slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return s.Revokes(c, now) })
}
