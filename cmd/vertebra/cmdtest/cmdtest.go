package cmdtest

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// ServeArgs returns the required flags of serve, followed by more.
func ServeArgs(more ...string) []string {
	return append([]string{"--node-id", "n1", "--dc", "leeds", "--data", "data", "--access", "gateway"}, more...)
}

// WriteFile writes text to a temporary file and returns its path.
func WriteFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "vertebra.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// ReplaceFile replaces a file atomically.
func ReplaceFile(t *testing.T, path, text string) {
	t.Helper()
	draft := path + ".draft"
	if err := os.WriteFile(draft, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(draft, path); err != nil {
		t.Fatal(err)
	}
}

// LockedBuffer may be read while a command writes.
type LockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

// Write implements io.Writer.
func (l *LockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// String returns everything written so far.
func (l *LockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
