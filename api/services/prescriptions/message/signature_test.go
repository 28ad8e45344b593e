package message

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"math/big"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/trust"
	"vertebra/api/framework/trust/trusttest"
	"vertebra/api/services/prescriptions"
)

// signer signs orders.
type signer struct {
	key         *rsa.PrivateKey
	certificate *x509.Certificate
}

func yearAround(name string) trusttest.Form {
	return trusttest.Form{Name: name, From: noon.AddDate(-1, 0, 0), To: noon.AddDate(1, 0, 0)}
}

// newSigner returns a signer that a CA has certified, or a self-signed one if by is nil.
func newSigner(t *testing.T, by *trusttest.Holder) *signer {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	form := yearAround("prescriber")
	form.Key = key
	return &signer{key, form.IssuedBy(by).Certificate}
}

func newCA(name string) *trusttest.Holder {
	form := yearAround(name)
	form.IsCA, form.To = true, noon.AddDate(2, 0, 0)
	return form.IssuedBy(nil)
}

// trusting returns the policy of a node that has a CA and its CRL. If revoked is set, the card was revoked at that
// time.
func trusting(t *testing.T, ca *trusttest.Holder, card *signer, revoked time.Time) Signatures {
	t.Helper()
	node, list := &trusttest.Node{}, trusttest.List{Issued: noon}
	if !revoked.IsZero() {
		list.Entries = []trusttest.Entry{{Of: &trusttest.Holder{Certificate: card.certificate}, At: revoked}}
	}
	if err := node.Install([]*trusttest.Holder{ca}, list.SignedBy(ca)); err != nil {
		t.Fatal(err)
	}
	return Signatures{Verified: true, Authorities: node}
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

// An order that arrives after the revocation fails, whatever its date. Earlier orders still verify.
func TestARevokedPrescriberSignsNoMore(t *testing.T) {
	ca := newCA("authority")
	card := newSigner(t, ca)
	root := tree(t, fixture(t, "order.json"))
	at((&Bundle{root: root}).resource("Provenance"), "signature").Set("when", fhir.NewString(noon.Add(-time.Hour).Format(time.RFC3339)))
	body := card.sign(t, algorithms[0], root.JSON())
	for _, c := range []struct {
		revoked         time.Time
		fails, verifies bool
	}{{time.Time{}, false, true}, {noon.Add(time.Minute), false, true}, {noon.Add(-time.Minute), true, true}, {noon.Add(-2 * time.Hour), true, false}} {
		asked := trusting(t, ca, card, c.revoked)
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

// A right signature that the node cannot judge is rejected, because it would be stored as invalid for good.
func TestAnUnknownCardIsRejectedOnArrival(t *testing.T) {
	ca, unlisted := newCA("authority"), newCA("unlisted")
	node := &trusttest.Node{}
	if err := node.Install([]*trusttest.Holder{ca, unlisted}, trusttest.List{Issued: noon}.SignedBy(ca)); err != nil {
		t.Fatal(err)
	}
	policy := Signatures{Verified: true, Authorities: node}
	sound, stranger := newSigner(t, ca), newSigner(t, newCA("others"))
	for name, test := range map[string]struct {
		by         *signer
		lacks, why string
	}{
		"a prescriber":       {sound, "", ""},
		"a self-signed card": {newSigner(t, nil), "self-signed card, in the file of --prescribers-ca", certificateUntrusted},
		"an unknown CA":      {stranger, `"CN=others", in the file of --prescribers-ca`, certificateUntrusted},
		"a CA without a CRL": {newSigner(t, unlisted), `unlisted", in the file of --prescribers-crl`, certificateUnlisted},
		"a wrong signature":  {&signer{sound.key, stranger.certificate}, "", signatureUnreadable},
	} {
		body := test.by.sign(t, algorithms[0], fixture(t, "order.json"))
		b, err := ReadBundle(body)
		if err != nil {
			t.Fatal(err)
		}
		order, err := ParseOrder(b, policy, noon)
		issue, _ := err.(*fhir.Issue)
		switch {
		case test.lacks == "" && (err != nil || order.SignatureFails != (test.why != "")):
			t.Errorf("%s: the signature fails: %v, %v", name, order.SignatureFails, err)
		case test.lacks != "" && (issue == nil || issue.Status != 503 || !strings.Contains(issue.Detail, test.lacks)):
			t.Errorf("%s: got %#v", name, err)
		}
		resp, err := policy.Verification(body, nil)
		if err != nil || !strings.Contains(string(resp), cmp.Or(test.why, "informational")) {
			t.Errorf("%s: %s %v", name, resp, err)
		}
	}
}

// No other field can pass for the signature, which would let a thief's order escape its revocation.
func TestRevocationFindsTheSignatureThatWasVerified(t *testing.T) {
	ca := newCA("authority")
	card := newSigner(t, ca)
	policy := trusting(t, ca, card, noon)
	signed := card.sign(t, algorithms[0], fixture(t, "order.json"))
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
		if !policy.IsRevoked(root.JSON(), noon) || policy.IsRevoked(root.JSON(), noon.Add(-time.Second)) {
			t.Errorf("%s: the revocation does not apply from its time", name)
		}
	}
}

func TestCertificateMustBeValidWhenTheOrderArrives(t *testing.T) {
	ca := newCA("authority")
	card := newSigner(t, ca)
	policy := trusting(t, ca, card, time.Time{})
	body := card.sign(t, algorithms[0], fixture(t, "order.json"))
	b, err := ReadBundle(body)
	if err != nil {
		t.Fatal(err)
	}
	begins, ends := card.certificate.NotBefore, card.certificate.NotAfter
	for arrival, want := range map[time.Time]bool{
		ends: false, ends.Add(trust.ArrivalGrace): false, ends.Add(trust.ArrivalGrace + time.Second): true,
		begins.Add(-trust.ArrivalGrace - time.Second): true,
	} {
		if fails, err := policy.check(b, arrival); fails != want || err != nil {
			t.Errorf("arriving at %s, the signature fails: %v, %v", arrival, fails, err)
		}
	}

	// An order that was accepted still verifies without its CA.
	policy = trusting(t, newCA("successor"), nil, time.Time{})
	for _, accepted := range []bool{true, false} {
		resp, err := policy.Verification(body, func(prescriptions.ID) (Original, error) {
			return Original{Signed: b.json(), Arrived: noon, Accepted: accepted}, nil
		})
		if err != nil || strings.Contains(string(resp), certificateUntrusted) == accepted {
			t.Errorf("after its CA was replaced, an order that was accepted (%v) gets %s, %v", accepted, resp, err)
		}
	}
}
