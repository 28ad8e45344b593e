package system

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/client"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
)

// balancedCluster is a strict cluster of three behind a load balancer, with clients that never retry.
type balancedCluster struct {
	t            *testing.T
	dir, idToken string
	nodes        []*secureNode
	monitors     []string
	balancer     *process
	tls          *tls.Config

	client  *client.Client
	locator vertebrav1.LocatorClient
	patient string
}

// requireDaemon returns the path of an installed server program.
func requireDaemon(t *testing.T, name string) string {
	t.Helper()
	testenv.RequireLong(t)
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	t.Skip(name + " is not installed")
	return ""
}

// startBalanced starts the nodes, and a balancer with a shipped file in which addresses and paths are replaced.
func startBalanced(t *testing.T, example string, command func(config string) *exec.Cmd) *balancedCluster {
	binary, ports := builtBinary(t), freeAddresses(t, 5)
	b := &balancedCluster{t: t, dir: t.TempDir(), nodes: threeNodes(t), monitors: ports[2:]}
	b.balancer = &process{t: t, http: ports[0], grpc: ports[1]}
	certs := b.dir + "/certs"
	runIn(t, "", binary, "certs", "dev", "--out", certs, "--nodes", "n1,n2,n3")
	err := errors.Join(os.Symlink("n1-server.pem", certs+"/server.crt"), os.Symlink("n1-server.key", certs+"/server.key"),
		os.Symlink("gateway.pem", certs+"/gateway.crt"))
	if err != nil {
		t.Fatal(err)
	}
	b.cut()
	changes := []string{"/etc/vertebra/balancer", certs,
		"*:8443", ports[0], "*:9443", ports[1], "nodes.vertebra.example", "localhost", "maxconn 4000", "maxconn 200"}
	for i, n := range b.nodes {
		serveProcess(t, binary, n, "--bootstrap-expect", "3", "--join", b.nodes[0].gossip+","+b.nodes[1].gossip,
			"--certs", certs, "--access", "strict", "--shards", "3", "--drain-period", "5s", "--wan", b.dir+"/wan",
			"--public-url", "https://"+ports[0], "--monitor", b.monitors[i])
		host := n.id + ".vertebra.example"
		changes = append(changes, host+":8080", n.http, host+":9090", n.grpc, host, n.id)
	}
	for _, n := range b.nodes {
		n.awaitReady(t)
	}
	b.idToken = registerClinician(t, b.dir, binary, b.nodes[0].admin)
	b.tls = resultOf(client.LoadTLS(certs+"/clients-ca.pem", certs+"/gateway.pem", certs+"/gateway.key")).must(t)
	shipped := resultOf(os.ReadFile("../../docs/examples/" + example)).must(t)
	b.balancer.launch(command(strings.NewReplacer(changes...).Replace(string(shipped))))
	b.connect()
	return b
}

func (b *balancedCluster) connect() {
	t, endpoint := b.t, "https://"+b.balancer.http
	awaitLong(t, "the balancer serves", func() bool {
		b.balancer.checkRunning()
		return statusOverTLS(b.tls, endpoint+"/readyz") == http.StatusOK
	})
	if statusOverTLS(&tls.Config{RootCAs: b.tls.RootCAs}, endpoint+"/readyz") == http.StatusOK {
		t.Error("the balancer admits a client without a certificate")
	}
	b.client = connectClient(t, client.Config{
		Endpoints: []string{endpoint}, TLS: b.tls, DisableDiscovery: true, MaxAttempts: 1,
		Credentials: client.Credentials{
			APIKey: "my-system", KeyFile: b.dir + "/my-system.key", IDToken: client.StaticToken(b.idToken),
		},
	})
	b.patient = resultOf(b.client.CreatePatient(t.Context(), exampleBodies(t, b.client)("create-patient"))).must(t).ID()
	conn := resultOf(grpc.NewClient(b.balancer.grpc, grpc.WithTransportCredentials(credentials.NewTLS(b.tls)))).must(t)
	t.Cleanup(func() { _ = conn.Close() })
	b.locator = vertebrav1.NewLocatorClient(conn)
}

// statusOverTLS returns the status of a GET, or 0.
func statusOverTLS(config *tls.Config, url string) int {
	web := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: time.Minute}
	resp, err := web.Get(url)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

// cut cuts the links between pairs of nodes, such as "n1 n2" or "n1 *", and repairs all others.
func (b *balancedCluster) cut(pairs ...string) {
	nodes, cuts := map[string]any{}, []any{}
	for _, n := range b.nodes {
		nodes[n.id] = map[string]string{"dc": "dc-" + n.id, "peer": n.peer, "gossip": n.gossip}
	}
	for _, pair := range pairs {
		from, to, _ := strings.Cut(pair, " ")
		cuts = append(cuts, map[string]any{"from": from, "to": to, "cut": "stall", "bothWays": true})
	}
	text := resultOf(json.Marshal(map[string]any{"nodes": nodes, "cuts": cuts})).must(b.t)
	if err := errors.Join(os.WriteFile(b.dir+"/next", text, 0o600), os.Rename(b.dir+"/next", b.dir+"/wan")); err != nil {
		b.t.Fatal(err)
	}
}

func (b *balancedCluster) read() error {
	_, err := b.client.ReadPatient(b.t.Context(), b.patient)
	return err
}

func (b *balancedCluster) readStale() error {
	header := http.Header{"Cache-Control": {"max-age=600"}}
	_, err := b.client.Do(b.t.Context(), client.Request{Path: b.path(), Header: header})
	return err
}

func (b *balancedCluster) path() string { return "/personal-demographics/FHIR/R4/Patient/" + b.patient }

func (b *balancedCluster) readOverGRPC() error {
	token, err := b.client.Token(b.t.Context())
	if err != nil {
		return err
	}
	ctx := metadata.AppendToOutgoingContext(b.t.Context(), "authorization", "Bearer "+token)
	selection := &vertebrav1.Selection{NhsNumber: b.patient, Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT}}
	_, err = b.locator.Get(ctx, &vertebrav1.GetRequest{Selection: selection})
	return err
}

func (b *balancedCluster) write() error {
	patient, err := b.client.ReadPatient(b.t.Context(), b.patient)
	if err != nil {
		return err
	}
	version, _ := strconv.Atoi(patient.Version())
	_, err = b.client.Do(b.t.Context(), client.Request{
		Method: http.MethodPatch, Path: b.path(),
		Header: http.Header{"Content-Type": {"application/json-patch+json"}, "If-Match": {fmt.Sprintf(`W/"%d"`, version)}},
		Body:   fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/gender","value":%q}]}`, []string{"male", "female"}[version%2]),
	})
	return err
}

// succeed repeats requests concurrently, for as long as during runs and at least 30 times. None may fail.
func (b *balancedCluster) succeed(situation string, during func(), requests ...func() error) {
	var over atomic.Bool
	var clients sync.WaitGroup
	defer clients.Wait()
	defer over.Store(true)
	for i, request := range requests {
		clients.Go(func() {
			count := 0
			for ; count < 30 || !over.Load(); count++ {
				if err := request(); err != nil {
					b.t.Errorf("%s: client %d: %v", situation, i, err)
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
			b.t.Logf("%s: client %d made %d requests", situation, i, count)
		})
	}
	during()
}

// survivesBadRequests sends requests that a node rejects with long headers or by closing the stream, and checks that
// the balancer then still uses every node.
func (b *balancedCluster) survivesBadRequests() {
	t, token := b.t, resultOf(b.client.Token(b.t.Context())).must(b.t)
	for range 2 * len(b.nodes) {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token)
		longID := metadata.AppendToOutgoingContext(ctx, "x-request-id", strings.Repeat("a", 6000))
		if _, err := b.locator.Get(longID, &vertebrav1.GetRequest{}); status.Code(err) != codes.InvalidArgument {
			t.Errorf("an error with long headers arrives as %v", err)
		}
		for _, name := range []string{"x-a", "x-b", "x-c"} {
			ctx = metadata.AppendToOutgoingContext(ctx, name, strings.Repeat("a", 12000))
		}
		if _, err := b.locator.Get(ctx, &vertebrav1.GetRequest{}); err == nil {
			t.Error("a request with too many headers succeeds")
		}
	}
	served := func() (counts []string) {
		for _, monitor := range b.monitors {
			_, page := get(t, "http://"+monitor+"/metrics")
			counts = append(counts, regexp.MustCompile(`.*operation="Get",service="locator",status="200".*`).FindString(page))
		}
		return counts
	}
	before := served()
	b.succeed("after bad requests", func() {}, b.readOverGRPC)
	for i, after := range served() {
		if after == before[i] {
			t.Errorf("%s is out of use", b.nodes[i].id)
		}
	}
}

// controlLeader returns the node that leads the control group.
func (b *balancedCluster) controlLeader() *secureNode {
	at := -1
	awaitLong(b.t, "the control group has a leader", func() bool {
		_, status := get(b.t, "http://"+b.nodes[1].admin+"/cluster/v1/status")
		leader := gjson.Get(status, "shards.0.leader").Str
		at = slices.IndexFunc(b.nodes, func(n *secureNode) bool { return n.id == leader })
		return at >= 0
	})
	return b.nodes[at]
}

// awaitHAProxy waits until HAProxy's log shows whether a node passes /readyz?majority.
func (b *balancedCluster) awaitHAProxy(node string, up bool) {
	awaitLong(b.t, fmt.Sprintf("%s is up: %v", node, up), func() bool {
		log, server := b.balancer.log.String(), "Server majority/"+node
		return up == (strings.LastIndex(log, server+" is UP") >= strings.LastIndex(log, server+" is DOWN"))
	})
}

func TestDeployHAProxy(t *testing.T) {
	haproxy := requireDaemon(t, "haproxy")
	b := startBalanced(t, "haproxy.cfg", func(config string) *exec.Cmd {
		return exec.Command(haproxy, "-db", "-f", cmdtest.WriteFile(t, config))
	})
	load := []func() error{b.read, b.readOverGRPC, b.write}
	b.survivesBadRequests()
	b.succeed("a rolling restart", func() {
		for _, n := range b.nodes {
			resultOf(n.stop()).must(t)
			n.restart(t)
			b.awaitHAProxy(n.id, true)
		}
	}, load...)

	b.cut("n3 *")
	began := time.Now()
	b.succeed("cutting n3 off", func() { b.awaitHAProxy("n3", false) }, b.readStale)
	t.Logf("HAProxy left n3 after %v", time.Since(began))
	b.succeed("n3 is cut off", func() {}, load...)
	for _, port := range []string{"https://" + b.nodes[2].http, "http://" + b.nodes[2].admin, "http://" + b.monitors[2]} {
		plain, majority := statusOverTLS(b.tls, port+"/readyz"), statusOverTLS(b.tls, port+"/readyz?majority")
		if plain != http.StatusOK || majority != http.StatusServiceUnavailable {
			t.Errorf("%s: /readyz returns %d, and %d with ?majority", port, plain, majority)
		}
	}

	b.cut("n3 *", "n1 n2")
	b.awaitHAProxy("n1", false)
	b.awaitHAProxy("n2", false)
	b.succeed("no majority", func() {}, b.readStale)

	b.cut()
	for _, n := range b.nodes {
		b.awaitHAProxy(n.id, true)
	}
	awaitLong(t, "the cluster is healthy", func() bool {
		_, status := get(t, "http://"+b.nodes[1].admin+"/cluster/v1/status")
		return gjson.Get(status, "healthy").Bool()
	})

	// The control group's leader is at one end of this link, so the node at the other end needs a detour.
	near, far := b.controlLeader(), "n3"
	if near.id == far {
		far = "n1"
	}
	before := len(b.balancer.log.String())
	b.succeed("one link is cut", func() {
		b.cut(near.id + " " + far)
		awaitLong(t, "the leadership moves", func() bool { return b.controlLeader() != near })
	}, load...)
	if log := b.balancer.log.String()[before:]; strings.Contains(log, "code: 503") {
		t.Errorf("a node with a detour failed its check:\n%s", log)
	}
}

// nginxWith returns the command that runs nginx with the given contents of its http block.
func nginxWith(t *testing.T, config string) *exec.Cmd {
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += fmt.Sprintf("%s_temp_path %[1]s;", kind)
	}
	config = "daemon off; master_process off; pid pid; events {} http { access_log off;\n" + config + "}"
	return exec.Command(requireDaemon(t, "nginx"), "-e", "stderr", "-p", t.TempDir(), "-c", cmdtest.WriteFile(t, config))
}

func TestDeployNginx(t *testing.T) {
	requireDaemon(t, "nginx")
	b := startBalanced(t, "nginx.conf", func(config string) *exec.Cmd { return nginxWith(t, config) })
	b.succeed("all nodes run", func() {}, b.read, b.readOverGRPC, b.write)
	b.survivesBadRequests()
	resultOf(b.nodes[0].stop()).must(t)
	b.succeed("n1 has stopped", func() {}, b.read, b.readOverGRPC, b.write)
	if strings.Contains(b.balancer.log.String(), b.patient) {
		t.Error("nginx has logged an NHS number")
	}
}
