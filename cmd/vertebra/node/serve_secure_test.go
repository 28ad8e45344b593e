package node_test

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/logs"
)

// A non-loopback port requires TLS and, in gateway mode, client certificates.
func TestClientPortsNeedCertificates(t *testing.T) {
	for name, test := range map[string]struct {
		remove      []string
		flag, value string
		says        string
	}{
		"all there":             {nil, "--http", "10.0.0.1:1", ""},
		"loopback":              {[]string{"operators-ca.pem", "n1-server.pem"}, "--http", "127.0.0.1:1", ""},
		"no certificate":        {[]string{"operators-ca.pem", "n1-server.pem"}, "--http", "10.0.0.1:1", "--http"},
		"nobody to ask from":    {[]string{"clients-ca.pem"}, "--http", "10.0.0.1:1", "--http"},
		"operators asked":       {nil, "--admin", "10.0.0.1:1", ""},
		"operators of nobody":   {[]string{"operators-ca.pem"}, "--admin", "10.0.0.1:1", "--admin"},
		"operators on loopback": {[]string{"operators-ca.pem"}, "--admin", "127.0.0.1:1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "certs")
			if err := certs.Make(dir, certs.Options{Nodes: []string{"n1"}, Operators: true, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}); err != nil {
				t.Fatal(err)
			}
			for _, name := range test.remove {
				if err := os.Remove(filepath.Join(dir, name)); err != nil {
					t.Fatal(err)
				}
			}
			p := newSettingsProgram()
			s, err := p.serveSettings(t, cmdtest.ServeArgs("--certs", dir, test.flag, test.value)...)
			if err != nil {
				t.Fatal(err)
			}
			log, _ := logs.New(&p.err, "text", "info")
			if s.CertDirectory, err = certs.Open(dir, "n1", time.Now, log); err != nil {
				t.Fatal(err)
			}
			if err := s.CheckClients(); (err == nil) != (test.says == "") || err != nil && !strings.Contains(err.Error(), test.says) {
				t.Errorf("got %v", err)
			}
		})
	}
}
