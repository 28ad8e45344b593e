package client

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/framework/pemfile"
)

const signatureNamespace = "http://www.w3.org/2000/09/xmldsig#"

// Prescriber holds what signs a prescriber's orders.
type Prescriber struct {
	// Key is the certificate's RSA key. It may be on a smartcard or in a key service.
	Key         crypto.Signer
	Certificate *x509.Certificate
}

// LoadPrescriber reads a certificate and its unencrypted RSA key from PEM files.
func LoadPrescriber(certFile, keyFile string) (Prescriber, error) {
	pair, err := pemfile.LoadKeyPair(certFile, keyFile)
	if err != nil {
		return Prescriber{}, fmt.Errorf("client: %w", err)
	}
	key, ok := pair.PrivateKey.(*rsa.PrivateKey)
	if !ok {
		return Prescriber{}, fmt.Errorf("client: %s is not an RSA key", keyFile)
	}
	certificate, err := x509.ParseCertificate(pair.Certificate[0])
	if err != nil {
		return Prescriber{}, fmt.Errorf("client: %w", err)
	}
	return Prescriber{key, certificate}, nil
}

// SignPrescription requests the digest of an order, signs it, and returns the order with the signature in its
// Provenance, which it adds if there is none. It stores nothing: pass the result unchanged to SendPrescriptionMessage.
//
// It returns ErrInvalid if the certificate is not valid now or does not belong to the key. Only a release shows whether
// the cluster trusts the certificate.
func (c *Client) SignPrescription(ctx context.Context, order []byte, by Prescriber, opts ...Option) ([]byte, error) {
	if err := by.checkKey(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	resp, err := c.PreparePrescription(ctx, order, opts...)
	if err != nil {
		return nil, err
	}
	signedInfo, when, err := parseDigest(resp.Body)
	if err != nil {
		return nil, err
	}
	if when.Before(by.Certificate.NotBefore) || when.After(by.Certificate.NotAfter) {
		return nil, fmt.Errorf("%w: the prescriber's certificate has expired or is not yet valid", ErrInvalid)
	}
	signature, err := by.sign(signedInfo)
	if err != nil {
		return nil, fmt.Errorf("client: cannot sign: %w", err)
	}
	return addSignature(order, signature, when)
}

func (p Prescriber) checkKey() error {
	if p.Key == nil || p.Certificate == nil {
		return errors.New("the prescriber needs a key and a certificate")
	}
	public, ok := p.Certificate.PublicKey.(*rsa.PublicKey)
	if !ok || !public.Equal(p.Key.Public()) {
		return errors.New("the prescriber's key is not the RSA key of the certificate")
	}
	return nil
}

// parseDigest returns the SignedInfo element and the server's time from the response to $prepare. It accepts nothing
// else as the text to sign, so that a server cannot have the key sign a certificate or a handshake.
func parseDigest(body []byte) (signedInfo []byte, when time.Time, _ error) {
	v, err := parseResource(body, "Parameters")
	if err != nil {
		return nil, when, err
	}
	parameter := func(name string) string { return findItem(v.Get("parameter"), "name", name).Get("valueString").Str }
	signedInfo, err = base64.StdEncoding.DecodeString(parameter("digest"))
	when = parseInstant(parameter("timestamp"))
	if err != nil || when.IsZero() || parameter("algorithm") != "RS256" ||
		!bytes.HasPrefix(signedInfo, []byte(`<SignedInfo xmlns="`+signatureNamespace+`">`)) {
		return nil, when, errors.New("client: the response to $prepare has no digest for RS256")
	}
	return signedInfo, when, nil
}

// sign returns an XML signature around a SignedInfo element, which is already in canonical form.
func (p Prescriber) sign(signedInfo []byte) ([]byte, error) {
	sum := sha256.Sum256(signedInfo)
	value, err := p.Key.Sign(rand.Reader, sum[:], crypto.SHA256)
	if err != nil {
		return nil, err
	}
	encode := base64.StdEncoding.EncodeToString
	return fmt.Appendf(nil, `<Signature xmlns="%s">%s<SignatureValue>%s</SignatureValue>`+
		`<KeyInfo><X509Data><X509Certificate>%s</X509Certificate></X509Data></KeyInfo></Signature>`,
		signatureNamespace, signedInfo, encode(value), encode(p.Certificate.Raw)), nil
}

// addSignature returns a copy of an order whose first Provenance has only the given signature. The rest of the order
// keeps its bytes, because the digest covers the spelling of its numbers.
func addSignature(order, xmlSignature []byte, when time.Time) ([]byte, error) {
	entries := gjson.GetBytes(order, "entry").Array()
	var targets []object
	var signer object
	for _, entry := range entries {
		if request := entry.Get("resource"); isResource(request, "MedicationRequest") {
			targets = append(targets, referenceTo(entry.Get("fullUrl").Str, request))
			requester := request.Get("requester")
			signer = referenceTo(requester.Get("reference").Str, resolve(requester, request, gjson.Result{}))
		}
	}
	signatures := []object{{
		"type": []Coding{{System: "urn:iso-astm:E1762-95:2013", Code: "1.2.840.10065.1.12.1.1"}}, // author's signature
		"when": when, "who": signer, "data": xmlSignature,
	}}
	isProvenance := func(entry gjson.Result) bool { return isResource(entry.Get("resource"), "Provenance") }
	if i := slices.IndexFunc(entries, isProvenance); i >= 0 {
		return sjson.SetBytes(order, fmt.Sprintf("entry.%d.resource.signature", i), signatures)
	}
	return sjson.SetBytes(order, "entry.-1", newEntry(object{
		"resourceType": "Provenance", "target": targets, "recorded": when, "agent": []object{{"who": signer}},
		"signature": signatures,
	}))
}

// referenceTo returns a Reference by URL, or by identifier if the resource is contained in another or has no URL.
func referenceTo(url string, resource gjson.Result) object {
	if url != "" && !strings.HasPrefix(url, "#") {
		return object{"reference": url}
	}
	if id := resource.Get("identifier.0"); id.Exists() {
		return object{"identifier": raw(id)}
	}
	return object{"type": resource.Get("resourceType").Str}
}
