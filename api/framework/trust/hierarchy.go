package trust

import (
	"bytes"
	"crypto/x509"
	"slices"
	"time"
)

// path leads from a CA up to a root.
type path []*x509.Certificate

// hierarchy holds the paths from some CAs to their roots: the CAs that are self-signed, or whose issuer is absent.
//
// Every CA in a file is trusted on its own, so a verified chain ends at the first of them. The paths here continue to
// the top. They only ever take trust away, so they ignore the certificates' other limits.
type hierarchy struct {
	cas []*x509.Certificate
	// paths is keyed by a CA's DER encoding. Every CA has at least one.
	paths map[string][]path
	// issuers holds the CAs without their limits.
	issuers *x509.CertPool
}

func newHierarchy(cas []*x509.Certificate) hierarchy {
	h := hierarchy{cas: cas, paths: map[string][]path{}, issuers: x509.NewCertPool()}
	roots, originals := x509.NewCertPool(), map[string]*x509.Certificate{}
	for _, c := range cas {
		issuedBy := func(ca *x509.Certificate) bool {
			return bytes.Equal(c.RawIssuer, ca.RawSubject) && c.CheckSignatureFrom(ca) == nil
		}
		if issuedBy(c) || !slices.ContainsFunc(cas, issuedBy) {
			roots.AddCert(withoutLimits(c))
		}
		h.issuers.AddCert(withoutLimits(c))
		originals[string(c.Raw)] = c
	}
	for _, c := range cas {
		var paths []path
		for _, chain := range chainsOf(c, roots, h.issuers) {
			for i, member := range chain {
				chain[i] = originals[string(member.Raw)]
			}
			paths = append(paths, chain)
		}
		if paths == nil {
			paths = []path{{c}}
		}
		h.paths[string(c.Raw)] = paths
	}
	return h
}

func chainsOf(c *x509.Certificate, roots, intermediates *x509.CertPool) [][]*x509.Certificate {
	chains, _ := withoutLimits(c).Verify(x509.VerifyOptions{ // an error means that there are none
		Roots: roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		CurrentTime: time.Unix(0, 0), // any time but zero, which would read the clock
	})
	return chains
}

// withoutLimits returns a copy of c with only its identity and its signature. A revocation must still apply when a root
// has expired, or when a stolen CA has exceeded its constraints.
func withoutLimits(c *x509.Certificate) *x509.Certificate {
	return &x509.Certificate{
		Raw: c.Raw, RawTBSCertificate: c.RawTBSCertificate, Signature: c.Signature, SignatureAlgorithm: c.SignatureAlgorithm,
		RawSubject: c.RawSubject, RawIssuer: c.RawIssuer, SerialNumber: c.SerialNumber,
		RawSubjectPublicKeyInfo: c.RawSubjectPublicKeyInfo, PublicKey: c.PublicKey, PublicKeyAlgorithm: c.PublicKeyAlgorithm,
		BasicConstraintsValid: true, IsCA: true, MaxPathLen: -1, NotAfter: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC),
	}
}

// revocations knows which certificates are revoked through the CAs of a hierarchy.
type revocations struct {
	hierarchy
	// listedSince returns the time from which a certificate itself is revoked or suspended, or the zero time.
	listedSince func(*x509.Certificate) time.Time
	// affected holds the subjects of the CAs that have a revoked CA on one of their paths.
	affected map[string]bool
	// compromisedKeys holds the public keys of the CAs that are revoked as compromised.
	compromisedKeys map[string]bool
}

func newRevocations(h hierarchy, listedSince func(*x509.Certificate) time.Time) revocations {
	r := revocations{hierarchy: h, listedSince: listedSince}
	r.affected, r.compromisedKeys = map[string]bool{}, map[string]bool{}
	for _, ca := range h.cas {
		if listedSince(ca).Equal(Always()) {
			r.compromisedKeys[string(ca.RawSubjectPublicKeyInfo)] = true
		}
	}
	for _, ca := range h.cas {
		for _, p := range h.paths[string(ca.Raw)] {
			if !r.pathRevokedSince(p).IsZero() {
				r.affected[string(ca.RawSubject)] = true
			}
		}
	}
	return r
}

// isAffected reports whether the revocation of a CA may apply to a certificate with the given names.
func (r revocations) isAffected(issuer, subject []byte) bool {
	return r.affected[string(issuer)] || r.affected[string(subject)]
}

// issuersRevokedSince returns the time from which a certificate counts as revoked because its CAs are, or the zero
// time.
func (r revocations) issuersRevokedSince(c *x509.Certificate, at time.Time) time.Time {
	if !r.isAffected(c.RawIssuer, c.RawSubject) {
		return time.Time{} // finding the chains would cost the verification of a signature
	}
	var paths []path
	for _, chain := range chainsOf(c, r.issuers, nil) {
		paths = append(paths, r.paths[string(chain[len(chain)-1].Raw)]...)
	}
	return r.pathsRevokedSince(paths, at)
}

// pathsRevokedSince returns the time from which every path has a revoked CA, or the zero time. A path without one helps
// only if it has not expired at the given time, because no CA revokes the expired predecessor of a certificate.
func (r revocations) pathsRevokedSince(paths []path, at time.Time) (last time.Time) {
	if len(r.affected) == 0 {
		return time.Time{}
	}
	anyRevoked := false
	for _, p := range paths {
		end := r.pathRevokedSince(p)
		switch {
		case !end.IsZero():
			anyRevoked = true
		case p.expiry().After(at):
			return time.Time{}
		default:
			end = p.expiry()
		}
		if end.After(last) {
			last = end
		}
	}
	if !anyRevoked {
		return time.Time{}
	}
	return last
}

// pathRevokedSince returns the time from which a path has a revoked CA, or the zero time. A second certificate for a
// compromised key, as after a renewal or a cross-certification, does not make that key safe.
func (r revocations) pathRevokedSince(p path) (since time.Time) {
	for _, ca := range p {
		if r.compromisedKeys[string(ca.RawSubjectPublicKeyInfo)] {
			return Always()
		}
		since = earliest(since, r.listedSince(ca))
	}
	return since
}

// expiry returns the time at which the first of the path's CAs expires.
func (p path) expiry() (first time.Time) {
	for _, ca := range p {
		first = earliest(first, ca.NotAfter)
	}
	return first
}
