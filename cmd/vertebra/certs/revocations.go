package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"slices"
	"time"

	"vertebra/api/server/revoked"
)

// revocations knows which certificates are revoked, by name or through their issuers.
//
// Every CA in a file is trusted on its own, so a verified chain ends at the first of them. The paths here continue to
// the top of the file's hierarchy. They only ever take trust away, so they ignore the certificates' other limits.
type revocations struct {
	// revoked maps the revokedName of each certificate in a CRL to the result of invalidFrom. The revocations that can
	// end are in suspended instead.
	revoked, suspended map[string]time.Time
	// If set, remembered has final revocations that the files may lack.
	remembered *revoked.Register
	// These are keyed by a CA's DER encoding. They and issuers are nil unless a CA is revoked.
	paths   map[string][][]*x509.Certificate
	expiry  map[string]time.Time
	issuers *x509.CertPool
	// affected holds the subjects of the CAs that have a revoked CA on one of their paths.
	affected map[string]bool
	// compromisedKeys holds the public keys of the CAs that are revoked as compromised.
	compromisedKeys map[string]bool
}

// Some reasons for a revocation (RFC 5280, section 5.3.1). A compromise means that the private key is in other hands.
const (
	reasonKeyCompromise   = 1
	reasonCACompromise    = 2
	reasonCertificateHold = 6
	reasonRemoveFromCRL   = 8
	reasonAACompromise    = 10
)

// invalidFrom returns the time from which the signatures of a revoked certificate are invalid. That is the earlier of
// the entry's revocation date and its invalidity date (RFC 5280, section 5.3.2). A compromise invalidates them all,
// because a theft is reported only after it has happened.
func invalidFrom(entry x509.RevocationListEntry) time.Time {
	switch entry.ReasonCode {
	case reasonKeyCompromise, reasonCACompromise, reasonAACompromise:
		return revoked.Always()
	}
	date := extensionValue(entry.Extensions, extensionInvalidityDate)
	if date == nil {
		return entry.RevocationTime
	}
	var invalid time.Time
	if _, err := asn1.Unmarshal(date, &invalid); err != nil {
		return revoked.Always() // the CA says that the key was unsafe earlier, and the date could be any
	}
	return earliest(entry.RevocationTime, invalid)
}

func nameOf(c *x509.Certificate) string { return revokedName(c.RawIssuer, c.SerialNumber.Bytes()) }

// revokedName identifies a certificate. A serial number is unique only within its issuer.
func revokedName(issuer, serial []byte) string { return string(issuer) + "\x00" + string(serial) }

// listedSince returns the time from which the named certificate itself is revoked or suspended, or the zero time.
func (r revocations) listedSince(name string) time.Time {
	since := earliest(r.revoked[name], r.suspended[name])
	if r.remembered == nil {
		return since
	}
	return earliest(since, r.remembered.Since(name))
}

func (r revocations) isListed(c *x509.Certificate) bool { return !r.listedSince(nameOf(c)).IsZero() }

// isRevoked reports whether a member of a verified chain is in a CRL, or is a CA below a revoked one.
func (r revocations) isRevoked(c *x509.Certificate) bool {
	return r.isListed(c) || !r.allRevokedAt(r.paths[string(c.Raw)]).IsZero()
}

// revokedAt returns the time from which a certificate of one of the CAs counts as revoked, or the zero time.
func (r revocations) revokedAt(c *x509.Certificate) time.Time {
	own := r.listedSince(nameOf(c))
	if !r.isAffected(c.RawIssuer, c.RawSubject) {
		return own // finding the chains would cost the verification of a signature
	}
	var paths [][]*x509.Certificate
	for _, chain := range chainsOf(c, r.issuers, nil) {
		paths = append(paths, r.paths[string(chain[len(chain)-1].Raw)]...)
	}
	if len(paths) > 0 && !slices.ContainsFunc(paths, r.hasSafeKeys) {
		return revoked.Always()
	}
	return earliest(own, r.allRevokedAt(paths))
}

// isAffected reports whether the revocation of a CA may apply to a certificate with the given names.
func (r revocations) isAffected(issuer, subject []byte) bool {
	return r.affected[string(issuer)] || r.affected[string(subject)]
}

// hasSafeKeys reports whether no CA on a path has a compromised key. A second certificate for such a key, as after a
// renewal or a cross-certification, does not make it safe.
func (r revocations) hasSafeKeys(path []*x509.Certificate) bool {
	return !slices.ContainsFunc(path, func(ca *x509.Certificate) bool {
		return r.compromisedKeys[string(ca.RawSubjectPublicKeyInfo)]
	})
}

// allRevokedAt returns the time from which every path has a revoked CA, or the zero time. A path without one helps only
// until it expires, because no CA revokes the expired predecessor of a certificate.
func (r revocations) allRevokedAt(paths [][]*x509.Certificate) (last time.Time) {
	anyRevoked := false
	for _, path := range paths {
		var end, expiry time.Time
		for _, ca := range path {
			end = earliest(end, r.listedSince(nameOf(ca)))
			expiry = earliest(expiry, r.expiry[string(ca.Raw)])
		}
		switch {
		case !end.IsZero():
			anyRevoked = true
		case expiry.After(time.Now()):
			return time.Time{}
		default:
			end = expiry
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

// findPaths finds the paths from each CA to the roots: the CAs that are self-signed, or whose issuer is absent.
func (r *revocations) findPaths(authorities []*x509.Certificate) {
	if !slices.ContainsFunc(authorities, r.isListed) {
		return
	}
	r.paths, r.expiry, r.issuers = map[string][][]*x509.Certificate{}, map[string]time.Time{}, x509.NewCertPool()
	r.affected, r.compromisedKeys = map[string]bool{}, map[string]bool{}
	roots := x509.NewCertPool()
	for _, c := range authorities {
		if r.listedSince(nameOf(c)).Equal(revoked.Always()) {
			r.compromisedKeys[string(c.RawSubjectPublicKeyInfo)] = true
		}
		issuedBy := func(ca *x509.Certificate) bool {
			return bytes.Equal(c.RawIssuer, ca.RawSubject) && c.CheckSignatureFrom(ca) == nil
		}
		if issuedBy(c) || !slices.ContainsFunc(authorities, issuedBy) {
			roots.AddCert(withoutLimits(c))
		}
		r.issuers.AddCert(withoutLimits(c))
	}
	for _, c := range authorities {
		paths := chainsOf(c, roots, r.issuers)
		if len(paths) == 0 {
			paths = [][]*x509.Certificate{{c}}
		}
		r.paths[string(c.Raw)], r.expiry[string(c.Raw)] = paths, c.NotAfter
		for _, path := range paths {
			if slices.ContainsFunc(path, r.isListed) || !r.hasSafeKeys(path) {
				r.affected[string(c.RawSubject)] = true
			}
		}
	}
}

func chainsOf(c *x509.Certificate, roots, intermediates *x509.CertPool) [][]*x509.Certificate {
	chains, _ := withoutLimits(c).Verify(x509.VerifyOptions{ // an error means that there are none
		Roots: roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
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

// earliest returns the earlier of two times, where the zero time means never.
func earliest(a, b time.Time) time.Time {
	if b.IsZero() {
		return a
	}
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}
