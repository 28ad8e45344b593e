package prescribing

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"
	"path/filepath"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/pemfile"
	"vertebra/api/services/prescriptions/message"
)

// Signer signs orders as a prescriber's smartcard does. It is safe for concurrent use.
type Signer struct {
	key         *rsa.PrivateKey
	certificate string
}

// keyBits is small, because signing competes for CPU time with the server under test.
const keyBits = 1024

// NewSigner makes a key and a certificate that is good for a year. The CA of [WriteAuthority] issues it.
func NewSigner(now time.Time) (*Signer, error) {
	key, err := rsa.GenerateKey(rand.Reader, keyBits)
	if err != nil {
		return nil, fmt.Errorf("prescribing: %w", err)
	}
	form := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "made up"},
		NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(1, 0, 0),
	}
	ca, caKey, err := authority()
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, form, ca, &key.PublicKey, caKey)
	if err != nil {
		return nil, fmt.Errorf("prescribing: %w", err)
	}
	return &Signer{key, base64.StdEncoding.EncodeToString(der)}, nil
}

// ReadCard returns the prescriber's certificate and key from a directory that vertebra certs dev --prescribers has
// filled, in the form that [ParseSigner] takes.
func ReadCard(dir string) ([]byte, error) {
	var text []byte
	for _, name := range []string{"prescriber.pem", "prescriber.key"} {
		blocks, err := pemfile.Blocks(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		text = append(text, pemfile.Encode(blocks...)...)
	}
	return text, nil
}

// ParseSigner returns the signer for a certificate and its RSA key, which are together in PEM form.
func ParseSigner(text []byte) (*Signer, error) {
	blocks, err := pemfile.Decode(text)
	if err != nil {
		return nil, err
	}
	text = pemfile.Encode(blocks...)
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(*rsa.PrivateKey)
	if !ok {
		return nil, errors.New("the key is not an RSA key")
	}
	return &Signer{key, base64.StdEncoding.EncodeToString(pair.Certificate[0])}, nil
}

// ErrUnsigned means that an order is invalid and cannot be signed.
var ErrUnsigned = errors.New("prescribing: an order cannot be signed")

// SignaturePlaceholder is the text in an order that [Signer.Sign] replaces with the signature. It is base64, because
// $prepare validates the order.
const SignaturePlaceholder = "U0lHTkFUVVJF"

// Sign signs the digest that $prepare returns, and inserts the signature into the order.
func (s *Signer) Sign(order []byte, now time.Time) ([]byte, error) {
	bundle, err := message.ReadBundle(order)
	if err != nil {
		return nil, ErrUnsigned
	}
	prepared, err := message.Prepare(bundle, now)
	if err != nil {
		return nil, ErrUnsigned
	}
	info, err := base64.StdEncoding.DecodeString(gjson.GetBytes(prepared, `parameter.#(name=="digest").valueString`).Str)
	if err != nil {
		return nil, ErrUnsigned
	}
	sum := sha256.Sum256(info)
	value, err := rsa.SignPKCS1v15(nil, s.key, crypto.SHA256, sum[:])
	if err != nil {
		return nil, fmt.Errorf("prescribing: %w", err)
	}
	signature := `<Signature xmlns="http://www.w3.org/2000/09/xmldsig#">` + string(info) +
		`<SignatureValue>` + base64.StdEncoding.EncodeToString(value) + `</SignatureValue>` +
		`<KeyInfo><X509Data><X509Certificate>` + s.certificate + `</X509Certificate></X509Data></KeyInfo></Signature>`
	return bytes.Replace(order, []byte(SignaturePlaceholder), []byte(base64.StdEncoding.EncodeToString([]byte(signature))), 1), nil
}
