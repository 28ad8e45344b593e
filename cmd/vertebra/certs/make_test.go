package certs

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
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
