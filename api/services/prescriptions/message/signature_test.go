package message

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"math/big"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// signer signs orders.
type signer struct {
	key         *rsa.PrivateKey
	certificate *x509.Certificate
}

// newSigner returns a signer certified by another, or a self-signed one if by is nil.
func newSigner(t *testing.T, by *signer) *signer {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "prescriber"}, NotBefore: noon.AddDate(-1, 0, 0), NotAfter: noon.AddDate(1, 0, 0),
		BasicConstraintsValid: true, IsCA: by == nil,
	}
	if by == nil {
		template.Subject.CommonName = "authority"
		by = &signer{key, template}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by.certificate, &key.PublicKey, by.key)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &signer{key, certificate}
}

// sign returns the order with a signature.
func (s *signer) sign(t *testing.T, a algorithm, order []byte) []byte {
	t.Helper()
	root := tree(t, order)
	b, err := bundleOf(root)
	if err != nil {
		t.Fatal(err)
	}
	digest := base64.StdEncoding.EncodeToString(a.sum(fragments(b)))
	value, err := rsa.SignPKCS1v15(rand.Reader, s.key, a.hash, a.sum([]byte(a.signedInfo(digest))))
	if err != nil {
		t.Fatal(err)
	}
	xml := `<Signature xmlns="http://www.w3.org/2000/09/xmldsig#">` + strings.Replace(a.signedInfo(digest), ` xmlns="http://www.w3.org/2000/09/xmldsig#"`, "", 1) +
		`<SignatureValue>` + base64.StdEncoding.EncodeToString(value) + `</SignatureValue><KeyInfo><X509Data><X509Certificate>` +
		base64.StdEncoding.EncodeToString(s.certificate.Raw) + "</X509Certificate></X509Data></KeyInfo></Signature>"
	at(b.resource("Provenance"), "signature").Set("data", fhir.NewString(base64.StdEncoding.EncodeToString([]byte(xml))))
	return root.JSON()
}

// referringOrder returns an order whose medicine and pharmacy are separate entries.
func referringOrder(t *testing.T) *fhir.Value {
	t.Helper()
	const medicine, pharmacy = "33333333-3333-4333-8333-000000000001", "33333333-3333-4333-8333-000000000002"
	root := tree(t, fixture(t, "order.json"))
	for _, r := range (&Bundle{root: root}).resources("MedicationRequest") {
		r.Delete("medicationCodeableConcept")
		r.Set("medicationReference", reference(medicine))
		r.Get("dispenseRequest").Set("performer", reference(pharmacy))
	}
	entries := root.Get("entry")
	entries.Items = append(entries.Items,
		entry(medicine, fhir.Object("resourceType", "Medication", "code", concept("http://snomed.info/sct", "39732311000001104", "Amoxicillin 250mg capsules"))),
		entry(pharmacy, fhir.Object("resourceType", "Organization", "identifier", list(identified(organisationCode, "VNFKT")))))
	return root
}

func TestWhatItemsReferToIsSigned(t *testing.T) {
	body := string(newSigner(t, nil).sign(t, algorithms[0], referringOrder(t).JSON()))
	if orderOf(t, []byte(body), Signatures{Verified: true}).SignatureFails {
		t.Fatal("a right signature fails")
	}
	for _, change := range [][2]string{{"Amoxicillin 250mg", "Morphine 200mg"}, {"VNFKT", "VNE51"}} {
		if o := orderOf(t, []byte(strings.ReplaceAll(body, change[0], change[1])), Signatures{Verified: true}); !o.SignatureFails {
			t.Errorf("the signature holds for another order: %v", change)
		}
	}
}

// oneAuthority is a CA. If revoked is set, all its certificates were revoked at that time.
type oneAuthority struct {
	*signer
	revoked  time.Time
	unlisted bool
}

func (a *oneAuthority) Known() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.certificate)
	return pool
}

func (a *oneAuthority) Vouches(*x509.Certificate) bool { return !a.unlisted }

func (a *oneAuthority) Lacks() string { return "" }

func (a *oneAuthority) Revoked(*x509.Certificate) time.Time { return a.revoked }

func (a *oneAuthority) MayBeRevoked([]byte) bool { return !a.revoked.IsZero() }

// An order that arrives after the revocation fails, whatever its date. Earlier orders still verify.
func TestARevokedPrescriberSignsNoMore(t *testing.T) {
	authority := &oneAuthority{signer: newSigner(t, nil)}
	asked := Signatures{Verified: true, Authorities: authority}
	root := tree(t, fixture(t, "order.json"))
	at((&Bundle{root: root}).resource("Provenance"), "signature").Set("when", fhir.NewString(noon.Add(-time.Hour).Format(time.RFC3339)))
	body := newSigner(t, authority.signer).sign(t, algorithms[0], root.JSON())
	for _, c := range []struct {
		revoked         time.Time
		fails, verifies bool
	}{{time.Time{}, false, true}, {noon.Add(time.Minute), false, true}, {noon.Add(-time.Minute), true, true}, {noon.Add(-2 * time.Hour), true, false}} {
		authority.revoked = c.revoked
		if got := orderOf(t, body, asked).SignatureFails; got != c.fails {
			t.Errorf("revoked at %s: the signature fails: %v", c.revoked, got)
		}
		resp, err := asked.Verification(body, nil)
		if err != nil || strings.Contains(string(resp), certificateRevoked) == c.verifies {
			t.Errorf("revoked at %s: %s %v", c.revoked, resp, err)
		}
	}
}

// A huge key is rejected without verification, which could take minutes.
func TestAGiantKeySignsNothing(t *testing.T) {
	s := newSigner(t, nil)
	giant := new(big.Int).Lsh(big.NewInt(1), 200_000)
	template := *s.certificate
	der, err := x509.CreateCertificate(rand.Reader, &template, s.certificate, &rsa.PublicKey{N: giant.Add(giant, big.NewInt(1)), E: 1<<31 - 1}, s.key)
	if err != nil {
		t.Fatal(err)
	}
	if s.certificate, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	resp, err := Signatures{Verified: true}.Verification(s.sign(t, algorithms[0], fixture(t, "order.json")), nil)
	if err != nil || !strings.Contains(string(resp), certificateUnusable) {
		t.Errorf("%s %v", resp, err)
	}
}

func TestOnlyWhoIsCertifiedSigns(t *testing.T) {
	authority, order := newSigner(t, nil), fixture(t, "order.json")
	asked := Signatures{Verified: true, Authorities: &oneAuthority{signer: authority}}
	for _, c := range []struct {
		who   string
		by    *signer
		fails bool
	}{{"a prescriber", newSigner(t, authority), false}, {"anybody", newSigner(t, nil), true}, {"a prescriber of others", newSigner(t, newSigner(t, nil)), true}} {
		body := c.by.sign(t, algorithms[0], order)
		if got := orderOf(t, body, asked).SignatureFails; got != c.fails {
			t.Errorf("%s: the signature fails: %v", c.who, got)
		}
		resp, err := asked.Verification(body, nil)
		if err != nil || strings.Contains(string(resp), certificateUntrusted) != c.fails {
			t.Errorf("%s: %s %v", c.who, resp, err)
		}
	}
}

// No other field can pass for the signature, which would let a thief's order escape its revocation.
func TestRevocationFindsTheSignatureThatWasVerified(t *testing.T) {
	authority := &oneAuthority{signer: newSigner(t, nil), revoked: noon}
	signed := authority.sign(t, algorithms[0], fixture(t, "order.json"))
	for name, change := range map[string]func(root *fhir.Value){
		"no change":        func(*fhir.Value) {},
		"an earlier field": func(root *fhir.Value) { root.SetFirst("signature", fhir.Object("data", "c2ln")) },
		"a later field":    func(root *fhir.Value) { root.Set("signature", fhir.Object("data", "c2ln")) },
		"a text":           func(root *fhir.Value) { root.SetFirst("language", fhir.NewString(`"data":"c2ln"`)) },
		"line breaks": func(root *fhir.Value) {
			at((&Bundle{root: root}).resource("Provenance"), "signature").Get("data").Text += "\n"
		},
	} {
		root := tree(t, signed)
		change(root)
		policy := Signatures{Verified: true, Authorities: authority}
		if !policy.IsRevoked(root.JSON(), noon) || policy.IsRevoked(root.JSON(), noon.Add(-time.Second)) {
			t.Errorf("%s: the revocation does not apply from its time", name)
		}
	}
}

func TestCertificateMustBeValidWhenTheOrderArrives(t *testing.T) {
	authority := &oneAuthority{signer: newSigner(t, nil)}
	card, policy := newSigner(t, authority.signer), Signatures{Verified: true, Authorities: authority}
	body := card.sign(t, algorithms[0], fixture(t, "order.json"))
	b, err := ReadBundle(body)
	if err != nil {
		t.Fatal(err)
	}
	begins, ends := card.certificate.NotBefore, card.certificate.NotAfter
	for arrival, want := range map[time.Time]bool{
		ends: false, ends.Add(arrivalGrace): false, ends.Add(arrivalGrace + time.Second): true,
		begins.Add(-arrivalGrace - time.Second): true,
	} {
		if fails, err := policy.check(b, arrival); fails != want || err != nil {
			t.Errorf("arriving at %s, the signature fails: %v, %v", arrival, fails, err)
		}
	}

	// Without its CA's CRL, a new order is rejected rather than stored as invalid. One that was accepted still verifies.
	authority.unlisted = true
	_, err = policy.check(b, noon)
	if issue, ok := err.(*fhir.Issue); !ok || issue.Status != 503 || !strings.Contains(issue.Detail, "--prescribers-crl") {
		t.Errorf("without a CRL: %v", err)
	}
	authority.signer = newSigner(t, nil)
	for _, accepted := range []bool{true, false} {
		resp, err := policy.Verification(body, func(prescriptions.ID) (Original, error) {
			return Original{Signed: b.json(), Arrived: noon, Accepted: accepted}, nil
		})
		if err != nil || strings.Contains(string(resp), certificateUntrusted) == accepted {
			t.Errorf("after its CA was replaced, an order that was accepted (%v) gets %s, %v", accepted, resp, err)
		}
	}
}
