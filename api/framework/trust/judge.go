package trust

import (
	"bytes"
	"crypto/x509"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Status is the outcome of a judgement.
type Status uint8

// The statuses.
const (
	// Unknown means that the files lack something, and that the certificate may be trusted once they have it.
	Unknown Status = iota
	// Trusted means that the certificate counts.
	Trusted
	// Revoked means that it does not count, whatever else the files might have.
	Revoked
)

// Reason says why a certificate has its status.
type Reason string

// The reasons.
const (
	// Covered is the reason of every trusted certificate.
	Covered Reason = "covered by its CRLs"
	// Listed means that a CRL revokes or suspends the certificate or its CAs.
	Listed Reason = "listed in a CRL"
	// Outdated means that the certificate itself was not valid at the time.
	Outdated Reason = "outside its validity"
	// Unacceptable means that it has a broken signature algorithm or an unknown critical extension.
	Unacceptable Reason = "not acceptable"
	// NoCA means that no CA in the file has signed it and was valid at the time.
	NoCA Reason = "its CA is missing"
	// NoList means that the CRLs in the file do not cover it, or one of its CAs.
	NoList Reason = "a CRL is missing"
)

// Verdict is the result of [State.Judge].
type Verdict struct {
	Status Status
	Reason Reason
	// Missing says what the files lack for an unknown certificate. It has a bounded length and no control character,
	// and never names the certificate's subject.
	Missing string
}

// ArrivalGrace is how far outside a certificate's validity its signature may arrive. It allows for a system that queues
// its orders during an outage.
const ArrivalGrace = 7 * 24 * time.Hour

// Judge returns the verdict on a certificate, by the rules in the package comment. signed is the time that its
// signature states. Revocations apply as of the time at which the signature arrived, because a thief can backdate it.
func (s *State) Judge(c *x509.Certificate, signed, arrived time.Time) Verdict {
	if s.isRevoked(c, arrived) {
		return Verdict{Status: Revoked, Reason: Listed}
	}
	if signed.Before(c.NotBefore) || signed.After(c.NotAfter) {
		return Verdict{Status: Revoked, Reason: Outdated}
	}
	issuers, acceptable := s.files.issuersOf(c, signed)
	if !acceptable {
		return Verdict{Status: Revoked, Reason: Unacceptable}
	}
	if len(issuers) > 0 && isOutdated(c, arrived) {
		return Verdict{Status: Revoked, Reason: Outdated}
	}
	issuers = slices.DeleteFunc(issuers, func(ca *x509.Certificate) bool { return isOutdated(ca, arrived) })
	if len(issuers) == 0 {
		return Verdict{Status: Unknown, Reason: NoCA, Missing: s.files.describeIssuer(c)}
	}
	if uncovered := s.uncovered(c, issuers, arrived); uncovered != nil {
		return Verdict{Status: Unknown, Reason: NoList, Missing: describeList(uncovered)}
	}
	return Verdict{Status: Trusted, Reason: Covered}
}

func isOutdated(c *x509.Certificate, arrived time.Time) bool {
	return arrived.After(c.NotAfter.Add(ArrivalGrace)) || arrived.Before(c.NotBefore.Add(-ArrivalGrace))
}

// issuersOf returns the CAs that have signed a certificate, and are valid at a time. It reports false if no CA could
// make the certificate acceptable.
func (s *Store) issuersOf(c *x509.Certificate, at time.Time) (issuers []*x509.Certificate, acceptable bool) {
	chains, err := c.Verify(x509.VerifyOptions{
		Roots: s.roots, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	if invalid, found := errors.AsType[x509.CertificateInvalidError](err); found && invalid.Cert != c {
		return nil, true // the fault is in the CA's certificate, which can be renewed
	}
	if _, noIssuer := errors.AsType[x509.UnknownAuthorityError](err); noIssuer {
		// crypto/x509 gives the same error if the CA is there, but has used a broken hash function.
		broken := []x509.SignatureAlgorithm{x509.MD5WithRSA, x509.SHA1WithRSA, x509.ECDSAWithSHA1}
		return nil, s.signers[string(c.RawIssuer)] == nil || !slices.Contains(broken, c.SignatureAlgorithm)
	}
	for _, chain := range chains {
		issuers = append(issuers, chain[len(chain)-1]) // every CA is a root
	}
	return issuers, err == nil
}

// describeIssuer names the CA that the store lacks for a certificate.
func (s *Store) describeIssuer(c *x509.Certificate) string {
	switch {
	case s.signers[string(c.RawIssuer)] != nil:
		return "a valid certificate for the card's key of the CA " + quote(c.Issuer.String())
	case bytes.Equal(c.RawIssuer, c.RawSubject): // the name would be a prescriber's
		return "the CA of a self-signed card"
	}
	return "the CA " + quote(c.Issuer.String())
}

// describeList names the list that would cover a certificate, with its first few addresses.
func describeList(c *x509.Certificate) string {
	const maxAddresses = 3
	var addresses []string
	for _, p := range pointsOf(c) {
		for _, name := range p.names {
			if name.text != "" && len(addresses) < maxAddresses {
				addresses = append(addresses, quote(name.text))
			}
		}
	}
	text := "a complete CRL of the CA " + quote(c.Issuer.String())
	if len(addresses) == 0 {
		return text
	}
	return text + ", from " + strings.Join(addresses, " or ")
}

// quote bounds and escapes a name, which the sender of a certificate can choose.
func quote(name string) string {
	const maxBytes = 200
	quoted := strconv.Quote(name[:min(len(name), maxBytes)])
	if len(name) > maxBytes {
		return quoted + "..."
	}
	return quoted
}
