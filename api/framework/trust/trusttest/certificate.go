package trusttest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"time"
)

// Holder is a certificate with its key.
type Holder struct {
	*x509.Certificate
	Key crypto.Signer
}

// Form describes a certificate.
type Form struct {
	Name     string
	IsCA     bool
	From, To time.Time
	// If Key is nil, a new one is generated.
	Key crypto.Signer
	// Points holds the distribution points. Only their names and reasons count.
	Points []Scope
}

// IssuedBy returns the certificate, which is self-signed if ca is nil.
func (f Form) IssuedBy(ca *Holder) *Holder {
	if f.Key == nil {
		f.Key = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: f.Name}, NotBefore: f.From, NotAfter: f.To,
		BasicConstraintsValid: true, IsCA: f.IsCA, KeyUsage: x509.KeyUsageDigitalSignature,
	}
	if f.IsCA {
		template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	}
	var points [][]byte
	for _, p := range f.Points {
		points = append(points, sequence(p.name(), p.reasons(1)))
	}
	if points != nil {
		template.ExtraExtensions = []pkix.Extension{extension(31, false, sequence(points...))}
	}
	if ca == nil {
		ca = &Holder{template, f.Key}
	}
	der := must(x509.CreateCertificate(rand.Reader, template, ca.Certificate, f.Key.Public(), ca.Key))
	return &Holder{must(x509.ParseCertificate(der)), f.Key}
}

// Certificates returns the certificates of some holders.
func Certificates(holders ...*Holder) (certificates []*x509.Certificate) {
	for _, h := range holders {
		certificates = append(certificates, h.Certificate)
	}
	return certificates
}

// CertificateFile returns the certificates of some holders in PEM form.
func CertificateFile(holders ...*Holder) (text []byte) {
	for _, h := range holders {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: h.Raw})...)
	}
	return text
}

func extension(number int, critical bool, value []byte) pkix.Extension {
	return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, number}, Critical: critical, Value: value}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
