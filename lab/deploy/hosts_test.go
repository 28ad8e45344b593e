package deploy

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"vertebra/lab/simntp"
)

// TestSeparateHosts runs three releases of the chart, one in each data centre, as a single cluster.
func TestSeparateHosts(t *testing.T) {
	needTools(t, "helm", "wirefilter", "dpipe", "vde_plug")
	isolate(t, func() string { return programPath(t) }, func(program string) {
		c := newCluster(t, program, "--set=clockServers={"+clockServerAddress+"}")
		c.clockServer = serveTime(t)
		for _, step := range []struct {
			name string
			run  func()
		}{
			{"bootstrap with late DNS", c.bootstrap},
			{"local reads", c.readLocally},
			{"rolling restart", c.restartOneByOne},
			{"data centre cut off", c.cutOffDataCentre},
			{"full stops", c.restartInEveryOrder},
			{"drain period", c.serveWhileDraining},
			{"backup schedule", c.scheduleBackups},
		} {
			began := time.Now()
			step.run()
			if t.Failed() {
				t.Fatalf("%s failed", step.name)
			}
			writes := c.writes[0].Load() + c.writes[1].Load() + c.writes[2].Load()
			t.Logf("%s: %.0f s, %d writes so far", step.name, time.Since(began).Seconds(), writes)
		}
	})
}

// programPath returns the program that the hosts run.
func programPath(t *testing.T) string {
	program := os.Getenv("VERTEBRA_PROGRAM")
	if program == "" {
		program = t.TempDir() + "/vertebra"
		run(t, repository+"/docs/deploy/shipped", "go", "build", "-C", repository, "-o", program, "./cmd/vertebra")
	}
	return program
}

// cluster is the system under test, with its clients.
type cluster struct {
	traffic
	kubelet   *kubelet
	certs     string
	backupJob *pod
	// clockServer is set only by TestSeparateHosts.
	clockServer *simntp.Server
}

// dataCentres has the names of the data centres, which are also those of their releases.
var dataCentres = []string{"leeds", "london", "cardiff"}

// serviceName returns the DNS name of a data centre's Service for clients.
func serviceName(dc int) string {
	return dataCentres[dc] + "." + namespace + ".svc." + dataCentres[dc] + ".test"
}

func renderDataCentre(t *testing.T, name string, flags ...string) *release {
	location := "--set=dataCentre=" + name + ",clusterDomain=" + name + ".test"
	return render(t, name, append([]string{"--values=testdata/hosts.yaml", location}, flags...)...)
}

// newCluster creates the pods of a cluster. The flags are passed to Helm.
func newCluster(t *testing.T, program string, flags ...string) *cluster {
	k := &kubelet{t: t, network: newNetwork(t), program: program, dir: "/run", secrets: map[string][]string{}}
	c := &cluster{traffic: traffic{t: t, roundTrip: 10 * time.Millisecond}, kubelet: k, certs: k.dir + "/certs"}
	generate := []string{program, "certs", "dev", "--operators", "--out", c.certs}
	for dc, name := range dataCentres {
		generate = append(generate, "--nodes", name+"-0", "--host", "*."+name+"-nodes."+namespace+".svc."+name+".test",
			"--host", serviceName(dc),
			"--host", fmt.Sprintf("10.%d.1.%d", dc, dc+1)) // the node's first address, for vertebra load
	}
	run(t, generate...)
	key := make([]byte, 32)
	rand.Read(key)
	check(t, os.WriteFile(c.certs+"/keys", []byte("1 "+base64.StdEncoding.EncodeToString(key)), 0o600))
	addSecret := func(name string, files ...string) {
		for _, file := range files {
			k.secrets[name] = append(k.secrets[name], c.certs+"/"+file)
		}
	}
	addSecret("encryption", "keys")
	for dc, name := range dataCentres {
		r := renderDataCentre(t, name, flags...)
		node := r.nodes.Name + "-0"
		addSecret(name+"-certs", "nodes-ca.pem", "clients-ca.pem", "operators-ca.pem", "gossip.keys",
			node+".pem", node+".key", node+"-server.pem", node+"-server.key")
		p := k.create(node, dc, r.nodes.Spec.Template.Spec)
		p.dnsName = node + "." + r.nodes.Spec.ServiceName + "." + namespace + ".svc." + name + ".test"
		c.pods = append(c.pods, p)
		if dc == 0 {
			addSecret(name+"-operator", "clients-ca.pem", "operator.pem", "operator.key")
			c.backupJob = k.create(r.backup.Name, dc, r.backup.Spec.Template.Spec)
		}
	}
	c.client = clientAs(t, c.certs, "gateway")
	return c
}

// clientAs returns a client that presents the named certificate and reuses its connections.
func clientAs(t *testing.T, certs, name string) *http.Client {
	pair, err := tls.LoadX509KeyPair(certs+"/"+name+".pem", certs+"/"+name+".key")
	check(t, err)
	authority, err := os.ReadFile(certs + "/clients-ca.pem")
	check(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	config.RootCAs.AppendCertsFromPEM(authority)
	return &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: config, MaxIdleConnsPerHost: 16}}
}

// start starts a node at a new address, and waits until its process is running.
func (c *cluster) start(p *pod, override ...string) {
	c.kubelet.start(p, override...)
	p.await(c.t, p.name+" is live", p.live)
}

// awaitServing waits until each of the nodes is ready and has returned the latest version of every patient.
func (c *cluster) awaitServing(pods ...*pod) {
	for _, p := range pods {
		p.await(c.t, p.name+" is ready", p.ready)
		p.await(c.t, p.name+" serves every patient", func() error { return c.forAll(p, c.read) })
	}
}

// awaitAdmin waits until the response to a request on a node's admin port contains want.
func (c *cluster) awaitAdmin(p *pod, path, want string) {
	operator := clientAs(c.t, c.certs, "operator")
	defer operator.CloseIdleConnections()
	p.await(c.t, p.name+" reports "+want, func() error {
		_, body, err := send(operator, http.MethodGet, "https://"+p.address("admin")+path, "")
		if strings.Contains(body, want) {
			return nil
		}
		return errors.Join(err, errors.New(body))
	})
}

func (c *cluster) awaitHealthy() {
	for _, p := range c.pods {
		c.awaitAdmin(p, "/cluster/v1/status", `"healthy":true`)
	}
}

// bootstrap publishes the nodes' names only after each has failed to resolve them, and then loads the patients.
func (c *cluster) bootstrap() {
	for _, p := range c.pods {
		c.start(p)
	}
	for _, p := range c.pods {
		c.awaitAdmin(p, "/readyz", "no such host")
	}
	for _, p := range c.pods {
		c.kubelet.publish(p)
		if strings.Contains(p.output(), "is not a setting") {
			c.t.Errorf("the chart gives %s an unknown setting", p.name)
		}
	}
	c.awaitServing(c.pods...)
	c.awaitHealthy()
	file := c.t.TempDir() + "/patients.ndjson"
	for _, number := range writePatients(c.t, file, 12) {
		c.patients = append(c.patients, &patient{number: number, version: 1})
	}
	run(c.t, c.kubelet.program, "load", file, "--grpc", c.pods[0].address("grpc"), "--certs", c.certs, "--application=test")
}

// readLocally checks that every node comes to serve all patients under read leases, without contacting another node.
// The hosts share a kernel, so it also checks that the leases depend on the clock server.
func (c *cluster) readLocally() {
	const leased = "vertebra_cluster_leased_readings_total"
	c.clockServer.SetFaults(simntp.Faults{Silent: true})
	for _, p := range c.pods {
		c.awaitAdmin(p, "/cluster/v1/status", "cannot be read ("+clockServerAddress)
		c.awaitServing(p)
	}
	c.clockServer.SetFaults(simntp.Faults{})
	for _, p := range c.pods {
		p.await(c.t, p.name+" serves every read locally", func() error {
			before := p.metric(c.t, leased)
			if err := c.forAll(p, c.read); err != nil {
				return err
			}
			// Background work reads too. Requiring the exact count rejects a round in which it took part.
			if local := int(p.metric(c.t, leased) - before); local != len(c.patients) {
				return fmt.Errorf("%d local reads for %d requests", local, len(c.patients))
			}
			return nil
		})
	}
}

// restartOneByOne restarts each node under load. DNS returns the previous address until the node is ready again.
func (c *cluster) restartOneByOne() {
	check(c.t, errors.Join(c.during(func() {
		for _, p := range c.pods {
			check(c.t, p.Signal(syscall.SIGTERM))
			p.wait(c.t)
			c.start(p)
			p.await(c.t, p.name+" is ready", p.ready)
			c.kubelet.publish(p)
			c.awaitWrites(p)
			c.awaitHealthy() // in place of the chart's minReadySeconds
		}
	})...))
}

// busiestLeader returns the node that leads the most shards, and the other nodes.
func (c *cluster) busiestLeader() (leader *pod, others []*pod) {
	leader = slices.MaxFunc(c.pods, func(a, b *pod) int { return c.leaderships(a) - c.leaderships(b) })
	return leader, slices.DeleteFunc(slices.Clone(c.pods), func(p *pod) bool { return p == leader })
}

func (c *cluster) leaderships(p *pod) int {
	return int(p.metric(c.t, "vertebra_consensus_leading_shards"))
}

// cutOffDataCentre isolates a leader under load. Requests may fail, but the majority must keep every acknowledged write.
func (c *cluster) cutOffDataCentre() {
	isolated, majority := c.busiestLeader()
	var heal func()
	failures := c.during(func() {
		heal = c.kubelet.network.cutOff(isolated.dc)
		c.awaitWrites(majority...)
	})
	c.t.Logf("%d requests failed while %s was cut off", len(failures), isolated.name)
	eventually(c.t, "the majority updates every patient", func() error { return c.forAll(majority[0], c.update) })
	if c.read(isolated, c.patients[0]) == nil {
		c.t.Errorf("%s served a linearizable read while it was cut off", isolated.name)
	}
	heal()
	c.awaitServing(c.pods...)
}

// restartInEveryOrder stops all nodes and starts them at new addresses, so that every address that they have stored is
// wrong. The first stop is graceful, and the others are crashes. Two nodes must serve before the third starts.
func (c *cluster) restartInEveryOrder() {
	for _, p := range c.pods {
		check(c.t, p.Signal(syscall.SIGTERM))
	}
	for _, p := range c.pods {
		p.wait(c.t)
	}
	for _, order := range [][3]int{{2, 1, 0}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {0, 1, 2}} {
		for _, p := range c.pods {
			p.Kill()
		}
		c.kubelet.network.names.Clear()
		for i, dc := range order {
			p := c.pods[dc]
			// serveWhileDraining needs a drain period that cannot end on a slow machine.
			c.start(p, "VERTEBRA_DRAIN_PERIOD=1h")
			c.kubelet.publish(p)
			if i == 0 {
				c.awaitAdmin(p, "/readyz", "waiting for the control group")
				continue
			}
			c.awaitServing(p)
			p.await(c.t, p.name+" accepts a write", func() error { return c.update(p, c.patients[dc]) })
		}
		c.awaitServing(c.pods[order[0]])
	}
}

// serveWhileDraining checks the state of a node after SIGTERM. It then kills the node and starts it at a new address,
// while gossip still considers it alive at the previous one.
func (c *cluster) serveWhileDraining() {
	p, _ := c.busiestLeader()
	check(c.t, p.Signal(syscall.SIGTERM))
	p.await(c.t, p.name+" is unready and leads nothing", func() error {
		if err, leads := p.ready(), c.leaderships(p); !errors.Is(err, errUnavailable) || leads > 0 {
			return fmt.Errorf("it leads %d shards, and its probe returns %v", leads, err)
		}
		return nil
	})
	p.await(c.t, p.name+" serves while draining", func() error { return c.forAll(p, c.update) })
	response, _, err := send(c.client, http.MethodGet, "https://"+p.address("https")+"/livez", "")
	check(c.t, err)
	if !response.Close {
		c.t.Error("a draining node does not ask its clients to reconnect")
	}
	p.Kill()
	c.start(p)
	c.kubelet.publish(p)
	c.awaitServing(p)
}

// scheduleBackups runs the chart's Job, with retries as in Kubernetes, and checks that the cluster has the schedule.
func (c *cluster) scheduleBackups() {
	for range 10 {
		c.kubelet.start(c.backupJob)
		<-c.backupJob.Done()
		if c.backupJob.Err() == nil {
			break
		}
	}
	check(c.t, c.backupJob.Err())
	c.awaitAdmin(c.pods[1], "/admin/v1/backup", "/archive")
}
