package trust

import (
	"bytes"
	"crypto/x509"
	"slices"
	"time"
)

// uncovered returns nil if the lists cover a card and the CAs on one of its paths. Otherwise it returns a certificate
// whose list is missing. issuers holds the certificates of the key that has signed the card.
func (s *State) uncovered(card *x509.Certificate, issuers []*x509.Certificate, at time.Time) *x509.Certificate {
	// A CA whose own status is not known might have been stolen, so its lists do not speak for another key.
	isSound := func(ca *x509.Certificate) bool { return s.uncoveredCA(ca, at) == nil }
	var missing *x509.Certificate
	for _, issuer := range issuers {
		gap := card
		if s.files.covers(card, issuer, isSound) {
			gap = s.uncoveredCA(issuer, at)
		}
		if gap == nil {
			return nil
		}
		if missing == nil || !s.isRevoked(gap, at) { // no list would help a revoked CA
			missing = gap
		}
	}
	return missing
}

// uncoveredCA returns nil if a CA has a path on which each certificate below the root is covered, and none is revoked.
// Otherwise it returns a certificate whose list is missing, or else the CA.
func (s *State) uncoveredCA(ca *x509.Certificate, at time.Time) *x509.Certificate {
	isNotRevoked := func(ca *x509.Certificate) bool { return !s.isRevoked(ca, at) }
	missing := ca
	for _, p := range s.inFile.paths[string(ca.Raw)] {
		if hasBegun(s.inFile.pathRevokedSince(p), at) {
			continue
		}
		i := 0
		for i < len(p)-1 && s.files.covers(p[i], p[i+1], isNotRevoked) {
			i++
		}
		if i == len(p)-1 {
			return nil
		}
		missing = p[i]
	}
	return missing
}

// covers reports whether the lists together would have a certificate's revocation for any reason (RFC 5280, section
// 6.3.3).
//
// The lists of the issuer's own key count. So do those of a later key of the same CA, if mayVouch accepts one of its
// certificates, because some CAs sign one list with their newest key. An earlier key knows nothing of later cards.
func (s *Store) covers(c, issuer *x509.Certificate, mayVouch func(*x509.Certificate) bool) bool {
	own, points := s.signerOf(issuer), pointsOf(c)
	covered := own.reasonsFor(c, points)
	succeedsIssuer := func(ca *x509.Certificate) bool {
		return bytes.Equal(ca.RawIssuer, issuer.RawIssuer) && mayVouch(ca)
	}
	for _, other := range s.signers[string(issuer.RawSubject)] {
		if covered != allReasons && other.since.After(own.since) && slices.ContainsFunc(other.certificates, succeedsIssuer) {
			covered |= other.reasonsFor(c, points)
		}
	}
	return covered == allReasons
}

// reasonsFor returns the reasons for which the signer's lists are complete about a certificate with these points.
func (by *signer) reasonsFor(c *x509.Certificate, points []point) (covered reasons) {
	add := func(key string, published reasons) {
		for _, lists := range by.atPoint[key] {
			if lists.scope.includesKindOf(c) {
				covered |= lists.scope.reasons & published
			}
		}
	}
	add("", allReasons) // a list that names no point covers a certificate wherever it says that its lists are
	for _, p := range points {
		for _, name := range p.names {
			add(name.key, p.reasons)
		}
	}
	return covered
}

// HasListForCards reports whether any CRL covers some certificates other than those of CAs.
func (s *Store) HasListForCards() bool {
	for _, all := range s.successors {
		if all[0].scope.cards { // they have the same scope
			return true
		}
	}
	return false
}
