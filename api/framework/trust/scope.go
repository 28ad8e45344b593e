package trust

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"slices"
	"strings"
)

// reasons is a set of reasons for revocation, with the numbers of ReasonFlags (RFC 5280, section 4.2.1.13).
type reasons uint16

// allReasons leaves out the flag 0, which is unused.
const allReasons reasons = 0b1_1111_1110

// reasonsOf returns the set in an optional field, whose absence means every reason.
func reasonsOf(flags asn1.BitString) (set reasons) {
	if flags.Bytes == nil {
		return allReasons
	}
	for flag := range 9 {
		set |= reasons(flags.At(flag)) << flag
	}
	return set & allReasons
}

// pointName is one name of a distribution point.
type pointName struct {
	// key is the same for names that are equal, and is never empty. text is for messages, and may be empty.
	key, text string
}

// scope is the set of certificates and reasons for which a list is complete (RFC 5280, section 5.2.5).
type scope struct {
	// id is the encoded issuing distribution point, or "" if the list has none.
	id string
	// names is empty if the list is not limited to a distribution point.
	names      []pointName
	reasons    reasons
	cards, cas bool
}

// parseScope parses a list's issuing distribution point, which may be nil.
func parseScope(der, issuer []byte) (scope, error) {
	if der == nil {
		return scope{reasons: allReasons, cards: true, cas: true}, nil
	}
	var only struct {
		Point      asn1.RawValue  `asn1:"optional,tag:0"`
		Users      bool           `asn1:"optional,tag:1"`
		CAs        bool           `asn1:"optional,tag:2"`
		Reasons    asn1.BitString `asn1:"optional,tag:3"`
		Indirect   bool           `asn1:"optional,tag:4"`
		Attributes bool           `asn1:"optional,tag:5"`
	}
	if _, err := asn1.Unmarshal(der, &only); err != nil {
		return scope{}, err
	}
	names, err := parsePointNames(only.Point, issuer)
	if err != nil {
		return scope{}, err
	}
	return scope{
		id: string(der), names: names, reasons: reasonsOf(only.Reasons),
		cards: !only.CAs && !only.Attributes, cas: !only.Users && !only.Attributes,
	}, nil
}

// includesKindOf reports whether the scope has certificates of the same kind as c: those of CAs, or the others.
func (s scope) includesKindOf(c *x509.Certificate) bool {
	if c.IsCA {
		return s.cas
	}
	return s.cards
}

// point is a place at which a certificate's issuer publishes its revocation for some reasons.
type point struct {
	names   []pointName
	reasons reasons
}

// pointsOf returns a certificate's distribution points. It leaves out the malformed ones, and those whose lists another
// CA issues. The field CRLDistributionPoints would not do, because it lacks directory names and reasons.
func pointsOf(c *x509.Certificate) (points []point) {
	var encoded []struct {
		Point   asn1.RawValue  `asn1:"optional,tag:0"`
		Reasons asn1.BitString `asn1:"optional,tag:1"`
		Issuer  asn1.RawValue  `asn1:"optional,tag:2"`
	}
	if _, err := asn1.Unmarshal(extensionValue(c.Extensions, extensionCardPoints), &encoded); err != nil {
		return nil
	}
	isOwnIssuer := func(name pointName) bool { return name.key == directoryName(c.RawIssuer, nil).key }
	for _, one := range encoded {
		if one.Issuer.FullBytes != nil {
			listIssuers, _ := parseGeneralNames(one.Issuer.Bytes) // an error leaves none
			if !slices.ContainsFunc(listIssuers, isOwnIssuer) {
				continue
			}
		}
		if names, err := parsePointNames(one.Point, c.RawIssuer); err == nil {
			points = append(points, point{names, reasonsOf(one.Reasons)})
		}
	}
	return points
}

// parsePointNames parses an optional field that holds a DistributionPointName.
func parsePointNames(field asn1.RawValue, issuer []byte) ([]pointName, error) {
	const fullName, relativeToIssuer = 0, 1
	if field.FullBytes == nil {
		return nil, nil
	}
	var choice asn1.RawValue
	if _, err := asn1.Unmarshal(field.Bytes, &choice); err != nil {
		return nil, err
	}
	switch {
	case choice.Tag == fullName && len(choice.Bytes) > 0:
		return parseGeneralNames(choice.Bytes)
	case choice.Tag == relativeToIssuer:
		var last pkix.RelativeDistinguishedNameSET
		if _, err := asn1.UnmarshalWithParams(choice.FullBytes, &last, "set,tag:1"); err != nil {
			return nil, err
		}
		return []pointName{directoryName(issuer, last)}, nil
	}
	return nil, errors.New("the distribution point has no name")
}

// parseGeneralNames parses the content of a GeneralNames.
func parseGeneralNames(der []byte) (names []pointName, err error) {
	const directory, uri = 4, 6
	for len(der) > 0 {
		var name asn1.RawValue
		if der, err = asn1.Unmarshal(der, &name); err != nil {
			return nil, err
		}
		switch name.Tag {
		case directory:
			names = append(names, directoryName(name.Bytes, nil))
		case uri:
			names = append(names, pointName{key: string(name.FullBytes), text: string(name.Bytes)})
		default:
			names = append(names, pointName{key: string(name.FullBytes)})
		}
	}
	return names, nil
}

// directoryName returns an encoded name, followed by last unless that is nil. Its key ignores the types of strings,
// case and repeated spaces (RFC 5280, section 7.1).
func directoryName(der []byte, last pkix.RelativeDistinguishedNameSET) pointName {
	var name pkix.RDNSequence
	if _, err := asn1.Unmarshal(der, &name); err != nil {
		return pointName{key: "encoded:" + string(der)}
	}
	if last != nil {
		name = append(name, last)
	}
	text := name.String()
	return pointName{key: "directory:" + strings.ToLower(strings.Join(strings.Fields(text), " ")), text: text}
}
