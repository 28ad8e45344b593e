package system

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/node"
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
		args     []string
		status   int
		wantText string
	}{
		"the settings":                    {[]string{"--config", later}, cli.ExitFailed, "no such file"},
		"certificates":                    {[]string{"--certs", later}, cli.ExitFailed, "--certs: "},
		"a prescribers' CRL that is none": {[]string{"--prescribers-ca", filepath.Join(good, "clients-ca.pem"), "--prescribers-crl", filepath.Join(good, "n1.pem")}, cli.ExitFailed, "n1.pem: block 1"},
		"certificates that expired":       {[]string{"--certs", folder(func(o *certs.Options) { o.Now = o.Now.Add(-48 * time.Hour) })}, cli.ExitFailed, "valid from"},
		"the time":                        {[]string{"--certs", folder(func(o *certs.Options) { o.Now = o.Now.Add(48 * time.Hour) })}, cli.ExitFailed, "valid from"},
		"the operators' authority":        {[]string{"--certs", halfCopied, "--admin", "192.0.2.1:7070"}, cli.ExitFailed, "--admin: "},
		"the key file":                    {[]string{"--encryption-key-file", later}, cli.ExitFailed, "--encryption-key-file: "},
		"the key service":                 {[]string{"--encryption-key-command", "exit 1"}, cli.ExitFailed, "--encryption-key-command: "},
		"nothing, a setting is wrong":     {[]string{"--replicas", "0"}, cli.ExitUsage, "--replicas: "},
		"nothing, a setting lacks others": {[]string{"--prescribers-crl", later}, cli.ExitUsage, "--prescribers-crl: "},
	} {
		t.Run(name, func(t *testing.T) {
			p := newTestProgram()
			p.StartNode = node.Start
			args := []string{"serve", "--data", filepath.Join(t.TempDir(), "data"), "--node-id", "n1", "--dc", "leeds", "--access", "gateway",
				"--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--gossip", "127.0.0.1:0"}
			if status := p.Run(t.Context(), append(args, test.args...)); status != test.status || !strings.Contains(p.err.String(), test.wantText) {
				t.Errorf("status %d: %s", status, p.err.String())
			}
		})
	}
	if _, err := os.Stat(later); err == nil {
		t.Error("it was made")
	}
}
