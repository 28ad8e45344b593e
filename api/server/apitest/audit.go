package apitest

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
	"time"

	"vertebra/api/server/audit"
	"vertebra/storage/record"
)

// Files is the machine's file system, for an audit log.
type Files struct{}

// MakeDir implements audit.FS.
func (Files) MakeDir(path string) error { return os.MkdirAll(path, 0o700) }

// List implements audit.FS.
func (Files) List(path string) (names []string, err error) {
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

// Create implements audit.FS.
func (Files) Create(path string) (audit.File, error) { return os.Create(path) }

// Open implements audit.FS.
func (Files) Open(path string) (audit.FileReader, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return sized{f}, nil
}

// Remove implements audit.FS.
func (Files) Remove(path string) error { return os.Remove(path) }

// SyncDir implements audit.FS.
func (Files) SyncDir(string) error { return nil }

// Join implements audit.FS.
func (Files) Join(elements ...string) string { return filepath.Join(elements...) }

// sized is a file that knows its size.
type sized struct{ *os.File }

func (s sized) Size() (int64, error) {
	info, err := s.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// OpenLog opens an audit log that is closed when the test ends.
func OpenLog(t testing.TB, fs audit.FS, dir string) *audit.Log {
	t.Helper()
	l, err := audit.Open(audit.Options{FS: fs, Dir: dir, Name: "n1@ab", Secret: bytes.Repeat([]byte{1}, audit.SecretBytes), Random: rand.Reader, Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// AccessAt returns an audit entry for a read of one patient.
func AccessAt(at time.Time) audit.Entry {
	return audit.Entry{Time: at.UnixMicro(), Mode: "user-restricted", User: "555254239107", Organisation: "RX1",
		Service: "demographics", Operation: "Read", Request: "60E0B220-8136-4CA5-AE46-1D97EF59D068", Status: 200, Subjects: []record.Subject{"9000000009"}}
}
