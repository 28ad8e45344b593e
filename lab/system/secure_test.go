package system

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"vertebra/cluster/membership"
	"vertebra/cluster/versions"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
	"vertebra/consensus/transport"
	"vertebra/lab/launch"
	"vertebra/lab/testenv"
)

// secureNode is a node process and its peer addresses.
type secureNode struct {
	*process
	id, peer, gossip string
	// If set, stderr receives the log instead of process.log.
	stderr *os.File
}

func newSecureNode(t *testing.T, id string) *secureNode {
	t.Helper()
	ports := freeAddresses(t, 2)
	return &secureNode{id: id, peer: ports[0], gossip: ports[1]}
}

// serveProcess runs a node of a cluster and does not wait for it.
func serveProcess(t *testing.T, binary string, n *secureNode, arguments ...string) {
	t.Helper()
	ports := freeAddresses(t, 3)
	n.process = &process{t: t, http: ports[0], grpc: ports[1], admin: ports[2], temp: t.TempDir()}
	arguments = append([]string{"serve", "--node-id", n.id, "--dc", "dc-" + n.id, "--data", filepath.Join(n.temp, "data"), "--shards", "1",
		"--access", "gateway", "--peer", n.peer, "--gossip", n.gossip, "--http", n.http, "--grpc", n.grpc, "--admin", n.admin}, arguments...)
	n.start(t, binary, arguments)
}

func (n *secureNode) start(t *testing.T, binary string, arguments []string) {
	t.Helper()
	cmd := exec.Command(binary, arguments...)
	if n.stderr != nil {
		cmd.Stderr = n.stderr
	}
	n.launch(cmd)
}

// serveThree runs a cluster of three and waits until all are ready.
func serveThree(t *testing.T, binary string, nodes []*secureNode, arguments ...string) {
	t.Helper()
	arguments = append([]string{"--bootstrap-expect", "3", "--join", nodes[0].gossip}, arguments...)
	for _, n := range nodes {
		serveProcess(t, binary, n, arguments...)
	}
	for _, n := range nodes {
		n.awaitReady(t)
	}
}

func (n *secureNode) awaitReady(t *testing.T) {
	t.Helper()
	awaitLong(t, n.id+" is ready", func() bool {
		n.checkRunning()
		return launch.Ready(t.Context(), "http://"+n.admin)
	})
}

func threeNodes(t *testing.T) (nodes []*secureNode) {
	t.Helper()
	for i := range 3 {
		nodes = append(nodes, newSecureNode(t, fmt.Sprintf("n%d", i+1)))
	}
	return nodes
}

// Nodes form a cluster over TLS and require client certificates. Every port rejects a wrong certificate with a clear
// error.
func TestServeOverTLS(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary := builtBinary(t)
	dir := filepath.Join(t.TempDir(), "certs")
	made, err := exec.Command(binary, "certs", "dev", "--out", dir, "--nodes", "n1,n2,n3").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, made)
	}
	nodes := threeNodes(t)
	serveThree(t, binary, nodes, "--certs", dir, "--log-level", "debug")
	clientsNeedCertificates(t, dir, nodes[0])
	peersNeedCertificates(t, dir, nodes[0])
	gossipNeedsTheKey(t, nodes[0])
	checkStartErrors(t, binary, dir)
	keysRotate(t, dir, nodes)
	quotasHoldOverAll(t, binary, dir, nodes)
	checkNoSecrets(t, binary, dir, nodes)
	revokedIsCutOff(t, binary, dir, nodes)
	if !strings.Contains(nodes[0].log.String(), `level=WARN msg="rejected a peer connection"`) {
		t.Error("no refusal was warned of")
	}
	if t.Failed() {
		t.Log(nodes[0].log.String())
	}
}

func pool(t *testing.T, path string) *x509.CertPool {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	p := x509.NewCertPool()
	p.AppendCertsFromPEM(data)
	return p
}

func keyPair(t *testing.T, dir, name string) tls.Certificate {
	t.Helper()
	c, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key"))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func clientsNeedCertificates(t *testing.T, dir string, n *secureNode) {
	t.Helper()
	known := &tls.Config{RootCAs: pool(t, filepath.Join(dir, "clients-ca.pem")), Certificates: []tls.Certificate{keyPair(t, dir, "gateway")}}
	strange := &tls.Config{RootCAs: known.RootCAs}
	for config, want := range map[*tls.Config]bool{known: true, strange: false} {
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true, ForceAttemptHTTP2: true}, Timeout: time.Minute}
		response, err := web.Get("https://" + n.http + "/readyz")
		if err == nil {
			_ = response.Body.Close()
		}
		if (err == nil && response.StatusCode == http.StatusOK) != want {
			t.Errorf("HTTPS with %d certificates: %v", len(config.Certificates), err)
		}
		conn, err := grpc.NewClient(n.grpc, grpc.WithTransportCredentials(credentials.NewTLS(config)))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		_, err = healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
		cancel()
		_ = conn.Close()
		if (err == nil) != want {
			t.Errorf("gRPC with %d certificates: %v", len(config.Certificates), err)
		}
	}
	if status := plainStatus(n.http); status == http.StatusOK {
		t.Error("HTTP without TLS is answered")
	}
}

func plainStatus(address string) int {
	response, err := plainClient.Get("http://" + address + "/readyz")
	if err != nil {
		return 0
	}
	_ = response.Body.Close()
	return response.StatusCode
}

// callPeer sends a peer request to a node and returns its error.
func callPeer(t *testing.T, n *secureNode, self string, show *transport.TLS) error {
	t.Helper()
	_, incarnation, _ := strings.Cut(serverOf(t, n), "@")
	var dialer net.Dialer
	caller, err := transport.Open(transport.Config{
		Version: versions.Protocol(versions.Newest),
		Cluster: node.ClusterName, Self: transport.Peer{Node: self, Incarnation: "test"}, Address: "127.0.0.1:1",
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", address)
		},
		TLS: show, Insecure: show == nil,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = caller.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	server := transport.Peer{Node: n.id, Incarnation: incarnation}.ServerID()
	_, err = caller.CurrentTerm(ctx, 0, string(server), n.peer)
	return err
}

// serverOf extracts a node's raft server ID from its log.
func serverOf(t *testing.T, n *secureNode) string {
	t.Helper()
	found := regexp.MustCompile(n.id + `@[0-9a-f]+`).FindString(n.log.String())
	if found == "" {
		t.Fatalf("%s never says its name", n.id)
	}
	return found
}

func peersNeedCertificates(t *testing.T, dir string, n *secureNode) {
	t.Helper()
	other := filepath.Join(t.TempDir(), "other")
	options := certs.Options{Nodes: []string{"n2"}, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}
	if err := certs.Make(other, options); err != nil {
		t.Fatal(err)
	}
	roots := pool(t, filepath.Join(dir, "nodes-ca.pem"))
	shows := func(c tls.Certificate) *transport.TLS {
		return &transport.TLS{Certificate: func() (*tls.Certificate, error) { return &c, nil }, Trust: func() transport.Trust { return transport.Trust{Roots: roots} }}
	}
	if err := callPeer(t, n, "n2", shows(keyPair(t, dir, "n2"))); err != nil {
		t.Fatalf("a node with its own certificate is refused, so the rest proves nothing: %v", err)
	}
	rejected := func() float64 {
		return metricOf(t, n, `vertebra_transport_rejected_connections_total{reason="handshake"}`) +
			metricOf(t, n, `vertebra_transport_rejected_connections_total{reason="wrong_peer"}`)
	}
	for name, test := range map[string]struct {
		self     string
		show     *transport.TLS
		wantText string
	}{
		"another node's":      {"n3", shows(keyPair(t, dir, "n2")), "certificate names another node"},
		"another authority's": {"n2", shows(keyPair(t, other, "n2")), "unknown authority"},
		"a client's":          {"n2", shows(keyPair(t, dir, "gateway")), "unknown authority"},
		"expired":             {"n2", shows(expired(t, dir, "n2")), "expired"},
		"none":                {"n2", nil, "first record does not look like a TLS handshake"},
	} {
		before, counted := len(n.log.String()), rejected()
		if err := callPeer(t, n, test.self, test.show); err == nil {
			t.Errorf("%s certificate is taken", name)
		}
		awaitLong(t, name+": the refusal is logged", func() bool {
			output := n.log.String()[before:]
			return strings.Contains(output, "rejected a peer connection") && strings.Contains(output, test.wantText)
		})
		if rejected() <= counted {
			t.Errorf("%s: not counted", name)
		}
	}
}

// expired returns an expired node certificate signed by the directory's CA.
func expired(t *testing.T, dir, node string) tls.Certificate {
	t.Helper()
	by, own := keyPair(t, dir, "nodes-ca"), keyPair(t, dir, node)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: node}, NotBefore: by.Leaf.NotBefore, NotAfter: time.Now().Add(-time.Minute),
		URIs: []*url.URL{transport.NodeURI(node)}, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: own.Leaf.ExtKeyUsage,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by.Leaf, own.Leaf.PublicKey, by.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: own.PrivateKey}
}

func gossipNeedsTheKey(t *testing.T, n *secureNode) {
	t.Helper()
	for name, keys := range map[string][][]byte{"another key": {make([]byte, 32)}, "no key": nil} {
		g, err := membership.Start(membership.Config{
			Node: membership.Node{ID: "n9", Incarnation: "test"}, Bind: "127.0.0.1:0", Keys: keys, Insecure: keys == nil, Cluster: node.ClusterName,
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		if err := g.Join(ctx, []string{n.gossip}); err == nil || len(g.Members()) > 1 {
			t.Errorf("%s: joined %v", name, g.Members())
		}
		cancel()
		_ = g.Close()
	}
}

// keysRotate checks that SIGHUP loads a new gossip key and that the old key stops working.
func keysRotate(t *testing.T, dir string, nodes []*secureNode) {
	t.Helper()
	path := filepath.Join(dir, "gossip.keys")
	first, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	second := base64.StdEncoding.EncodeToString(make([]byte, 32))
	for round, keys := range []string{string(first) + second, second + "\n" + string(first), second} {
		cmdtest.ReplaceFile(t, path, keys)
		for _, n := range nodes {
			if err := n.Signal(syscall.SIGHUP); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range nodes {
			awaitLong(t, n.id+" rotates", func() bool { return strings.Count(n.log.String(), "SIGHUP: reloaded") == round+1 })
		}
	}
	for name, test := range map[string]struct {
		keys string
		ok   bool
	}{"old": {string(first), false}, "new": {second, true}} {
		keys, err := membership.ParseKeys([]byte(test.keys))
		if err != nil {
			t.Fatal(err)
		}
		g, err := membership.Start(membership.Config{
			Node: membership.Node{ID: "n8-" + name, Incarnation: "test"}, Bind: "127.0.0.1:0", Keys: keys, Cluster: node.ClusterName,
		})
		if err != nil {
			t.Fatal(err)
		}
		timeout := time.Second // Join retries a rejected key until its context ends
		if test.ok {
			timeout = testenv.HangTimeout
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		if err := g.Join(ctx, []string{nodes[0].gossip}); (err == nil) != test.ok {
			t.Errorf("the %s key: %v", name, err)
		}
		cancel()
		_ = g.Close()
	}
}

// quotasHoldOverAll checks that quota used at one node is counted at the others.
func quotasHoldOverAll(t *testing.T, binary, dir string, nodes []*secureNode) {
	t.Helper()
	set, err := exec.Command(binary, "access", "limit", "application", "supplier", "--quota", "1000/31d", "--admin", nodes[0].admin).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, set)
	}
	config := &tls.Config{RootCAs: pool(t, filepath.Join(dir, "clients-ca.pem")), Certificates: []tls.Certificate{keyPair(t, dir, "gateway")}}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: time.Minute}
	left := func(n *secureNode) int {
		q, err := http.NewRequestWithContext(t.Context(), "GET", "https://"+n.http+"/personal-demographics/FHIR/R4/Patient/9000000009", nil)
		if err != nil {
			t.Fatal(err)
		}
		q.Header.Set("NHSD-Access-Mode", "application-restricted")
		q.Header.Set("NHSD-Application-ID", "supplier")
		q.Header.Set("X-Request-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D068")
		resp, err := web.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		remaining, err := strconv.Atoi(resp.Header.Get("RateLimit-Remaining"))
		if err != nil {
			return 1000 // the node has not heard of the limit yet
		}
		return remaining
	}
	awaitLong(t, "the limit is in force at "+nodes[0].id, func() bool { return left(nodes[0]) < 1000 })
	for range 100 {
		left(nodes[0])
	}
	for _, n := range nodes[1:] {
		awaitLong(t, n.id+" has heard what the first let in", func() bool { return left(n) <= 900 })
	}
}

// checkNoSecrets checks that no secret appears in a node's debug log, metrics, pages or command line.
func checkNoSecrets(t *testing.T, binary, dir string, nodes []*secureNode) {
	t.Helper()
	const password, sharedKey = "a-password-of-a-mailbox", "a-key-that-two-share"
	add := exec.Command(binary, "mailbox", "add", "X26ABC1", "--ods", "A83008", "--admin", nodes[0].admin)
	add.Stdin = strings.NewReader(password + "\n" + sharedKey + "\n")
	if output, err := add.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	secrets := map[string]string{"a mailbox's password": password, "a mailbox's key": sharedKey, "an NHS number": "9000000009"}
	for _, name := range []string{"gossip.keys", "n1.key", "n2.key", "n3.key", "n1-server.key", "nodes-ca.key"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); len(line) > 20 && !strings.HasPrefix(line, "-") && !strings.HasPrefix(line, "#") {
				secrets[name] = line
			}
		}
	}
	for _, n := range nodes {
		shown := map[string]string{"the log": n.log.String(), "the output": n.out.String(), "the command line": strings.Join(n.Args(), " ")}
		for _, page := range []string{"/metrics", "/debug/pprof/goroutine?debug=2", "/debug/pprof/cmdline", "/cluster/v1/status", "/admin/v1/mailboxes", "/admin/v1/limits"} {
			_, shown[page] = get(t, "http://"+n.admin+page)
		}
		shown["/metrics"] = sampleFraction.ReplaceAllString(shown["/metrics"], "")
		for where, text := range shown {
			for what, secret := range secrets {
				if strings.Contains(text, secret) {
					t.Errorf("%s: %s shows %s", n.id, where, what)
				}
			}
		}
	}
}

// revokedIsCutOff checks that running nodes disconnect a revoked node and do not reconnect.
func revokedIsCutOff(t *testing.T, binary, dir string, nodes []*secureNode) {
	t.Helper()
	output, err := exec.Command(binary, "certs", "revoke", "n3", "--certs", dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	awaitLong(t, "n3 is cut off", func() bool {
		return metricOf(t, nodes[0], `vertebra_transport_rejected_connections_total{reason="distrusted"}`)+
			metricOf(t, nodes[2], `vertebra_transport_rejected_connections_total{reason="distrusted"}`) > 0
	})
	shown := keyPair(t, dir, "n3")
	roots := pool(t, filepath.Join(dir, "nodes-ca.pem"))
	show := &transport.TLS{Certificate: func() (*tls.Certificate, error) { return &shown, nil }, Trust: func() transport.Trust { return transport.Trust{Roots: roots} }}
	if err := callPeer(t, nodes[0], "n3", show); err == nil {
		t.Error("n3 is heard again")
	}
	if err := callPeer(t, nodes[0], "n2", &transport.TLS{Certificate: func() (*tls.Certificate, error) { c := keyPair(t, dir, "n2"); return &c, nil }, Trust: show.Trust}); err != nil {
		t.Errorf("n2 is cut off as well: %v", err)
	}
}

// metricOf returns the value of one of a node's metrics.
func metricOf(t *testing.T, n *secureNode, name string) (value float64) {
	t.Helper()
	_, text := get(t, "http://"+n.admin+"/metrics")
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			value, _ = strconv.ParseFloat(strings.TrimSpace(rest), 64)
		}
	}
	return value
}

// checkStartErrors checks that a node with an unacceptable certificate fails to start and reports why.
func checkStartErrors(t *testing.T, binary, dir string) {
	t.Helper()
	for name, test := range map[string]struct {
		spoil    func(dir string)
		wantText string
	}{
		"another node's": {func(dir string) {
			_ = os.Rename(filepath.Join(dir, "n2.pem"), filepath.Join(dir, "n1.pem"))
			_ = os.Rename(filepath.Join(dir, "n2.key"), filepath.Join(dir, "n1.key"))
		}, "--certs: certs: "},
		"expired": {func(folder string) {
			block := &pem.Block{Type: "CERTIFICATE", Bytes: expired(t, dir, "n1").Certificate[0]}
			_ = os.WriteFile(filepath.Join(folder, "n1.pem"), pem.EncodeToMemory(block), 0o600)
		}, "valid from"},
		"no gossip keys": {func(dir string) { _ = os.Remove(filepath.Join(dir, "gossip.keys")) }, "gossip.keys"},
	} {
		spoilt := filepath.Join(t.TempDir(), "certs")
		if err := os.CopyFS(spoilt, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		private(t, spoilt)
		test.spoil(spoilt)
		n := newSecureNode(t, "n1")
		serveProcess(t, binary, n, "--certs", spoilt)
		<-n.Done()
		var status *exec.ExitError
		if !errors.As(n.Err(), &status) || status.ExitCode() != cli.ExitFailed || !strings.Contains(n.log.String(), test.wantText) {
			t.Errorf("%s: %v\n%s", name, n.Err(), n.log.String())
		}
	}
}

// private restores owner-only permissions on copied files.
func private(t *testing.T, dir string) {
	t.Helper()
	files, err := os.ReadDir(dir)
	for _, f := range files {
		err = errors.Join(err, os.Chmod(filepath.Join(dir, f.Name()), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
}
