package certs

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// For every kind of CA, a running node and a restarted one both reject a CRL file that is missing or older.
func TestCRLsDoNotGoBack(t *testing.T) {
	holders := map[string]string{"nodes": "n2", "clients": Gateway, "operators": Operator, "prescribers": Prescriber}
	for ca, holder := range holders {
		t.Run(ca, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testCRLsDoNotGoBack(t, ca, holder) })
		})
	}
}

func testCRLsDoNotGoBack(t *testing.T, ca, holder string) {
	o := options("n1", "n2")
	o.Operators, o.Prescribers = true, ca == "prescribers"
	dir, data, log := makeFolder(t, o), t.TempDir(), slog.New(slog.DiscardHandler)
	file := filepath.Join(dir, ca+"-crl.pem")
	// start starts a node, and returns a function that reloads its files.
	start := func() (reload func() []error, err error) {
		folder, err := open(dir, "n1")
		if err != nil {
			return nil, err
		}
		signers, err := OpenSigners(filepath.Join(dir, PrescribersCA), filepath.Join(dir, PrescribersCRL), log)
		if err != nil {
			return nil, err
		}
		numbers, err := OpenCRLNumbers(data, folder, signers)
		if err != nil {
			return nil, err
		}
		numbers.Start(t.Context(), log)
		return func() []error {
			_, ofFolder := folder.Validities()
			_, ofSigners := signers.Validities()
			synctest.Wait()
			return append(ofFolder, ofSigners...)
		}, nil
	}
	revoke := func(at time.Time, names ...string) (list string) {
		if err := Revoke(dir, ca, names, at, rand.Reader); err != nil {
			t.Fatal(err)
		}
		return readText(t, file)
	}

	older := revoke(time.Now())
	reload, err := start()
	if err != nil {
		t.Fatal(err)
	}
	newer := revoke(time.Now().Add(-time.Minute), holder) // the clock has gone back
	if problems := reload(); problems != nil {
		t.Fatal(problems)
	}
	for want, spoil := range map[string]func(){
		"this node has had number": func() { writeText(t, file, older) },
		"the file is missing":      func() { _ = os.Remove(file) },
	} {
		spoil()
		if problems := fmt.Sprint(reload()); !strings.Contains(problems, want) || !strings.Contains(problems, file) {
			t.Errorf("a running node reports %s, want %q", problems, want)
		}
		if _, err := start(); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("a starting node got %v, want %q", err, want)
		}
		writeText(t, file, newer)
		if _, err := start(); err != nil || reload() != nil {
			t.Errorf("after the repair: %v, %v", err, reload())
		}
	}

	writeText(t, file, older)
	if err := os.Remove(filepath.Join(data, crlNumbersFile)); err != nil {
		t.Fatal(err)
	}
	if _, err := start(); err != nil {
		t.Errorf("without the numbers: %v", err)
	}
}
