package prescribing

import (
	"crypto/x509"
	"encoding/pem"
	"testing"
	"time"
)

func TestParseSigner(t *testing.T) {
	want, err := NewSigner(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key := string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(want.key)}))
	certificate := "-----BEGIN CERTIFICATE-----\r\n" + want.certificate + "\r\n-----END CERTIFICATE-----\r\n"
	for file, valid := range map[string]bool{key + certificate: true, certificate + key: true, key: false, certificate: false} {
		got, err := ParseSigner([]byte(file))
		if (err == nil) != valid || valid && (got.certificate != want.certificate || !got.key.Equal(want.key)) {
			t.Errorf("a file that starts with %.25q: error %v, want valid %t", file, err, valid)
		}
	}
}
