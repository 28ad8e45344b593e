package client

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
)

const testSignedInfo = `<SignedInfo xmlns="` + signatureNamespace + `"></SignedInfo>`

func preparedDigest(algorithm, text string, at time.Time) string {
	return fmt.Sprintf(`{"resourceType": "Parameters", "parameter": [{"name": "digest", "valueString": %q},
		{"name": "timestamp", "valueString": %q}, {"name": "algorithm", "valueString": %q}]}`,
		base64.StdEncoding.EncodeToString([]byte(text)), at.Format(time.RFC3339), algorithm)
}

func testPrescriber(t *testing.T) Prescriber {
	t.Helper()
	key, err := testKey()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	certFile, keyFile := filepath.Join(dir, "prescriber.pem"), filepath.Join(dir, "prescriber.key")
	writeKeyPair(t, certFile, keyFile, "Dr Boin", key)
	p, err := LoadPrescriber(certFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestSigningAddsOneSignatureAndKeepsTheOrder(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.handle = func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, preparedDigest("RS256", testSignedInfo, time.Now()))
		}
		c, prescriber, order := f.connect(), testPrescriber(t), []byte(releasedOrder)
		for range 2 { // the second time, the order has a Provenance
			var err error
			if order, err = c.SignPrescription(t.Context(), order, prescriber); err != nil {
				t.Fatal(err)
			}
			if !bytes.HasPrefix(order, []byte(strings.TrimSuffix(releasedOrder, "]}"))) {
				t.Errorf("the order has changed: %s", order)
			}
			provenance := gjson.GetBytes(order, "entry.3.resource")
			got := fmt.Sprint(gjson.GetBytes(order, "entry.#"), provenance.Get("signature.#"),
				provenance.Get("target.0.reference"), provenance.Get("signature.0.who.identifier.value"))
			if got != "4 1 urn:a role" {
				t.Errorf("got %s in %s", got, provenance)
			}
			var signature struct{ SignatureValue string }
			text, textErr := base64.StdEncoding.DecodeString(provenance.Get("signature.0.data").Str)
			xmlErr := xml.Unmarshal(text, &signature)
			value, valueErr := base64.StdEncoding.DecodeString(signature.SignatureValue)
			err = prescriber.Certificate.CheckSignature(x509.SHA256WithRSA, []byte(testSignedInfo), value)
			if err := errors.Join(textErr, xmlErr, valueErr, err); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestUnusableSignaturesAreNotMade(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		c, good, now := f.connect(), testPrescriber(t), time.Now()
		_, otherKey, _ := ed25519.GenerateKey(nil) // never fails
		digest := preparedDigest("RS256", testSignedInfo, now)
		for _, tc := range []struct {
			by           Prescriber
			digest, want string
		}{
			{Prescriber{}, digest, "needs a key"},
			{Prescriber{otherKey, good.Certificate}, digest, "not the RSA key"},
			{good, preparedDigest("RS256", testSignedInfo, now.Add(2*time.Hour)), "has expired"},
			{good, preparedDigest("RS1", testSignedInfo, now), "no digest"},
			{good, preparedDigest("RS256", "other text", now), "no digest"},
		} {
			f.change(func() { f.handle = func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, tc.digest) } })
			_, err := c.SignPrescription(t.Context(), []byte(releasedOrder), tc.by)
			if !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		}
	})
}
