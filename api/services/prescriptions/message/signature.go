package message

import (
	"crypto"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/trust"
)

// Signatures is the policy for the signatures of orders. The zero value requires a signature but does not verify it.
type Signatures struct {
	// Unsigned accepts orders without a signature.
	Unsigned bool
	// Verified checks the signature against its embedded certificate. An order that fails is stored, and its release
	// fails.
	Verified bool
	// If set, the Authorities must trust the certificate of a new order. Every production node sets it.
	Authorities Authorities
	// If set, OnUnknown is called when a new order is rejected because the Authorities do not know its certificate.
	OnUnknown func(UnknownCard)
}

// Authorities provides what a node knows about the prescribers' certificates. It must be safe for concurrent use.
type Authorities interface {
	Current() *trust.State
}

// UnknownCard is a prescriber's certificate that a node cannot judge.
type UnknownCard struct {
	Certificate *x509.Certificate
	// Signed is the time that its signature states.
	Signed time.Time
	// Lacks says what an operator must install.
	Lacks string
}

// check reports whether the signature of a new order fails verification. It returns an error if there is no signature,
// or if the node cannot judge it.
func (s Signatures) check(b *Bundle, now time.Time) (fails bool, err error) {
	if s.Unsigned {
		return false, nil
	}
	data := text(b.resource("Provenance"), "signature", "data")
	if data == "" {
		return false, locate(coded("value", epsSystem, codeNoSignature, "The prescription must have a digital signature"), "Provenance.signature.data")
	}
	if !s.Verified {
		return false, nil
	}
	why, unknown := s.judge(b, data, now)
	if unknown == nil {
		return why != "", nil
	}
	// The node's files may be incomplete or out of date, and a sound order that was stored as invalid would be lost.
	if s.OnUnknown != nil {
		s.OnUnknown(*unknown)
	}
	return false, cannotJudge(unknown.Lacks)
}

// Lacks returns what an operator must install before any certificate can be trusted, or "".
func (s Signatures) Lacks() string {
	if !s.ChecksRevocation() {
		return ""
	}
	switch files := s.Authorities.Current().Files(); {
	case !files.HasCAs():
		return "the prescribers' CAs and their CRLs, in the files of --prescribers-ca and --prescribers-crl"
	case !files.HasListForCards():
		return "the CRLs of the prescribers' CAs, in the file of --prescribers-crl"
	}
	return ""
}

// CheckReady returns an error if the node could trust no signature at all. An order that was stored would then fail only
// when the patient reaches a pharmacy.
func (s Signatures) CheckReady() error {
	if lacks := s.Lacks(); lacks != "" {
		return cannotJudge(lacks)
	}
	return nil
}

// cannotJudge returns the error for an order that another node, or this one later, may accept.
func cannotJudge(lacks string) error {
	issue := coded("transient", spineSystem, "SERVICE_UNAVAILABLE", "The server cannot verify the prescriber's certificate")
	issue.Status = 503
	return issue.WithDetail("an operator must install " + lacks)
}

// IsVouchedFor reports whether a CA vouches for the signer of an order that arrives now.
func (s Signatures) IsVouchedFor(order []byte, now time.Time) bool {
	b, err := bundleOf(parseStored(order))
	return err == nil && s.verify(b, signatureData(b), now) == ""
}

// algorithm is a signature algorithm. SHA-1 is accepted from older systems, but $prepare never requests it.
type algorithm struct {
	name              string
	signature, digest string
	hash              crypto.Hash
}

var algorithms = [...]algorithm{
	{"RS256", "http://www.w3.org/2001/04/xmldsig-more#rsa-sha256", "http://www.w3.org/2001/04/xmlenc#sha256", crypto.SHA256},
	{"RS1", "http://www.w3.org/2000/09/xmldsig#rsa-sha1", "http://www.w3.org/2000/09/xmldsig#sha1", crypto.SHA1},
}

func (a algorithm) sum(data []byte) []byte {
	if a.hash == crypto.SHA1 {
		sum := sha1.Sum(data)
		return sum[:]
	}
	sum := sha256.Sum256(data)
	return sum[:]
}

const canonical = "http://www.w3.org/2001/10/xml-exc-c14n#"

// signedInfo returns the canonical SignedInfo element, which is the input to the signature.
func (a algorithm) signedInfo(digest string) string {
	return `<SignedInfo xmlns="http://www.w3.org/2000/09/xmldsig#">` +
		`<CanonicalizationMethod Algorithm="` + canonical + `"></CanonicalizationMethod>` +
		`<SignatureMethod Algorithm="` + a.signature + `"></SignatureMethod>` +
		`<Reference><Transforms><Transform Algorithm="` + canonical + `"></Transform></Transforms>` +
		`<DigestMethod Algorithm="` + a.digest + `"></DigestMethod>` +
		`<DigestValue>` + digest + `</DigestValue></Reference></SignedInfo>`
}

// Prepare returns the response to $prepare, which has the digest that the prescriber signs. It applies all checks of an
// order except that of the signature, so that a prescriber does not sign an order that will be rejected.
func Prepare(b *Bundle, now time.Time) ([]byte, error) {
	if b.Event != OrderEvent {
		return nil, checkContent(b, badValue("MessageHeader.eventCoding.code must be one of: prescription-order."), nil)
	}
	if _, err := ParseOrder(b, Signatures{Unsigned: true}, now); err != nil {
		return nil, err
	}
	a := algorithms[0]
	digest := base64.StdEncoding.EncodeToString(a.sum(fragments(b)))
	parameter := func(name, value string) *fhir.Value {
		return fhir.Object("name", nonEmpty(name), "valueString", nonEmpty(value))
	}
	return fhir.Object("resourceType", "Parameters", "parameter", list(
		parameter("digest", base64.StdEncoding.EncodeToString([]byte(a.signedInfo(digest)))),
		parameter("timestamp", string(fhir.AppendTimestamp(nil, now))),
		parameter("algorithm", a.name))).JSON(), nil
}

// fragments returns the signed content of an order in canonical form: its IDs, date, prescriber, patient and items,
// including the medicines and dispenser that they reference.
//
// The national service hashes an HL7 v3 translation instead, so its digests are not valid here.
func fragments(b *Bundle) []byte {
	requests := b.resources("MedicationRequest")
	r := requests[0]
	role := b.resolve(r.Get("requester"), r)
	out := append(make([]byte, 0, len(b.compact)+1024), `<FragmentsToBeHashed><Fragment>`...)
	out = leaf(out, "time", text(r, "authoredOn"))
	out = leaf(out, "id", strings.ToUpper(text(extension(r.Get("groupIdentifier"), extLongID), "valueIdentifier", "value")))
	out = leaf(out, "shortForm", strings.ToUpper(text(r, "groupIdentifier", "value")))
	out = append(out, `</Fragment>`...)
	for _, signed := range []*fhir.Value{role, b.resolve(role.Get("practitioner"), role), b.resolve(role.Get("organization"), role), b.resolve(r.Get("subject"), r)} {
		out = append(out, `<Fragment>`...)
		out = element(out, kind(signed), signed)
		out = append(out, `</Fragment>`...)
	}
	for _, item := range requests {
		out = append(out, `<Fragment>`...)
		out = element(out, kind(item), item)
		for _, named := range [...]*fhir.Value{item.Get("medicationReference"), at(item, "dispenseRequest", "performer")} {
			if named.Get("reference") != nil {
				resource := b.resolve(named, item)
				out = element(out, kind(resource), resource)
			}
		}
		out = append(out, `</Fragment>`...)
	}
	return append(out, `</FragmentsToBeHashed>`...)
}

// element appends a value as XML, with its fields sorted by name.
func element(out []byte, name string, v *fhir.Value) []byte {
	if v == nil {
		return out
	}
	switch v.Kind {
	case fhir.KindArray:
		for _, item := range v.Items {
			out = element(out, name, item)
		}
		return out
	case fhir.KindObject:
		out = append(append(append(out, '<'), name...), '>')
		var room [24]fhir.Property
		members := append(room[:0], v.Properties...)
		slices.SortFunc(members, func(a, b fhir.Property) int { return strings.Compare(a.Name, b.Name) })
		for _, p := range members {
			out = element(out, p.Name, p.Value)
		}
		return append(append(append(out, "</"...), name...), '>')
	}
	return leaf(out, name, v.Text)
}

func leaf(out []byte, name, value string) []byte {
	out = append(append(append(out, '<'), name...), '>')
	out = appendText(out, value)
	return append(append(append(out, "</"...), name...), '>')
}

// The reasons why a signature fails.
const (
	signatureUnreadable  = "Signature is invalid."
	signatureMismatch    = "Signature doesn't match prescription"
	certificateUnusable  = "Certificate is invalid"
	certificateExpired   = "Certificate expired when signed"
	certificateUntrusted = "Certificate is not of a known authority"
	certificateUnlisted  = "Certificate is of an authority that is not trusted now"
	certificateOutdated  = "Certificate was not valid when the order arrived"
	certificateRevoked   = "Certificate is revoked"
)

// maxSignerBits limits the size of a key. The client supplies it, and verification time is quadratic in its length, so
// a huge key could take minutes.
const maxSignerBits = 8192

// verify is like judge, for a caller that does not ask what is missing.
func (s Signatures) verify(b *Bundle, data string, came time.Time) string {
	why, _ := s.judge(b, data, came)
	return why
}

// judge returns why a signature is invalid, or "" if it is valid. It also returns the card if the signature is right,
// and the only fault is that the authorities do not know the card.
//
// The certificate is also checked at the order's arrival time, came, because a thief can backdate a signature. If that
// is unknown, came is zero, and the signing time is used.
func (s Signatures) judge(b *Bundle, data string, came time.Time) (why string, unknown *UnknownCard) {
	certificate, signed, why := signerOf(b, data)
	if why != "" || s.Authorities == nil {
		return why, nil
	}
	if came.IsZero() {
		came = signed
	}
	switch verdict := s.Authorities.Current().Judge(certificate, signed, came); verdict.Reason {
	case trust.Covered:
		return "", nil
	case trust.NoCA:
		return certificateUntrusted, &UnknownCard{certificate, signed, verdict.Missing + ", in the file of --prescribers-ca"}
	case trust.NoList:
		return certificateUnlisted, &UnknownCard{certificate, signed, verdict.Missing + ", in the file of --prescribers-crl"}
	case trust.Listed:
		return certificateRevoked, nil
	case trust.Outdated:
		return certificateOutdated, nil
	}
	return certificateUntrusted, nil
}

// signerOf returns the certificate that has signed an order and the time of its signature, or else why the signature is
// invalid.
//
// It rebuilds SignedInfo from the parsed fields, which defeats XML signature wrapping.
func signerOf(b *Bundle, data string) (certificate *x509.Certificate, signed time.Time, why string) {
	x, ok := decodeSignature(data)
	if !ok {
		return nil, signed, signatureUnreadable
	}
	for _, a := range algorithms {
		if a.signature == x.SignatureMethod.Algorithm && a.digest == x.DigestMethod.Algorithm {
			return x.verify(b, a)
		}
	}
	return nil, signed, signatureUnreadable
}

// decodeSignature parses the value of Provenance.signature.data.
func decodeSignature(data string) (xmlSignature, bool) {
	raw, err := decodeBase64(data)
	if err != nil {
		return xmlSignature{}, false
	}
	return readSignature(raw)
}

// decodeBase64 ignores white space, which it looks for only if the text does not decode as it is.
func decodeBase64(text string) ([]byte, error) {
	if decoded, err := base64.StdEncoding.DecodeString(text); err == nil {
		return decoded, nil
	}
	return base64.StdEncoding.DecodeString(stripped(text))
}

// verify is like signerOf, for a parsed signature and its algorithm.
func (s *xmlSignature) verify(b *Bundle, a algorithm) (certificate *x509.Certificate, signed time.Time, why string) {
	digest := base64.StdEncoding.EncodeToString(a.sum(fragments(b)))
	if stripped(s.DigestValue) != digest {
		return nil, signed, signatureMismatch
	}
	value, err := decodeBase64(s.Value)
	if err != nil {
		return nil, signed, signatureUnreadable
	}
	der, err := decodeBase64(s.Certificate)
	if err != nil {
		return nil, signed, certificateUnusable
	}
	certificate, err = x509.ParseCertificate(der)
	if err != nil {
		return nil, signed, certificateUnusable
	}
	key, ok := certificate.PublicKey.(*rsa.PublicKey)
	if !ok || key.N.BitLen() > maxSignerBits {
		return nil, signed, certificateUnusable
	}
	signed, dated := parseTime(at(b.resource("Provenance"), "signature").Get("when"))
	if !dated {
		signed = certificate.NotBefore
	}
	if signed.Before(certificate.NotBefore) || signed.After(certificate.NotAfter) {
		return nil, signed, certificateExpired
	}
	if rsa.VerifyPKCS1v15(key, a.hash, a.sum([]byte(a.signedInfo(digest))), value) != nil {
		return nil, signed, signatureUnreadable
	}
	return certificate, signed, ""
}

// IsValid reports whether a stored order matches its signature. It is always true if signatures are not verified.
//
// It does not consult the CAs. They were checked when the order arrived, and a repeat must outlive their replacement.
func (s Signatures) IsValid(order []byte) bool {
	if !s.Verified {
		return true
	}
	s.Authorities = nil
	b, err := bundleOf(parseStored(order))
	return err == nil && len(b.resources("MedicationRequest")) > 0 && s.verify(b, signatureData(b), time.Time{}) == ""
}

func signatureData(b *Bundle) string { return text(b.resource("Provenance"), "signature", "data") }
