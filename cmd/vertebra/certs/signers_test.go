package certs

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A configured CRL must exist, a newer one applies immediately, and deleting it does not undo a revocation.
func TestRevokedSigner(t *testing.T) {
	dir := makeFolder(t, options("n1"))
	authority, list := filepath.Join(dir, "clients-ca.pem"), filepath.Join(dir, "clients-crl.pem")
	open := func() (*Signers, error) { return OpenSigners(authority, list, slog.New(slog.DiscardHandler)) }
	if _, err := open(); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without its list: %v", err)
	}
	revoke := func(names ...string) {
		if err := Revoke(dir, "clients", names, time.Now(), rand.Reader); err != nil {
			t.Fatal(err)
		}
	}
	revoke()
	s, err := open()
	if err != nil {
		t.Fatal(err)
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
