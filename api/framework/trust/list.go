package trust

import (
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"
)

// The last numbers of the identifiers of extensions (RFC 5280, sections 4.2, 5.2 and 5.3).
const (
	extensionIssuerNames       = 18
	extensionNumber            = 20
	extensionReason            = 21
	extensionHoldInstruction   = 23
	extensionInvalidityDate    = 24
	extensionDeltaIndicator    = 27
	extensionScope             = 28
	extensionCertificateIssuer = 29
	extensionCardPoints        = 31
	extensionAuthorityKey      = 35
	extensionFreshest          = 46
)

// Some reasons for a revocation (RFC 5280, section 5.3.1). A compromise means that the private key is in other hands.
const (
	reasonKeyCompromise   = 1
	reasonCACompromise    = 2
	reasonCertificateHold = 6
	reasonRemoveFromCRL   = 8
	reasonAACompromise    = 10
)

func isExtension(e pkix.Extension, number int) bool {
	return e.Id.Equal(asn1.ObjectIdentifier{2, 5, 29, number})
}

// extensionValue returns the value of an extension, or nil.
func extensionValue(extensions []pkix.Extension, number int) []byte {
	for _, e := range extensions {
		if isExtension(e, number) {
			return e.Value
		}
	}
	return nil
}

// hasOtherCritical reports whether a critical extension has none of the known numbers.
func hasOtherCritical(extensions []pkix.Extension, known ...int) bool {
	return slices.ContainsFunc(extensions, func(e pkix.Extension) bool {
		return e.Critical && !slices.ContainsFunc(known, func(number int) bool { return isExtension(e, number) })
	})
}

// list is a parsed CRL.
type list struct {
	*x509.RevocationList
	scope scope
	// base is nil for a full list. A delta has only the changes since the full list with that number.
	base *big.Int
	// opaque is set if the list has an unknown critical extension, which could limit it in any way.
	opaque bool
}

// parseList parses a CRL, and rejects it unless all its entries can take effect. It does not verify the signature.
func parseList(der []byte) (l list, err error) {
	l.RevocationList, err = x509.ParseRevocationList(der)
	if err != nil && strings.Contains(err.Error(), "unsupported crl version") { // crypto/x509 has no value for it
		return l, fmt.Errorf("%w: the CA must issue version 2, for which OpenSSL needs the setting crlnumber", err)
	}
	if err != nil {
		return l, err
	}
	l.Number = cmp.Or(l.Number, new(big.Int))
	if delta := extensionValue(l.Extensions, extensionDeltaIndicator); delta != nil {
		if _, err := asn1.Unmarshal(delta, &l.base); err != nil {
			return l, fmt.Errorf("a delta CRL has an invalid base number: %w", err)
		}
	}
	l.scope, err = parseScope(extensionValue(l.Extensions, extensionScope), l.RawIssuer)
	if err != nil {
		return l, fmt.Errorf("a CRL has an invalid issuing distribution point: %w", err)
	}
	l.opaque = hasOtherCritical(l.Extensions, extensionIssuerNames, extensionNumber, extensionDeltaIndicator,
		extensionScope, extensionAuthorityKey, extensionFreshest)
	for _, entry := range l.RevokedCertificateEntries {
		if extensionValue(entry.Extensions, extensionCertificateIssuer) != nil {
			return l, errors.New("an indirect CRL lists the certificates of other CAs; use each CA's own CRL")
		}
		if hasOtherCritical(entry.Extensions, extensionReason, extensionHoldInstruction, extensionInvalidityDate) {
			l.opaque = true
		}
	}
	return l, nil
}

func (l list) mark() Mark { return Mark{Number: l.Number, Issued: l.ThisUpdate} }

// Always returns the time of a revocation that invalidates every signature. It is the first after the zero time, which
// means never.
func Always() time.Time { return time.Time{}.Add(time.Nanosecond) }

// invalidFrom returns the time from which the signatures of a revoked certificate are invalid. That is the earlier of
// the entry's revocation date and its invalidity date (RFC 5280, section 5.3.2). A compromise invalidates them all,
// because a theft is reported only after it has happened.
func invalidFrom(entry x509.RevocationListEntry) time.Time {
	switch entry.ReasonCode {
	case reasonKeyCompromise, reasonCACompromise, reasonAACompromise:
		return Always()
	}
	date := extensionValue(entry.Extensions, extensionInvalidityDate)
	if date == nil {
		return entry.RevocationTime
	}
	var invalid time.Time
	if _, err := asn1.Unmarshal(date, &invalid); err != nil {
		return Always() // the CA says that the key was unsafe earlier, and the date could be any
	}
	return earliest(entry.RevocationTime, invalid)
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

// entryName identifies a certificate. A serial number is unique only within its issuer.
func entryName(issuer []byte, serial *big.Int) string {
	return string(issuer) + "\x00" + string(serial.Bytes())
}

func nameOf(c *x509.Certificate) string { return entryName(c.RawIssuer, c.SerialNumber) }
