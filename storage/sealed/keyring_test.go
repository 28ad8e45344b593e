package sealed_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/storage/sealed"
)

// Parse errors give the line number but not its contents.
func TestInvalidKeys(t *testing.T) {
	good := strings.Fields(key(1, "one"))[1]
	for _, lines := range []string{
		"", "# only a comment\n", "1\n", "0 " + good, "x " + good, "1 " + good + "x", "1 " + good[:20],
		"1 " + good + "\n1 " + good, good,
	} {
		_, err := sealed.OpenKeyring(t.Context(), &text{lines})
		if !errors.Is(err, sealed.ErrInvalidKeys) {
			t.Errorf("%q: %v", lines, err)
		}
		if err != nil && strings.Contains(err.Error(), good[:12]) {
			t.Errorf("the error shows the key: %v", err)
		}
	}
}

// Changing the key of an existing version is rejected: files written under one key would look corrupt under the other.
func TestReloadOfAnotherKeyUnderAnOldVersion(t *testing.T) {
	source := &text{key(1, "one")}
	keys, err := sealed.OpenKeyring(t.Context(), source)
	must(t, err)
	source.lines = key(1, "made anew by mistake")
	if err := keys.Reload(t.Context(), []sealed.Version{1}); !errors.Is(err, sealed.ErrWrongKey) {
		t.Errorf("reloaded with %v", err)
	}
	source.lines = key(1, "one") + key(2, "two")
	must(t, keys.Reload(t.Context(), []sealed.Version{1}))
}

func TestKeyringPrintsNoKeys(t *testing.T) {
	k := keyring(t, "# comment\n\n", key(3, "three"), key(1, "one"))
	for _, format := range []string{"%v", "%s", "%+v", "%#v"} {
		if got := fmt.Sprintf(format, k); got != "keys [1 3]" {
			t.Errorf("%s: %q", format, got)
		}
	}
	if k.Newest() != 3 {
		t.Errorf("newest is %d", k.Newest())
	}
}

// Truncating a long key file would silently drop the newest keys.
func TestOversizedKeyFileIsRejected(t *testing.T) {
	source := sealed.FileSource{Path: filepath.Join(t.TempDir(), "keys")}
	for size, want := range map[int]error{64 << 10: nil, 64<<10 + 1: sealed.ErrInvalidKeys} {
		must(t, os.WriteFile(source.Path, make([]byte, size), 0o600))
		if _, err := source.Read(t.Context()); !errors.Is(err, want) {
			t.Errorf("%d bytes: got %v, want %v", size, err, want)
		}
	}
}

// A world-readable key file is rejected. A command's output is used as keys, and is left out of errors.
func TestSources(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	must(t, os.WriteFile(path, []byte(key(1, "one")), 0o640))
	if _, err := sealed.OpenKeyring(t.Context(), sealed.FileSource{Path: path}); err != nil {
		t.Fatal(err)
	}
	must(t, os.Chmod(path, 0o644))
	if _, err := sealed.OpenKeyring(t.Context(), sealed.FileSource{Path: path}); !errors.Is(err, sealed.ErrInvalidKeys) {
		t.Fatalf("a file for everybody: %v", err)
	}
	k, err := sealed.OpenKeyring(t.Context(), sealed.CommandSource{Command: "cat " + path})
	if err != nil || k.Newest() != 1 {
		t.Fatal(k, err)
	}
	_, err = sealed.OpenKeyring(t.Context(), sealed.CommandSource{Command: "echo hunter2; echo hunter2 >&2; exit 3"})
	if !errors.Is(err, sealed.ErrInvalidKeys) || strings.Contains(err.Error(), "hunter2") {
		t.Fatal(err)
	}
	_, err = sealed.OpenKeyring(t.Context(), sealed.CommandSource{Command: "yes | head -c 1000000"})
	if err == nil {
		t.Fatal("a command may print without end")
	}
}

// Cancelling a key command also kills the shell's children.
func TestHungCommandIsKilledWithChildren(t *testing.T) {
	note := filepath.Join(t.TempDir(), "pid")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		_, err := sealed.CommandSource{Command: "sleep 600 & echo $! > " + note + ".part; mv " + note + ".part " + note + "; wait"}.Read(ctx)
		done <- err
	}()
	var pid int
	for pid == 0 {
		if text, err := os.ReadFile(note); err == nil {
			pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
			must(t, err)
		}
		runtime.Gosched()
	}
	cancel()
	if err := <-done; !errors.Is(err, sealed.ErrInvalidKeys) {
		t.Error(err)
	}
	for end := time.Now().Add(10 * time.Second); ; runtime.Gosched() { // it may remain a zombie until init reaps it
		state, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil || strings.Contains(string(state), ") Z ") {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("it goes on: %s", state)
		}
	}
}
