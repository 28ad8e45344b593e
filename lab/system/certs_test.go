package system

import (
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/certscmd"
	"vertebra/cmd/vertebra/node"
)

// A node picks up new gossip keys, even if they changed during startup or were world-readable at first.
func TestChangedGossipKeys(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	if err := certs.Make(dir, certs.Options{Nodes: []string{"n1"}, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}); err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	folder, err := certs.Open(dir, "n1", time.Now, log)
	if err != nil {
		t.Fatal(err)
	}
	seen := folder.GossipStamp()
	add := func() {
		t.Helper()
		key, err := certscmd.NewKey("")
		if err == nil {
			_, err = certs.AddKey(dir, key)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	add()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var taken atomic.Int32
		go node.WatchCerts(ctx, folder, seen, func() error { taken.Add(1); return nil }, log)
		expect := func(want int32, when string) {
			t.Helper()
			time.Sleep(5 * node.WatchEvery)
			synctest.Wait()
			if got := taken.Load(); got != want {
				t.Errorf("%s: taken %d times, want %d", when, got, want)
			}
		}
		expect(1, "changed while the node was starting")
		add()
		keys := filepath.Join(dir, "gossip.keys")
		if err := os.Chmod(keys, 0o644); err != nil {
			t.Fatal(err)
		}
		expect(1, "readable by others")
		if err := os.Chmod(keys, 0o600); err != nil {
			t.Fatal(err)
		}
		expect(2, "private again")
		cancel()
	})
}
