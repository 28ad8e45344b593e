package trusttest

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"slices"
	"time"
)

// Some reasons of an entry (RFC 5280, section 5.3.1).
const (
	KeyCompromise = 1
	CACompromise  = 2
	Left          = 3
	Hold          = 6
	Lifted        = 8
	AACompromise  = 10
)

// Scope describes a distribution point.
type Scope struct {
	// A point can have a URL and a directory name, or else a name that is relative to its CA's. The last two are common
	// names.
	URL, Directory, Relative string
	// If set, Reasons holds the numbers of the point's ReasonFlags, which are 1 to 8.
	Reasons            []int
	OnlyCards, OnlyCAs bool
}

// name returns the encoded field with the point's names, or nil.
func (s Scope) name() []byte {
	directory := func(name string) []byte { return must(asn1.Marshal(pkix.Name{CommonName: name}.ToRDNSequence())) }
	var names []byte
	if s.Directory != "" {
		names = append(names, tagged(4, true, directory(s.Directory))...)
	}
	if s.URL != "" {
		names = append(names, tagged(6, false, []byte(s.URL))...)
	}
	switch {
	case s.Relative != "":
		return tagged(0, true, tagged(1, true, directory(s.Relative)[4:])) // without the headers of the sequence and the set
	case names != nil:
		return tagged(0, true, tagged(0, true, names))
	}
	return nil
}

// reasons returns the encoded field with the point's reasons, or nil.
func (s Scope) reasons(tag int) []byte {
	if s.Reasons == nil {
		return nil
	}
	flags := []byte{7, 0, 0} // seven of the sixteen bits are unused
	for _, flag := range s.Reasons {
		flags[1+flag/8] |= 0x80 >> (flag % 8)
	}
	return tagged(tag, false, flags)
}

// issuingPoint returns the value of a list's extension.
func (s Scope) issuingPoint() []byte {
	flag := func(tag int, isSet bool) []byte {
		if !isSet {
			return nil
		}
		return tagged(tag, false, []byte{0xff})
	}
	return sequence(s.name(), flag(1, s.OnlyCards), flag(2, s.OnlyCAs), s.reasons(3))
}

func tagged(tag int, compound bool, content []byte) []byte {
	field := asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tag, IsCompound: compound, Bytes: content}
	return must(asn1.Marshal(field))
}

func sequence(fields ...[]byte) []byte {
	return must(asn1.Marshal(asn1.RawValue{Tag: asn1.TagSequence, IsCompound: true, Bytes: slices.Concat(fields...)}))
}

// Entry revokes or suspends a certificate.
type Entry struct {
	Of     *Holder
	Reason int
	// If At is zero, it is the time at which the list was issued.
	At         time.Time
	Extensions []pkix.Extension
}

// listLife is the time for which a list is current.
const listLife = 12 * time.Hour

// List describes a CRL.
type List struct {
	Number int64
	// If set, Base makes the list a delta.
	Base       int64
	Issued     time.Time
	Scope      *Scope
	Entries    []Entry
	Extensions []pkix.Extension
}

// SignedBy returns the encoded list.
func (l List) SignedBy(ca *Holder) []byte {
	template := &x509.RevocationList{
		Number: big.NewInt(l.Number), ThisUpdate: l.Issued, NextUpdate: l.Issued.Add(listLife),
		ExtraExtensions: slices.Clone(l.Extensions),
	}
	// OpenSSL looks for a delta only if the full list says where one is published.
	more := extension(46, false, sequence(sequence(Scope{URL: "http://crl.example/delta"}.name())))
	if l.Base != 0 {
		more = extension(27, true, must(asn1.Marshal(l.Base)))
	}
	template.ExtraExtensions = append(template.ExtraExtensions, more)
	if l.Scope != nil {
		template.ExtraExtensions = append(template.ExtraExtensions, extension(28, true, l.Scope.issuingPoint()))
	}
	for _, e := range l.Entries {
		if e.At.IsZero() {
			e.At = l.Issued
		}
		template.RevokedCertificateEntries = append(template.RevokedCertificateEntries, x509.RevocationListEntry{
			SerialNumber: e.Of.SerialNumber, RevocationTime: e.At, ReasonCode: e.Reason, ExtraExtensions: e.Extensions,
		})
	}
	return must(x509.CreateRevocationList(rand.Reader, template, ca.Certificate, ca.Key))
}

// ListFile returns encoded lists in PEM form.
func ListFile(lists ...[]byte) (text []byte) {
	for _, der := range lists {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})...)
	}
	return text
}
