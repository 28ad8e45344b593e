package main

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/cmd/vertebra/certs"
)

// A missing file, failing command or unset clock exits with a status that makes the service manager retry. An invalid
// setting does not.
func TestTemporaryStartupErrorsAllowRestart(t *testing.T) {
	later := filepath.Join(t.TempDir(), "later")
	folder := func(change func(*certs.Options)) string {
		dir := filepath.Join(t.TempDir(), "certs")
		options := certs.Options{Nodes: []string{"n1"}, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}
		change(&options)
		if err := certs.Make(dir, options); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	good := folder(func(*certs.Options) {})
	halfCopied := folder(func(*certs.Options) {}) // the operator CA has not been copied yet
	for name, test := range map[string]struct {
		args   []string
		status int
		says   string
	}{
		"the settings":                    {[]string{"--config", later}, exitFailed, "no such file"},
		"certificates":                    {[]string{"--certs", later}, exitFailed, "--certs: "},
		"certificates that expired":       {[]string{"--certs", folder(func(o *certs.Options) { o.Now = o.Now.Add(-48 * time.Hour) })}, exitFailed, "valid from"},
		"the time":                        {[]string{"--certs", folder(func(o *certs.Options) { o.Now = o.Now.Add(48 * time.Hour) })}, exitFailed, "valid from"},
		"the operators' authority":        {[]string{"--certs", halfCopied, "--admin", "192.0.2.1:7070"}, exitFailed, "--admin: "},
		"who certifies prescribers":       {[]string{"--prescribers-ca", later}, exitFailed, "--prescribers-ca: "},
		"whom they revoked":               {[]string{"--prescribers-ca", filepath.Join(good, "clients-ca.pem"), "--prescribers-crl", later}, exitFailed, "--prescribers-ca: "},
		"the key file":                    {[]string{"--encryption-key-file", later}, exitFailed, "--encryption-key-file: "},
		"the key service":                 {[]string{"--encryption-key-command", "exit 1"}, exitFailed, "--encryption-key-command: "},
		"nothing, a setting is wrong":     {[]string{"--replicas", "0"}, exitUsage, "--replicas: "},
		"nothing, a setting lacks others": {[]string{"--prescribers-crl", later}, exitUsage, "--prescribers-crl: "},
	} {
		t.Run(name, func(t *testing.T) {
			p := newTestProgram()
			p.startNode = startNode
			args := []string{"serve", "--data", filepath.Join(t.TempDir(), "data"), "--node-id", "n1", "--dc", "leeds", "--access", "gateway",
				"--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--gossip", "127.0.0.1:0"}
			if status := p.run(t.Context(), append(args, test.args...)); status != test.status || !strings.Contains(p.err.String(), test.says) {
				t.Errorf("status %d: %s", status, p.err.String())
			}
		})
	}
	if _, err := os.Stat(later); err == nil {
		t.Error("it was made")
	}
}
