package certs

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestExtendIssuesFromTheExistingCAs(t *testing.T) {
	dir := t.TempDir()
	o := Options{Nodes: []string{"n1"}, Hosts: []string{"db.example"}, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}
	if CanExtend(dir) {
		t.Error("an empty directory can be extended")
	}
	if err := Make(dir, o); err != nil || !CanExtend(dir) {
		t.Fatalf("the directory cannot be extended: %v", err)
	}
	roots := map[string]*x509.CertPool{}
	for name, ca := range map[string]string{"n1": "nodes", "n2": "nodes", "n2-server": "clients"} {
		text, err := os.ReadFile(filepath.Join(dir, ca+"-ca.pem"))
		if roots[name] = x509.NewCertPool(); !roots[name].AppendCertsFromPEM(text) {
			t.Fatal(err)
		}
	}
	o.Nodes = []string{"n1", "n2"}
	if added, err := Extend(dir, o); err != nil || !slices.Equal(added, []string{"n2"}) {
		t.Fatalf("added %v, %v", added, err)
	}
	for name, pool := range roots {
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key"))
		if err != nil {
			t.Fatal(err)
		}
		options := x509.VerifyOptions{Roots: pool, DNSName: map[string]string{"n2-server": "db.example"}[name]}
		if _, err := pair.Leaf.Verify(options); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := Extend(dir, o); !errors.Is(err, os.ErrExist) {
		t.Errorf("without a new node: %v", err)
	}
	o.Prescribers = true
	hadPrescribers := exists(filepath.Join(dir, PrescribersCA))
	if _, err := Extend(dir, o); err != nil || hadPrescribers {
		t.Fatalf("adding the prescribers' files: %v; they were there before: %v", err, hadPrescribers)
	}
	store, err := readStore(filepath.Join(dir, PrescribersCA), filepath.Join(dir, PrescribersCRL))
	if err != nil || !store.HasTrialCA() {
		t.Errorf("the prescribers' CA is not known as a trial's: %v", err)
	}
}

func TestExtendAddsAndReplacesOperatorsAndCards(t *testing.T) {
	for holder, authority := range map[string]string{Operator: "operators", Prescriber: "prescribers"} {
		dir := t.TempDir()
		o := Options{Nodes: []string{"n1"}, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}
		if err := Make(dir, o); err != nil {
			t.Fatal(err)
		}
		o.Operators, o.Prescribers = holder == Operator, holder == Prescriber
		// The second revocation succeeds only if the CA of the first CRL has issued the replacement.
		for range 2 {
			if added, err := Extend(dir, o); err != nil || !slices.Equal(added, []string{holder}) {
				t.Fatalf("%s: added %v, %v", holder, added, err)
			}
			if _, err := Extend(dir, o); !errors.Is(err, os.ErrExist) {
				t.Errorf("%s: with nothing to add: %v", holder, err)
			}
			err := Revoke(dir, "clients", []string{holder}, o.Now, rand.Reader)
			if err == nil || !strings.Contains(err.Error(), "issued by another CA") {
				t.Errorf("%s: revoked as a client: %v", holder, err)
			}
			if err := Revoke(dir, authority, []string{holder}, o.Now, rand.Reader); err != nil {
				t.Fatal(err)
			}
			for _, extension := range []string{".pem", ".key"} {
				if err := os.Remove(filepath.Join(dir, holder+extension)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}
