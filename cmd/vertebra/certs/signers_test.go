package certs

import (
	"log/slog"
	"os"
	"testing"
	"time"

	"vertebra/api/framework/trust"
	"vertebra/api/framework/trust/trusttest"
)

// Each version of the files applies at once, and its revocations outlast it.
func TestSignersFollowTheirFiles(t *testing.T) {
	now, dir := time.Now(), t.TempDir()
	form := trusttest.Form{Name: "Cards", IsCA: true, From: now.Add(-time.Hour), To: now.Add(time.Hour)}
	ca := form.IssuedBy(nil)
	form.Name, form.IsCA = "card", false
	sound, stolen := form.IssuedBy(ca), form.IssuedBy(ca)
	signers, err := OpenSigners(dir+"/ca", dir+"/crl", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	expect := func(when string, ofSound, ofStolen trust.Reason, problems int) {
		t.Helper()
		for card, want := range map[*trusttest.Holder]trust.Reason{sound: ofSound, stolen: ofStolen} {
			if got := signers.Current().Judge(card.Certificate, now, now); got.Reason != want {
				t.Errorf("%s: got %+v, want %q", when, got, want)
			}
		}
		if _, got := signers.Validities(); len(got) != problems {
			t.Errorf("%s: the problems are %v", when, got)
		}
	}
	publish := func(number int64, entries ...trusttest.Entry) {
		list := trusttest.List{Number: number, Issued: now, Entries: entries}
		writeText(t, dir+"/crl", string(trusttest.ListFile(list.SignedBy(ca))))
	}
	expect("without files", trust.NoCA, trust.NoCA, 0)
	writeText(t, dir+"/ca", string(trusttest.CertificateFile(ca)))
	expect("without a list", trust.NoList, trust.NoList, 0)
	publish(1)
	expect("with a list", trust.Covered, trust.Covered, 0)
	publish(2, trusttest.Entry{Of: stolen, Reason: trusttest.KeyCompromise})
	expect("after the theft", trust.Covered, trust.Listed, 0)
	publish(3)
	expect("without the entry", trust.Covered, trust.Listed, 0)
	publish(1)
	expect("with an older list", trust.Covered, trust.Listed, 1)
	if err := os.Remove(dir + "/crl"); err != nil {
		t.Fatal(err)
	}
	expect("without the file", trust.Covered, trust.Listed, 1)
	if later := now.AddDate(0, 0, 2); signers.Overdue(now) != 0 || signers.Overdue(later) == 0 {
		t.Errorf("overdue by %s, and in two days by %s", signers.Overdue(now), signers.Overdue(later))
	}
}
