package certs

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/pemfile"
	"vertebra/api/server/revoked"
)

// No signer is trusted without a CRL, a newer one applies immediately, and deleting it does not undo a revocation.
func TestRevokedSigner(t *testing.T) {
	dir := makeFolder(t, options("n1"))
	authority, list := filepath.Join(dir, "clients-ca.pem"), filepath.Join(dir, "clients-crl.pem")
	open := func() (*Signers, error) { return OpenSigners(authority, list, slog.New(slog.DiscardHandler)) }
	s, err := open()
	if err != nil || !strings.Contains(s.Lacks(), "--prescribers-crl") {
		t.Fatalf("without its list: %v", err)
	}
	revoke := func(names ...string) {
		if err := Revoke(dir, "clients", names, time.Now(), rand.Reader); err != nil {
			t.Fatal(err)
		}
	}
	revoke()
	if lacks := s.Lacks(); lacks != "" {
		t.Errorf("with its list, it lacks %s", lacks)
	}
	shown, err := tls.LoadX509KeyPair(filepath.Join(dir, "gateway.pem"), filepath.Join(dir, "gateway.key"))
	if err != nil || !s.Revoked(shown.Leaf).IsZero() {
		t.Fatal("revoked by nobody", err)
	}
	revoke("gateway")
	if s.Revoked(shown.Leaf).IsZero() {
		t.Error("a revoked certificate counts")
	}
	if err := os.Remove(list); err != nil || s.Revoked(shown.Leaf).IsZero() {
		t.Error("it counts again without the list", err)
	}
	if now := time.Now(); s.Overdue(now) != 0 || s.Overdue(now.AddDate(100, 0, 0)) == 0 {
		t.Errorf("overdue by %s, in a hundred years by %s", s.Overdue(now), s.Overdue(now.AddDate(100, 0, 0)))
	}
}

func openSigners(t *testing.T, cas, lists string) (*Signers, error) {
	t.Helper()
	dir := t.TempDir()
	writeText(t, dir+"/ca", cas)
	writeText(t, dir+"/crl", lists)
	return OpenSigners(dir+"/ca", dir+"/crl", slog.New(slog.DiscardHandler))
}

func TestReasonAndInvalidityDateOfRevocation(t *testing.T) {
	under := func(by *credential) *credential { return issueUnder(t, by, nil, time.Hour) }
	root, otherRoot := under(nil), under(nil)
	cards, sibling := under(root), under(root)
	card, crossed := under(cards), issueUnder(t, otherRoot, cards, time.Hour)
	now := time.Now().UTC().Truncate(time.Second)
	yesterday, always, never := now.AddDate(0, 0, -1), revoked.Always(), time.Time{}
	because := func(reason int) x509.RevocationListEntry {
		return x509.RevocationListEntry{RevocationTime: now, ReasonCode: reason}
	}
	invalidSince := func(text string) x509.RevocationListEntry {
		value := append([]byte{asn1.TagGeneralizedTime, byte(len(text))}, text...)
		extension := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 24}, Value: value}
		return x509.RevocationListEntry{RevocationTime: now, ExtraExtensions: []pkix.Extension{extension}}
	}
	const layout, affiliationChanged = "20060102150405Z", 3
	chain, cross := bundleOf(root, cards, sibling), bundleOf(otherRoot, crossed)
	for name, test := range map[string]struct {
		cas         string
		by, revoked *credential
		entry       x509.RevocationListEntry
		want        time.Time
	}{
		"no reason":                  {chain, cards, card, because(0), now},
		"the prescriber has left":    {chain, cards, card, because(affiliationChanged), now},
		"keyCompromise":              {chain, cards, card, because(1), always},
		"cACompromise":               {chain, cards, card, because(2), always},
		"aACompromise":               {chain, cards, card, because(10), always},
		"invalid since yesterday":    {chain, cards, card, invalidSince(yesterday.Format(layout)), yesterday},
		"invalid from next year":     {chain, cards, card, invalidSince(now.AddDate(1, 0, 0).Format(layout)), now},
		"an unreadable date":         {chain, cards, card, invalidSince("last week"), always},
		"a compromised CA":           {chain, root, cards, because(2), always},
		"a CA invalid earlier":       {chain, root, cards, invalidSince(yesterday.Format(layout)), yesterday},
		"another compromised CA":     {chain, root, sibling, because(2), never},
		"a cross-certified bad key":  {chain + cross, root, cards, because(1), always},
		"a cross-certified good key": {chain + cross, root, cards, because(affiliationChanged), never},
	} {
		signers, err := openSigners(t, test.cas, listWith(t, test.by, test.revoked, test.entry))
		if err != nil {
			t.Fatal(name, err)
		}
		if got := signers.Revoked(card.certificate); !got.Equal(test.want) {
			t.Errorf("%s: invalid from %v, want %v", name, got, test.want)
		}
		mayBe := signers.MayBeRevoked(card.certificate.Raw)
		if !mayBe && !test.want.IsZero() || mayBe && test.revoked == sibling {
			t.Errorf("%s: the card may be revoked: %v", name, mayBe)
		}
	}
}

func TestVersion1CRLNamesItsRemedy(t *testing.T) {
	root := issueUnder(t, nil, nil, time.Hour)
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	// A version 1 list has no version field, and so starts with the algorithm.
	der, err := asn1.Marshal([]any{[]any{algorithm}, algorithm, asn1.BitString{}})
	if err != nil {
		t.Fatal(err)
	}
	_, err = openSigners(t, bundleOf(root), string(pemfile.Encode(&pem.Block{Type: "X509 CRL", Bytes: der})))
	if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "crlnumber") {
		t.Errorf("got %v", err)
	}
}

// The shortcut never misses a certificate that crypto/x509 can parse.
func FuzzMayBeRevoked(f *testing.F) {
	form := Options{Now: time.Now(), Validity: time.Hour}.template("card")
	for _, serial := range []int64{1, 0x80, 0xffff} {
		form.SerialNumber = big.NewInt(serial)
		card, err := sign(rand.Reader, "", form, nil)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(card.certificate.Raw)
	}
	f.Fuzz(func(t *testing.T, der []byte) {
		s, _ := OpenSigners("", "", slog.New(slog.DiscardHandler)) // there is no file to reject
		s.MayBeRevoked(der)
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return
		}
		s.register.Add(nil, map[string]time.Time{nameOf(c): revoked.Always()}, time.Now())
		if !s.MayBeRevoked(der) {
			t.Errorf("the serial number %v is missed", c.SerialNumber)
		}
	})
}
