package system

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/api/server/audit"
	"vertebra/cmd/vertebra/auditdir"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// A log that is unreadable without the right key is not reported as altered.
func TestVerifyOfAnEncryptedNode(t *testing.T) {
	keyFile := func(name string) string {
		path := filepath.Join(t.TempDir(), name)
		key := make([]byte, 32)
		_, _ = rand.Read(key)
		if err := os.WriteFile(path, []byte("1 "+base64.StdEncoding.EncodeToString(key)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	right, wrong := keyFile("right"), keyFile("wrong")
	writeLog := func(fs storage.FS) string {
		data := t.TempDir()
		l, err := audit.Open(audit.Options{FS: auditdir.FS{FS: fs}, Dir: filepath.Join(data, auditdir.Name), Name: "n1@ab",
			Secret: bytes.Repeat([]byte{1}, audit.SecretBytes), Random: rand.Reader, Now: time.Now})
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Append(audit.Entry{Service: "demographics", Operation: "Read", Status: 200}); err != nil {
			t.Fatal(err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		return data
	}
	keys, err := sealed.OpenKeyring(t.Context(), sealed.FileSource{Path: right})
	if err != nil {
		t.Fatal(err)
	}
	encrypted, plain, emptied := writeLog(sealed.New(storage.OSFS(), keys, sealed.Options{})), writeLog(storage.OSFS()), writeLog(storage.OSFS())
	segments, _ := filepath.Glob(filepath.Join(emptied, auditdir.Name, "*.audit"))
	for _, name := range segments {
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		data, key string
		status    int
		wantText  string
	}{
		{encrypted, "", cli.ExitUsage, "the data directory is encrypted: give --encryption-key-file"},
		{encrypted, wrong, cli.ExitUsage, "wrong encryption key"},
		{encrypted, right, 0, "0 findings"},
		{plain, "", 0, "0 findings"},
		{plain, right, 0, "0 findings"},
		{emptied, "", cli.ExitFindings, "all of the log was removed"},
	} {
		p := newTestProgram()
		arguments := []string{"audit", "verify", "--data", c.data}
		if c.key != "" {
			arguments = append(arguments, "--encryption-key-file", c.key)
		}
		if status := p.Run(t.Context(), arguments); status != c.status || !strings.Contains(p.out.String()+p.err.String(), c.wantText) {
			t.Errorf("%q: status %d, want %d: %s%s", c.wantText, status, c.status, p.out.String(), p.err.String())
		}
	}
}

// A response that is not a list of audit entries is never printed as one.
func TestAuditRejectsUnexpectedResponse(t *testing.T) {
	for name, resp := range map[string]http.HandlerFunc{
		"too much": func(w http.ResponseWriter, _ *http.Request) { // as older releases respond
			w.Header().Set("Content-Type", "application/fhir+json")
			_, _ = io.WriteString(w, `{"resourceType":"OperationOutcome","issue":[{"severity":"information","diagnostics":"Too many"}]}`)
		},
		"cut off": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/fhir+ndjson")
			_, _ = io.WriteString(w, "{}\n")
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		},
	} {
		node := httptest.NewServer(resp)
		defer node.Close()
		p := newTestProgram()
		p.Stdin = strings.NewReader("9000000009\n")
		status := p.Run(t.Context(), []string{"audit", "person", "--application", "a", "--admin", node.Listener.Addr().String()})
		if status == 0 || strings.Contains(p.out.String(), "OperationOutcome") || p.err.String() == "" {
			t.Errorf("%s: status %d: %s%s", name, status, p.out.String(), p.err.String())
		}
	}
}
