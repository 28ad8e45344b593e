package certs

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/storage/sealed"
)

func options(nodes ...string) Options {
	return Options{Nodes: nodes, Hosts: []string{"vertebra.example", "192.0.2.7"}, Validity: 24 * time.Hour, Now: time.Now(), Random: rand.Reader}
}

func makeFolder(t *testing.T, o Options) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "certs")
	if err := Make(dir, o); err != nil {
		t.Fatal(err)
	}
	return dir
}

func open(dir, node string) (*Directory, error) {
	return Open(dir, node, time.Now, slog.New(slog.DiscardHandler))
}

func TestMakeIsPrivateAndOverwritesNothing(t *testing.T) {
	dir := makeFolder(t, options("n1", "n2"))
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 15 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	before := map[string][]byte{}
	for _, f := range files {
		info, err := f.Info()
		if err != nil || info.Mode() != 0o600 {
			t.Errorf("%s: %v, %v", f.Name(), info.Mode(), err)
		}
		if before[f.Name()], err = os.ReadFile(filepath.Join(dir, f.Name())); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Remove(filepath.Join(dir, "nodes-ca.pem")); err != nil {
		t.Fatal(err)
	}
	if err := Make(dir, options("n1", "n2")); !errors.Is(err, os.ErrExist) {
		t.Errorf("made over what is there: %v", err)
	}
	for name, data := range before {
		now, err := os.ReadFile(filepath.Join(dir, name))
		if name == "nodes-ca.pem" && errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil || !bytes.Equal(now, data) {
			t.Errorf("%s was changed, %v", name, err)
		}
	}
}

func TestOpenRefuses(t *testing.T) {
	copyFile := func(t *testing.T, from, to string) {
		t.Helper()
		data, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(to, data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, test := range map[string]struct {
		spoil func(t *testing.T, dir string)
		want  string
	}{
		"another node's": {func(t *testing.T, dir string) {
			copyFile(t, dir+"/n2.pem", dir+"/n1.pem")
			copyFile(t, dir+"/n2.key", dir+"/n1.key")
		}, "this node is vertebra://node/n1"},
		"another authority's": {func(t *testing.T, dir string) {
			copyFile(t, makeFolder(t, options("n1"))+"/nodes-ca.pem", dir+"/nodes-ca.pem")
		}, "unknown authority"},
		"the clients' authority's": {func(t *testing.T, dir string) {
			copyFile(t, dir+"/clients-ca.pem", dir+"/nodes-ca.pem")
		}, "unknown authority"},
		"a server's": {func(t *testing.T, dir string) {
			copyFile(t, dir+"/n1-server.pem", dir+"/n1.pem")
			copyFile(t, dir+"/n1-server.key", dir+"/n1.key")
		}, "this node is"},
		"a key that is not its own": {func(t *testing.T, dir string) { copyFile(t, dir+"/n2.key", dir+"/n1.key") }, "does not match"},
		"readable by others":        {func(_ *testing.T, dir string) { _ = os.Chmod(dir+"/n1.key", 0o644) }, "mode 0644"},
		"keys readable by others":   {func(_ *testing.T, dir string) { _ = os.Chmod(dir+"/gossip.keys", 0o604) }, "mode 0604"},
		"no keys":                   {func(_ *testing.T, dir string) { _ = os.Remove(dir + "/gossip.keys") }, "gossip.keys"},
		"no key":                    {func(_ *testing.T, dir string) { _ = os.Remove(dir + "/n1.key") }, "n1.key"},
		"no server key":             {func(_ *testing.T, dir string) { _ = os.Remove(dir + "/n1-server.key") }, "n1-server.key"},
		"no authority":              {func(_ *testing.T, dir string) { _ = os.Remove(dir + "/nodes-ca.pem") }, "nodes-ca.pem"},
		"no PEM":                    {func(_ *testing.T, dir string) { _ = os.WriteFile(dir+"/nodes-ca.pem", []byte("x"), 0o600) }, "no certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := makeFolder(t, options("n1", "n2"))
			test.spoil(t, dir)
			if _, err := open(dir, "n1"); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
	old := options("n1")
	old.Now = old.Now.Add(-48 * time.Hour)
	if _, err := open(makeFolder(t, old), "n1"); err == nil || !strings.Contains(err.Error(), "valid from") {
		t.Errorf("expired: %v", err)
	}
}

// Every kind of key may be a symlink to a group-readable file, but not to a world-readable one.
func TestAMountedSecret(t *testing.T) {
	made := options("n1")
	made.Operators = true
	dir := makeFolder(t, made)
	private := []string{"n1.key", "n1-server.key", "gossip.keys", Operator + ".key", Gateway + ".key"}
	for _, name := range private { // Kubernetes mounts each file as a symlink
		behind := filepath.Join(dir, "data-"+name)
		if err := errors.Join(os.Rename(filepath.Join(dir, name), behind), os.Symlink(behind, filepath.Join(dir, name)), os.Chmod(behind, 0o440)); err != nil {
			t.Fatal(err)
		}
	}
	use := func() error {
		_, node := open(dir, "n1")
		_, operator := Client(dir, Operator)
		_, gateway := Client(dir, Gateway)
		return errors.Join(node, operator, gateway)
	}
	if err := use(); err != nil {
		t.Fatal(err)
	}
	for _, name := range private {
		behind := filepath.Join(dir, "data-"+name)
		if err := os.Chmod(behind, 0o444); err != nil {
			t.Fatal(err)
		}
		if err := use(); !errors.Is(err, sealed.ErrWorldAccessible) {
			t.Errorf("%s for everybody: %v", name, err)
		}
		if err := os.Chmod(behind, 0o440); err != nil {
			t.Fatal(err)
		}
	}
}

// A changed certificate is loaded only once its key matches. Until then, the old one is presented.
func TestChangedFiles(t *testing.T) {
	dir := makeFolder(t, options("n1"))
	var log bytes.Buffer
	f, err := Open(dir, "n1", time.Now, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	serial := func() string {
		t.Helper()
		c, err := f.Peer().Certificate()
		if err != nil {
			t.Fatal(err)
		}
		return c.Leaf.SerialNumber.String()
	}
	first := serial()
	renewed := renew(t, dir, "n1")
	replace(t, dir, "n1.pem", renewed[0].data)
	if serial() != first || !strings.Contains(log.String(), "cannot reload") {
		t.Errorf("half of it was taken: %s", log.String())
	}
	replace(t, dir, "n1.key", renewed[1].data)
	second := serial()
	if second == first || !strings.Contains(log.String(), "reloaded a certificate") {
		t.Errorf("the new certificate was not taken: %s", log.String())
	}
	strange := renew(t, dir, "n2")
	replace(t, dir, "n1.pem", strange[0].data)
	replace(t, dir, "n1.key", strange[1].data)
	if serial() != second {
		t.Error("another node's was taken")
	}
	if err := os.Remove(filepath.Join(dir, "n1.pem")); err != nil {
		t.Fatal(err)
	}
	if serial() != second {
		t.Error("the old one is not shown while there is none")
	}
}

// A certificate that arrives before its CA or its validity period is reported once, and is used as soon as it becomes
// valid.
func TestCertificateBeforeItsAuthority(t *testing.T) {
	dir, other := makeFolder(t, options("n1")), options("n1")
	other.Now = time.Now().Add(2 * time.Hour)
	next := makeFolder(t, other)
	now := time.Now()
	var log bytes.Buffer
	f, err := Open(dir, "n1", func() time.Time { return now }, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	contents := func(path string) []byte {
		t.Helper()
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	shows := func() string {
		t.Helper()
		c, err := f.Peer().Certificate()
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]}))
	}
	old := shows()
	replace(t, dir, "n1.pem", contents(next+"/n1.pem"))
	replace(t, dir, "n1.key", contents(next+"/n1.key"))
	for range 2 { // a rejected certificate must stay rejected
		if shows() != old {
			t.Error("a certificate is shown that nobody believes")
		}
	}
	replace(t, dir, "nodes-ca.pem", append(contents(dir+"/nodes-ca.pem"), contents(next+"/nodes-ca.pem")...))
	if shows() != old {
		t.Error("a certificate is shown before its time")
	}
	now = other.Now
	if shows() != string(contents(next+"/n1.pem")) {
		t.Error("the certificate is never shown")
	}
	if refused := strings.Count(log.String(), "cannot reload"); refused != 1 {
		t.Errorf("reported %d times", refused)
	}
}

func replace(t *testing.T, dir, name string, data []byte) {
	t.Helper()
	draft := filepath.Join(dir, "draft")
	if err := errors.Join(os.WriteFile(draft, data, 0o600), os.Rename(draft, filepath.Join(dir, name))); err != nil {
		t.Fatal(err)
	}
}

// renew issues a new node certificate from the directory's CA.
func renew(t *testing.T, dir, node string) []file {
	t.Helper()
	by, err := tls.LoadX509KeyPair(filepath.Join(dir, "nodes-ca.pem"), filepath.Join(dir, "nodes-ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	o := options()
	authority := credential{certificate: by.Leaf, key: by.PrivateKey.(*ecdsa.PrivateKey), random: rand.Reader}
	made, err := authority.issue(node, o.peerTemplate(node))
	if err != nil {
		t.Fatal(err)
	}
	return made.files()
}

// Clients need a certificate from the client CA, and receive one that is valid for the host.
func TestServer(t *testing.T) {
	dir := makeFolder(t, options("n1"))
	f, err := open(dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	pem, err := os.ReadFile(filepath.Join(dir, "clients-ca.pem"))
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		shows, host string
		ok          bool
	}{
		"a client":          {"gateway", "vertebra.example", true},
		"by address":        {"gateway", "192.0.2.7", true},
		"the wrong host":    {"gateway", "elsewhere.example", false},
		"no certificate":    {"", "localhost", false},
		"a node":            {"n1", "localhost", false},
		"a server":          {"n1-server", "localhost", false},
		"by this machine's": {"gateway", "127.0.0.1", true},
	} {
		t.Run(name, func(t *testing.T) {
			config := &tls.Config{RootCAs: roots, ServerName: test.host}
			if test.shows != "" {
				c, err := tls.LoadX509KeyPair(filepath.Join(dir, test.shows+".pem"), filepath.Join(dir, test.shows+".key"))
				if err != nil {
					t.Fatal(err)
				}
				config.Certificates = []tls.Certificate{c}
			}
			if err := shake(t, f.Server("h2"), config); (err == nil) != test.ok {
				t.Errorf("got %v", err)
			}
		})
	}
	for _, name := range []string{"n1-server.pem", "n1-server.key"} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	if f, err := open(dir, "n1"); err != nil || f.ServesTLS() || f.RequiresClientCert() || f.Server() != nil {
		t.Errorf("TLS without a certificate, %v", err)
	}
}

// shake performs a handshake and returns the errors of both sides.
func shake(t *testing.T, server, client *tls.Config) error {
	t.Helper()
	near, far := net.Pipe()
	served := make(chan error, 1)
	go func() {
		c := tls.Server(far, server)
		err := c.Handshake()
		served <- errors.Join(err, far.Close())
	}()
	c := tls.Client(near, client)
	err := c.Handshake()
	if err == nil {
		if _, read := c.Read(make([]byte, 1)); !errors.Is(read, io.EOF) {
			err = read // TLS 1.3 reports a rejection after the client's handshake completes
		}
	}
	_ = near.Close()
	return errors.Join(err, <-served)
}
