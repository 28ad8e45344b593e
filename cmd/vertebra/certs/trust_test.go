package certs

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/cluster/membership"
)

// A CRL immediately revokes exactly the certificates that it lists. A CRL from another CA is ignored, and a node whose
// own certificate is revoked does not start.
func TestRevoked(t *testing.T) {
	dir := makeFolder(t, options("n1", "n2"))
	f, err := open(dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	shown := func(name string) tls.Certificate {
		c, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key"))
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	counts := func(name string) bool {
		trust := f.Peer().Trust()
		return trust.Roots != nil && !trust.Revoked(shown(name).Leaf)
	}
	if !counts("n1") || !counts("n2") {
		t.Fatal("revoked by nobody")
	}
	foreign := makeFolder(t, options("n1", "n2"))
	if err := Revoke(foreign, "nodes", []string{"n1"}, time.Now(), rand.Reader); err != nil {
		t.Fatal(err)
	}
	list, err := os.ReadFile(filepath.Join(foreign, "nodes-crl.pem"))
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "nodes-crl.pem"), list, 0o600)
	}
	if err != nil || !counts("n1") || !counts("n2") {
		t.Error("another authority's list is taken", err)
	}
	if err := os.Remove(filepath.Join(dir, "nodes-crl.pem")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"n2", "n1"} {
		if err := Revoke(dir, "nodes", []string{name}, time.Now(), rand.Reader); err != nil {
			t.Fatal(err)
		}
		if counts(name) || counts("n1") != (name == "n2") || counts("n2") {
			t.Error("after", name)
		}
	}
	if _, err := open(dir, "n1"); err == nil || !strings.Contains(err.Error(), "revoked") {
		t.Errorf("a node whose certificate is revoked starts: %v", err)
	}
	if err := Revoke(dir, "nodes", []string{"gateway"}, time.Now(), rand.Reader); err == nil {
		t.Error("a client's certificate is revoked by the nodes' authority")
	}
}

// During a CA rotation, exactly the CAs in the file are trusted. A truncated file is ignored.
func TestCARotation(t *testing.T) {
	dir, next := makeFolder(t, options("n1")), makeFolder(t, options("n1"))
	f, err := open(dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	read := func(folder string) []byte {
		data, err := os.ReadFile(filepath.Join(folder, "nodes-ca.pem"))
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	put := func(data []byte) {
		if err := putFile(filepath.Join(dir, "nodes-ca.pem"), data); err != nil {
			t.Fatal(err)
		}
	}
	first, second := read(dir), read(next)
	is := func(when string, want ...[]byte) {
		t.Helper()
		have := f.nodes.get()
		if len(have.CAs()) != len(want) {
			t.Errorf("%s: %d authorities", when, len(have.CAs()))
		}
	}
	is("at first", first)
	put(append(bytes.Clone(first), second...))
	is("with both", first, second)
	put(second[:len(second)/2])
	is("with half a file", first, second)
	put(second)
	is("with the new one", second)
}

// Revoking a client or operator certificate closes its connections and prevents new ones. Neither kind of certificate
// works on the other's port.
func TestClientIsCutOff(t *testing.T) {
	for _, c := range []struct {
		name, authority, other string
		serve                  func(*http.Server, *Directory, net.Listener) error
	}{
		{Gateway, "clients", Operator, func(s *http.Server, f *Directory, l net.Listener) error {
			s.TLSConfig = f.Server("http/1.1")
			return s.ServeTLS(f.Listener(l), "", "")
		}},
		{Operator, "operators", Gateway, func(s *http.Server, f *Directory, l net.Listener) error { return s.Serve(f.Admin(l)) }},
	} {
		t.Run(c.name, func(t *testing.T) { isCutOff(t, c.name, c.authority, c.other, c.serve) })
	}
}

func isCutOff(t *testing.T, name, authority, other string, serve func(*http.Server, *Directory, net.Listener) error) {
	o := options("n1")
	o.Operators = true
	dir := makeFolder(t, o)
	f, err := open(dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "in") })}
	go func() { _ = serve(server, f, plain) }()
	t.Cleanup(func() { _ = server.Close() })
	config, err := Client(dir, name)
	strange, errStrange := Client(dir, other)
	if err := errors.Join(err, errStrange); err != nil {
		t.Fatal(err)
	}
	dial := func(config *tls.Config) (*tls.Conn, error) {
		conn, err := tls.Dial("tcp", plain.Addr().String(), config)
		if err != nil {
			return nil, err
		}
		_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
		_, err = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		if err == nil {
			_, err = http.ReadResponse(bufio.NewReader(conn), nil)
		}
		return conn, err
	}
	if _, err := dial(strange); err == nil {
		t.Errorf("the %s comes in", other)
	}
	conn, err := dial(config)
	if err != nil {
		t.Fatal(err)
	}
	if version := conn.ConnectionState().Version; version != tls.VersionTLS13 {
		t.Errorf("TLS %x", version)
	}
	if cut := f.Recheck(); cut != 0 {
		t.Errorf("%d cut without a reason", cut)
	}
	if err := Revoke(dir, authority, []string{name}, time.Now(), rand.Reader); err != nil {
		t.Fatal(err)
	}
	if cut := f.Recheck(); cut != 1 {
		t.Errorf("%d cut", cut)
	}
	if _, err := io.Copy(io.Discard, conn); err == os.ErrDeadlineExceeded {
		t.Error("the connection stays")
	}
	if _, err := dial(config); err == nil {
		t.Error("it comes in again")
	}
	old := config.Clone()
	old.MinVersion, old.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	if _, err := tls.Dial("tcp", plain.Addr().String(), old); err == nil || !strings.Contains(err.Error(), "protocol version") {
		t.Errorf("TLS 1.2: %v", err)
	}
}

// A gossip key is added, made primary and removed in separate steps, none of which can be skipped.
func TestKeys(t *testing.T) {
	dir := makeFolder(t, options("n1"))
	before, err := Keys(dir)
	if err != nil {
		t.Fatal(err)
	}
	key := bytes.Repeat([]byte{7}, 32)
	for range 2 { // a second time changes nothing
		if keys, err := AddKey(dir, key); err != nil || len(keys) != 2 || !bytes.Equal(keys[0], before[0]) {
			t.Fatal(Fingerprints(keys), err)
		}
	}
	if _, err := RemoveKey(dir, Fingerprint(before[0])); err == nil {
		t.Error("the key that is written with is removed")
	}
	if keys, err := UseKey(dir, Fingerprint(key)); err != nil || !bytes.Equal(keys[0], key) || len(keys) != 2 {
		t.Error(Fingerprints(keys), err)
	}
	if _, err := UseKey(dir, "12345678"); err == nil {
		t.Error("a key that is not there is used")
	}
	if keys, err := RemoveKey(dir, Fingerprint(before[0])); err != nil || len(keys) != 1 || !bytes.Equal(keys[0], key) {
		t.Error(Fingerprints(keys), err)
	}
	if info, err := os.Stat(filepath.Join(dir, keysFile)); err != nil || info.Mode().Perm() != 0o600 {
		t.Error(info.Mode(), err)
	}
	for i := range 9 {
		_, err = AddKey(dir, bytes.Repeat([]byte{byte(i)}, 32))
	}
	if _, now := Keys(dir); err == nil || now != nil {
		t.Error("more keys than membership takes:", err, now, membership.ErrKeys)
	}
}

// During a CA rotation, the CRL file holds a list from each CA. Revoking under one CA must keep the other's list.
func TestRevokeKeepsOtherCRLs(t *testing.T) {
	dir, other := makeFolder(t, options("n1", "n2")), makeFolder(t, options("n1"))
	revoke := func(dir, name string) {
		if err := Revoke(dir, "nodes", []string{name}, time.Now(), rand.Reader); err != nil {
			t.Fatal(err)
		}
	}
	revoke(dir, "n1")
	revoke(other, "n1")
	for _, name := range []string{"nodes-ca.pem", "nodes-crl.pem"} {
		first, err1 := os.ReadFile(filepath.Join(dir, name))
		second, err2 := os.ReadFile(filepath.Join(other, name))
		if err := errors.Join(err1, err2, putFile(filepath.Join(dir, name), append(first, second...))); err != nil {
			t.Fatal(err)
		}
	}
	revoke(dir, "n2")
	store, err := readStore(filepath.Join(dir, "nodes-ca.pem"), filepath.Join(dir, "nodes-crl.pem"))
	if err != nil {
		t.Fatal(err)
	}
	if store.Entries() != 3 {
		t.Errorf("%d certificates are revoked, want 3", store.Entries())
	}
}
