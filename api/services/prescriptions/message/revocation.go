package message

import (
	"bytes"
	"crypto/x509"
	"time"

	"vertebra/api/framework/trust"
)

// ChecksRevocation reports whether the policy has CAs, without which no order is ever revoked.
func (s Signatures) ChecksRevocation() bool { return s.Verified && s.Authorities != nil }

// IsRevoked reports whether a revocation invalidates the signature of a stored order that arrived at the given time.
// A CA publishes a revocation some time after the event, so the check on arrival is not enough.
func (s Signatures) IsRevoked(order []byte, arrived time.Time) bool {
	if !s.ChecksRevocation() {
		return false
	}
	signature, ok := decodeSignature(storedSignatureData(order))
	if !ok {
		return false // the order has failed on arrival, or needed no signature
	}
	der, err := decodeBase64(signature.Certificate)
	if err != nil {
		return false
	}
	state := s.Authorities.Current()
	if !state.MayBeListed(der) {
		return false
	}
	certificate, err := x509.ParseCertificate(der)
	// Every other reason was ruled out when the order arrived, and a repeat must outlive its card and its CA.
	return err == nil && state.Judge(certificate, arrived, arrived).Reason == trust.Listed
}

// storedSignatureData is like signatureData, for an order in its stored form, which has no white space or escaped
// names. Every release calls it, so it does not parse an order in which only one field can be the signature.
func storedSignatureData(order []byte) string {
	name := []byte(`data":`) // a search that starts with a quote would stop at every field
	_, rest, found := bytes.Cut(order, name)
	rest, isText := bytes.CutPrefix(rest, []byte(`"`))
	text, rest, _ := bytes.Cut(rest, []byte(`"`))
	if found && isText && !bytes.ContainsRune(text, '\\') && !bytes.Contains(rest, name) {
		return string(text)
	}
	return signatureData(&Bundle{root: parseStored(order)})
}
