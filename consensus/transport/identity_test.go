package transport

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// authority is a test certificate authority.
type authority struct {
	t    testing.TB
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

func newAuthority(t testing.TB) *authority {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: longAgo(), NotAfter: longHence(), KeyUsage: x509.KeyUsageCertSign}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &authority{t, key, cert}
}

func (a *authority) roots() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return pool
}

// Certificates must be valid in both synctest time and real time.
func longAgo() time.Time   { return time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC) }
func longHence() time.Time { return time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC) }

// certify returns a TLS configuration for the named node that trusts roots.
func (a *authority) certify(node string, roots *x509.CertPool) *TLS {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(2), NotBefore: longAgo(), NotAfter: longHence(),
		URIs: []*url.URL{NodeURI(node)}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, &key.PublicKey, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	cert := &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	return &TLS{Certificate: func() (*tls.Certificate, error) { return cert, nil }, Trust: func() Trust { return Trust{Roots: roots} }}
}

func TestGroupsOverTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		c := newTestCluster(t, "a", "b", "c")
		defer c.close()
		c.change = func(conf *Config) { conf.TLS, conf.Insecure = ca.certify(conf.Self.Node, ca.roots()), false }
		c.start(2)
		c.write(c.leader(2), 2, "secret")
		c.has(2, 1)
	})
}

// echo opens a node that echoes each call along with the caller's identity.
func echo(t *testing.T, net *memoryNetwork, name string, change func(*Config)) *Node {
	c := &testCluster{t: t, net: net}
	conf := c.config(name)
	conf.OnCall = func(_ context.Context, from Peer, kind byte, body []byte) ([]byte, error) {
		return append([]byte{kind}, string(from.ServerID())+" "+string(body)...), nil
	}
	if change != nil {
		change(&conf)
	}
	n, err := Open(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

func TestWrongPeersAreRefused(t *testing.T) {
	ca, stranger := newAuthority(t), newAuthority(t)
	secured := func(by *authority, name string) func(*Config) {
		return func(c *Config) { c.TLS, c.Insecure = by.certify(name, ca.roots()), false }
	}
	for _, test := range []struct {
		name         string
		caller, host func(*Config)
		target       raft.ServerID
		typed        bool
	}{
		{"another incarnation", nil, nil, "b@2", true},
		{"another node at the address", nil, func(c *Config) { c.Self.Node = "z" }, "b@1", true},
		{"another cluster", func(c *Config) { c.Cluster = "other" }, nil, "b@1", true},
		{"the host's certificate is another node's", secured(ca, "a"), secured(ca, "z"), "b@1", true},
		{"the caller's certificate is another node's", secured(ca, "z"), secured(ca, "b"), "b@1", true},
		{"the host is certified by somebody else", secured(ca, "a"), secured(stranger, "b"), "b@1", false},
		{"the caller is certified by somebody else", secured(stranger, "a"), secured(ca, "b"), "b@1", false},
		{"the host has no certificate", secured(ca, "a"), nil, "b@1", false},
		{"the caller has no certificate", nil, secured(ca, "b"), "b@1", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newMemoryNetwork()
				a, b := echo(t, net, "a", test.caller), echo(t, net, "b", test.host)
				_, err := a.Call(t.Context(), test.target, 1, nil)
				if !errors.Is(err, ErrPeerDown) || test.typed != errors.Is(err, ErrWrongPeer) {
					t.Errorf("call: %v", err)
				}
				if wrong := a.Metrics().WrongPeers + b.Metrics().WrongPeers; test.typed != (wrong > 0) {
					t.Errorf("%d wrong peers counted", wrong)
				}
				if b.Metrics().Connections != 0 {
					t.Error("a connection was made")
				}
				_, _ = a.Close(), b.Close()
			})
		})
	}
}

// An incarnation mismatch is reported at both ends. A different node or cluster at the address does not count as one.
func TestBothEndsHearOfANewIncarnation(t *testing.T) {
	for name, test := range map[string]struct {
		host   func(*Config)
		target raft.ServerID
		want   []string
	}{
		"the same":        {nil, "b@1", nil},
		"another":         {nil, "b@0", []string{"a: b@1 false", "b: a@1 true"}},
		"another node":    {func(c *Config) { c.Self.Node = "z" }, "b@1", nil},
		"another cluster": {func(c *Config) { c.Cluster = "other" }, "b@1", nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net, reported := newMemoryNetwork(), make(chan string, 10)
				tells := func(id string, change func(*Config)) func(*Config) {
					return func(c *Config) {
						c.OnIncarnationMismatch = func(other Peer, called bool) { reported <- fmt.Sprint(id, ": ", other.ServerID(), " ", called) }
						if change != nil {
							change(c)
						}
					}
				}
				a, b := echo(t, net, "a", tells("a", nil)), echo(t, net, "b", tells("b", test.host))
				_, _ = a.Call(t.Context(), test.target, 1, nil)
				_, _ = a.Close(), b.Close()
				close(reported)
				var got []string
				for of := range reported {
					got = append(got, of)
				}
				slices.Sort(got)
				if !slices.Equal(got, test.want) {
					t.Errorf("told %q, want %q", got, test.want)
				}
			})
		})
	}
}

func TestPlainConnectionsDoNotLeaveTheMachine(t *testing.T) {
	for address, want := range map[string]error{"127.0.0.1": nil, "::1": nil, "10.0.0.1": ErrInsecure} {
		conn := &addressed{remote: &net.TCPAddr{IP: net.ParseIP(address)}}
		if err := checkLocal(conn); !errors.Is(err, want) {
			t.Errorf("%s: %v", address, err)
		}
	}
}

type addressed struct {
	net.Conn
	remote net.Addr
}

func (a *addressed) RemoteAddr() net.Addr { return a.remote }

// Close implements net.Conn.
func (a *addressed) Close() error {
	a.remote = nil
	return nil
}

// At the handshake limit, the host with the most pending handshakes loses its oldest.
func TestOneHostDoesNotKeepOthersOut(t *testing.T) {
	h := handshakes{most: 4}
	var made []*addressed
	for i, step := range []struct {
		from string
		lost int // index of the closed connection, or -1
	}{
		{"10.0.0.1", -1}, {"10.0.0.9", -1}, {"10.0.0.9", -1}, {"10.0.0.9", -1},
		{"10.0.0.9", 1}, {"10.0.0.2", 2}, {"10.0.0.9", 3}, {"10.0.0.3", 4},
	} {
		c := &addressed{remote: &net.TCPAddr{IP: net.ParseIP(step.from), Port: i}}
		made = append(made, c)
		if full := h.begin(c); full != (step.lost >= 0) {
			t.Errorf("step %d: full %v", i, full)
		}
		for k, earlier := range made {
			if lost := earlier.remote == nil; lost && k > step.lost || k == step.lost && !lost {
				t.Errorf("step %d: connection %d is lost: %v", i, k, lost)
			}
		}
	}
	h.end(made[0])
	if len(h.under) != h.most-1 {
		t.Errorf("%d under way after one has ended", len(h.under))
	}
}

// Revoking a certificate or removing its CA closes its connection within about a second, and the node can reconnect
// only with a new certificate. Trusting two CAs during a rotation closes nothing.
func TestUntrustedConnectionsAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, new := newAuthority(t), newAuthority(t)
		net := newMemoryNetwork()
		var trust atomic.Pointer[Trust]
		trust.Store(&Trust{Roots: old.roots()})
		believing := func(by *authority, name string) func(*Config) {
			return func(c *Config) {
				shown := by.certify(name, nil)
				c.TLS, c.Insecure = &TLS{Certificate: shown.Certificate, Trust: func() Trust { return *trust.Load() }}, false
			}
		}
		b := echo(t, net, "b", believing(old, "b"))
		a := echo(t, net, "a", believing(old, "a"))
		call := func() error {
			time.Sleep(2 * time.Second) // simulated; exceeds trustEvery and the redial backoff
			_, err := a.Call(t.Context(), "b@1", 1, nil)
			return err
		}
		if err := call(); err != nil {
			t.Fatal(err)
		}
		both := x509.NewCertPool()
		both.AddCert(old.cert)
		both.AddCert(new.cert)
		trust.Store(&Trust{Roots: both})
		if err := call(); err != nil || b.Metrics().Distrusted != 0 {
			t.Fatal("beside a second authority:", err)
		}
		trust.Store(&Trust{Roots: both, Revoked: func(c *x509.Certificate) bool { return c.URIs != nil && c.URIs[0].Path == "/a" }})
		if err := call(); !errors.Is(err, ErrPeerDown) {
			t.Errorf("a node whose certificate is revoked: %v", err)
		}
		if b.Metrics().Distrusted+a.Metrics().Distrusted == 0 {
			t.Error("nothing was cut")
		}
		trust.Store(&Trust{Roots: both})
		if err := call(); err != nil {
			t.Error("taken back:", err)
		}
		trust.Store(&Trust{Roots: new.roots()})
		if err := call(); !errors.Is(err, ErrPeerDown) {
			t.Errorf("an authority that is believed no longer: %v", err)
		}
		_, _ = a.Close(), b.Close()
	})
}
