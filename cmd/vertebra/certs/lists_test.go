package certs

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"log/slog"
	"math/big"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/pemfile"
	"vertebra/api/server/revoked"
)

// crlForm describes a CRL with at most one entry.
type crlForm struct {
	number, base int64
	card         *credential
	reason       int
	// issuerName replaces the CA's encoding of its name, and scope is the issuing distribution point.
	issuerName, scope []byte
	indirect          bool
}

func (f crlForm) signedBy(t *testing.T, ca *credential) string {
	t.Helper()
	extension := func(number int, value []byte) pkix.Extension {
		return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, number}, Critical: true, Value: value}
	}
	now := time.Now()
	form := &x509.RevocationList{Number: big.NewInt(f.number), ThisUpdate: now, NextUpdate: now}
	if f.card != nil {
		entry := x509.RevocationListEntry{SerialNumber: f.card.certificate.SerialNumber, RevocationTime: now, ReasonCode: f.reason}
		if f.indirect {
			entry.ExtraExtensions = []pkix.Extension{extension(extensionCertificateIssuer, []byte{0x30, 0})}
		}
		form.RevokedCertificateEntries = append(form.RevokedCertificateEntries, entry)
	}
	if f.base != 0 {
		form.ExtraExtensions = append(form.ExtraExtensions, extension(extensionDeltaIndicator, []byte{asn1.TagInteger, 1, byte(f.base)}))
	}
	if f.scope != nil {
		form.ExtraExtensions = append(form.ExtraExtensions, extension(extensionDistributionPoint, f.scope))
	}
	issuer := *ca.certificate
	if f.issuerName != nil {
		issuer.RawSubject = f.issuerName
	}
	der, err := x509.CreateRevocationList(rand.Reader, form, &issuer, ca.key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pemfile.Encode(&pem.Block{Type: "X509 CRL", Bytes: der}))
}

func TestAnAcceptedCRLTakesEffect(t *testing.T) {
	ca := issueUnder(t, nil, nil, time.Hour)
	card := issueUnder(t, ca, nil, time.Hour)
	asUTF8 := []byte(strings.Replace(string(ca.certificate.RawSubject), "\x55\x04\x03\x13", "\x55\x04\x03\x0c", 1))
	onlyCAs := []byte{0x30, 3, 0x82, 1, 0xff}
	partition := []byte{0x30, 9, 0xa0, 7, 0xa0, 5, 0x86, 3, 'u', ':', '1'}
	const hold, lifted, left = reasonCertificateHold, reasonRemoveFromCRL, 3
	entry := func(number, base int64, reason int) crlForm {
		return crlForm{number: number, base: base, card: card, reason: reason}
	}
	for name, test := range map[string]struct {
		lists []crlForm
		want  string
	}{
		"another string type":               {[]crlForm{{number: 1, card: card, issuerName: asUTF8}}, "revoked"},
		"a delta alone":                     {[]crlForm{{number: 11, base: 10}}, "add that to the file"},
		"a delta beside an older full list": {[]crlForm{{number: 9}, {number: 11, base: 10}}, "add that to the file"},
		"a delta that revokes":              {[]crlForm{{number: 10}, entry(11, 10, left)}, "revoked"},
		"a delta that suspends":             {[]crlForm{{number: 10}, entry(11, 10, hold)}, "revoked"},
		"a delta that lifts a hold":         {[]crlForm{entry(11, 10, lifted), entry(10, 0, hold)}, "trusted"},
		"a delta that drops a revocation":   {[]crlForm{entry(10, 0, left), entry(11, 10, lifted)}, "revoked"},
		"an outdated delta":                 {[]crlForm{entry(11, 10, lifted), entry(12, 0, hold)}, "revoked"},
		"a hold in an outdated list":        {[]crlForm{{number: 11}, entry(10, 0, hold)}, "trusted"},
		"a hold beside another partition":   {[]crlForm{entry(10, 0, hold), {number: 11, scope: partition}}, "revoked"},
		"a partition alone":                 {[]crlForm{{number: 1, scope: partition}}, "trusted"},
		"a list of CAs alone":               {[]crlForm{{number: 1, scope: onlyCAs}}, "unlisted"},
		"an entry of another CA":            {[]crlForm{{number: 1, card: card, indirect: true}}, "indirect"},
	} {
		text := ""
		for _, list := range test.lists {
			text += list.signedBy(t, ca)
		}
		signers, err := openSigners(t, bundleOf(ca), text)
		got := "trusted"
		switch {
		case err != nil:
			got = err.Error()
		case !signers.Revoked(card.certificate).IsZero():
			got = "revoked"
		case !signers.Vouches(ca.certificate):
			got = "unlisted"
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestRevocationsOutlastTheirFiles(t *testing.T) {
	under := func(by *credential) *credential { return issueUnder(t, by, nil, time.Hour) }
	root := under(nil)
	stolenCA, retiredCA, cards := under(root), under(root), under(root)
	forged, repeat, stolen, suspended := under(stolenCA), under(retiredCA), under(cards), under(cards)
	dir := t.TempDir()
	signers, err := OpenSigners(dir+"/ca", dir+"/crl", slog.New(slog.DiscardHandler))
	if err != nil || !strings.Contains(signers.Lacks(), "--prescribers-ca") {
		t.Fatalf("without files: %v", err)
	}
	install := func(cas string, lists ...string) {
		writeText(t, dir+"/ca", cas)
		writeText(t, dir+"/crl", strings.Join(lists, ""))
		if _, problems := signers.Validities(); len(problems) > 0 {
			t.Fatal(problems)
		}
	}
	install(bundleOf(root, stolenCA, retiredCA, cards),
		crlForm{number: 1, card: stolen, reason: reasonKeyCompromise}.signedBy(t, cards),
		crlForm{number: 1, card: suspended, reason: reasonCertificateHold}.signedBy(t, cards))
	if signers.Revoked(suspended.certificate).IsZero() {
		t.Error("the suspension does not apply")
	}
	// The node never sees the compromised CA and its revocation in the same files.
	install(bundleOf(root, cards), crlForm{number: 2, card: stolenCA, reason: reasonCACompromise}.signedBy(t, root))
	install(bundleOf(cards), crlForm{number: 3}.signedBy(t, cards))
	if signers.Vouches(retiredCA.certificate) || !signers.Vouches(cards.certificate) {
		t.Error("the CAs that vouch are not those in the files")
	}
	for card, want := range map[*credential]time.Time{forged: revoked.Always(), stolen: revoked.Always(), repeat: {}, suspended: {}} {
		got, mayBe := signers.Revoked(card.certificate), signers.MayBeRevoked(card.certificate.Raw)
		if !got.Equal(want) || mayBe == want.IsZero() {
			t.Errorf("revoked from %v (may be: %v), want %v", got, mayBe, want)
		}
	}
}
