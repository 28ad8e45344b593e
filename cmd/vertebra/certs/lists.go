package certs

import (
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"os"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/pemfile"
)

// The last numbers of the identifiers of CRL extensions (RFC 5280, sections 5.2 and 5.3).
const (
	extensionInvalidityDate    = 24
	extensionDeltaIndicator    = 27
	extensionDistributionPoint = 28
	extensionCertificateIssuer = 29
)

// extensionValue returns the value of an extension, or nil.
func extensionValue(extensions []pkix.Extension, number int) []byte {
	for _, e := range extensions {
		if e.Id.Equal(asn1.ObjectIdentifier{2, 5, 29, number}) {
			return e.Value
		}
	}
	return nil
}

// list is a CRL whose signature has been verified.
type list struct {
	*x509.RevocationList
	// issuers holds the subjects of the CAs whose key signed it. The list's own name for them may have another encoding.
	issuers []string
	// series is the same for the lists that succeed each other: those with one key and one scope.
	series string
	// base is nil for a full list. A delta has only the changes since the full list with that number.
	base *big.Int
	// coversCards is false if the scope leaves out end certificates.
	coversCards bool
}

// readRevoked reads a file of CRLs, each of which must be signed by one of the CAs. The file may be missing.
func (t *trustStore) readRevoked(path string) error {
	t.revoked, t.suspended, t.covered = map[string]time.Time{}, map[string]time.Time{}, map[string]bool{}
	blocks, err := pemfile.Blocks(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return invalid(err)
	}
	if len(blocks) == 0 {
		return fmt.Errorf("%w: %s holds no CRL", ErrInvalid, path)
	}
	series := map[string][]list{}
	for i, block := range blocks {
		l, err := parseList(block.Bytes, t.authorities)
		if err != nil {
			return fmt.Errorf("%w: %s: block %d: %w", ErrInvalid, path, i+1, err)
		}
		series[l.series] = append(series[l.series], l)
		t.lists = append(t.lists, &x509.RevocationList{ThisUpdate: l.ThisUpdate, NextUpdate: l.NextUpdate})
	}
	for _, lists := range series {
		if err := t.addSeries(lists); err != nil {
			return fmt.Errorf("%w: %s: %w", ErrInvalid, path, err)
		}
	}
	return nil
}

// parseList parses a CRL, and rejects it unless all its entries can take effect.
func parseList(der []byte, authorities []*x509.Certificate) (l list, err error) {
	l.RevocationList, err = x509.ParseRevocationList(der)
	if err != nil && strings.Contains(err.Error(), "unsupported crl version") { // crypto/x509 has no value for it
		return l, fmt.Errorf("%w: the CA must issue version 2, for which OpenSSL needs the setting crlnumber", err)
	}
	if err != nil {
		return l, err
	}
	l.Number = cmp.Or(l.Number, new(big.Int))
	scope := extensionValue(l.Extensions, extensionDistributionPoint)
	for _, ca := range authorities {
		if l.CheckSignatureFrom(ca) == nil {
			l.issuers = append(l.issuers, string(ca.RawSubject))
			l.series = string(ca.RawSubjectPublicKeyInfo) + string(scope)
		}
	}
	if l.issuers == nil {
		return l, errors.New("a CRL is not signed by any of the CAs")
	}
	if delta := extensionValue(l.Extensions, extensionDeltaIndicator); delta != nil {
		if _, err := asn1.Unmarshal(delta, &l.base); err != nil {
			return l, fmt.Errorf("a delta CRL has an invalid base number: %w", err)
		}
	}
	var only struct {
		Point      asn1.RawValue  `asn1:"optional,tag:0"`
		Users      bool           `asn1:"optional,tag:1"`
		CAs        bool           `asn1:"optional,tag:2"`
		Reasons    asn1.BitString `asn1:"optional,tag:3"`
		Indirect   bool           `asn1:"optional,tag:4"`
		Attributes bool           `asn1:"optional,tag:5"`
	}
	if scope != nil {
		if _, err := asn1.Unmarshal(scope, &only); err != nil {
			return l, fmt.Errorf("a CRL has an invalid issuing distribution point: %w", err)
		}
	}
	l.coversCards = !only.CAs && !only.Attributes
	for _, entry := range l.RevokedCertificateEntries {
		if extensionValue(entry.Extensions, extensionCertificateIssuer) != nil {
			return l, errors.New("an indirect CRL lists the certificates of other CAs; use each CA's own CRL")
		}
	}
	return l, nil
}

// addSeries applies the lists of one series. A final revocation counts in whichever list it appears. A suspension counts
// only if the newest full list, with the deltas that follow it, still has it (RFC 5280, section 5.2.4).
func (t *trustStore) addSeries(lists []list) error {
	var newest *big.Int
	for _, l := range lists {
		if l.base == nil && (newest == nil || l.Number.Cmp(newest) > 0) {
			newest = l.Number
		}
	}
	slices.SortStableFunc(lists, func(a, b list) int { return a.Number.Cmp(b.Number) })
	suspended := map[string]time.Time{}
	for _, l := range lists {
		isDelta := l.base != nil
		if isDelta && (newest == nil || l.base.Cmp(newest) > 0) {
			return fmt.Errorf("a delta CRL of %s has only the changes since its full CRL number %d; add that to the file",
				l.Issuer, l.base)
		}
		isCurrent := l.Number.Cmp(newest) >= 0
		for _, issuer := range l.issuers {
			if l.coversCards {
				t.covered[issuer] = true
			}
			for _, entry := range l.RevokedCertificateEntries {
				name := revokedName([]byte(issuer), entry.SerialNumber.Bytes())
				switch {
				case entry.ReasonCode != reasonCertificateHold && entry.ReasonCode != reasonRemoveFromCRL:
					t.revoked[name] = earliest(t.revoked[name], invalidFrom(entry))
				case !isCurrent:
				case entry.ReasonCode == reasonCertificateHold:
					suspended[name] = earliest(suspended[name], invalidFrom(entry))
				default:
					delete(suspended, name)
				}
			}
		}
	}
	for name, since := range suspended {
		t.suspended[name] = earliest(t.suspended[name], since)
	}
	return nil
}
