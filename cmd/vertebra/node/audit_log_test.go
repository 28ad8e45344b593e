package node

import (
	"crypto/rand"
	"encoding/base64"
	"os"
	"path/filepath"
	"testing"
	"time"

	"vertebra/api/server/audit"
	"vertebra/cmd/vertebra/auditdir"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// A corrupt header makes an encrypted audit file unreadable. The node must still start and write audit entries;
// reporting the file is left to audit verify.
func TestNodeStartsWithCorruptAuditFile(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "keys")
	if err := os.WriteFile(file, []byte("1 "+base64.StdEncoding.EncodeToString(make([]byte, sealed.KeyBytes))), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := sealed.OpenKeyring(t.Context(), sealed.FileSource{Path: file})
	if err != nil {
		t.Fatal(err)
	}
	files, folder := auditdir.FS{FS: sealed.New(storage.OSFS(), keys, sealed.Options{})}, filepath.Join(dir, auditdir.Name)
	open := func() {
		t.Helper()
		log, err := audit.Open(audit.Options{
			FS: files, Dir: folder, Name: "n1", Secret: make([]byte, audit.SecretBytes), Random: rand.Reader, Now: time.Now,
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := log.Append(audit.Entry{Operation: "Read"}); err != nil {
			t.Error(err)
		}
		if err := log.Close(); err != nil {
			t.Error(err)
		}
	}
	open()
	segments, err := filepath.Glob(filepath.Join(folder, "*.audit"))
	if err != nil || len(segments) != 1 {
		t.Fatal(segments, err)
	}
	content, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	content[60] ^= 1
	if err := os.WriteFile(segments[0], content, 0o600); err != nil {
		t.Fatal(err)
	}
	open()
	report, err := audit.Verify(files, folder, nil, audit.Anchor{})
	if err != nil || len(report.Findings) == 0 || report.Findings[0].Segment != 1 {
		t.Errorf("the damage is not named: %v, %v", report.Findings, err)
	}
}
