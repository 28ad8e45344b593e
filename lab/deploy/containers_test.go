package deploy

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	version "vertebra/api/server/release"
)

// TestImage builds the image, and runs the first three nodes of compose.yaml in it. They serve the spine day, while one
// is stopped with SIGTERM and started again. No request may fail.
func TestImage(t *testing.T) {
	needTools(t, "podman", "runc")
	isolate(t, func() string { return prepareImageStore(t) }, func(store string) {
		c := &containers{podman: podman{t, store}, services: readCompose(t), ips: map[string]string{}}
		c.buildImage()
		c.create()
		c.awaitHealthy()
		c.checkBuild()
		c.checkConfinement()

		generator := c.startSpineDay()
		c.awaitTraffic(generator, "n2")
		c.run("stop", "n2")
		if status := c.run("inspect", "--format={{.State.ExitCode}}", "n2"); status != "0" {
			t.Errorf("the node exited with status %s after SIGTERM", status)
		}
		c.awaitTraffic(generator, "n3")
		c.run("start", "n2")
		c.awaitHealthy()
		c.awaitTraffic(generator, "n1")

		c.checkNoFailure(generator)
		generator.Kill()
		t.Log(c.run("exec", "n2", "/vertebra", "cluster", "check"))
	})
}

// containerNames are the services of compose.yaml that form the cluster.
var containerNames = []string{"n1", "n2", "n3"}

// containers is a cluster of containers, each in a network namespace of the test.
type containers struct {
	podman
	services map[string]composeService
	ips      map[string]string // by container name
	// received counts the bytes that clients have received from each container.
	received map[string]*atomic.Int64
}

// create makes the certificates, starts the nodes and publishes their ports.
func (c *containers) create() {
	makeCerts := append(c.services["certs"].arguments(), "--prescribers") // the spine day prescribes
	c.run(slices.Concat([]string{"run", "--rm", "--network", "none"}, makeCerts)...)
	network := newLocalNetworks(c.t, 1)
	var hosts []string
	c.received = map[string]*atomic.Int64{}
	for _, name := range containerNames {
		c.ips[name] = network.addHost(0)
		c.received[name] = new(atomic.Int64)
		hosts = append(hosts, "--add-host", name+":"+c.ips[name])
	}
	c.t.Cleanup(func() {
		for _, name := range containerNames {
			if c.t.Failed() {
				log := start(c.t, name, c.command("logs", name)...)
				_ = log.AwaitExit(hangTimeout) // its output is printed in any case
			}
			_ = c.try("rm", "--force", "--time=0", name) // the next run removes what is left
		}
	})
	for i, name := range containerNames {
		create := []string{"run", "--detach", "--name", name, "--network", "ns:/run/netns/" + c.ips[name], "--log-driver", "k8s-file"}
		c.run(slices.Concat(create, hosts, c.services[name].arguments())...)
		for _, port := range []string{"8080", "9090"} {
			c.publish(c.services[name].publishedPort(port), port, slices.Concat(containerNames[i:], containerNames[:i]))
		}
	}
}

// publish forwards connections from a local address to a port of the first container that accepts them. It stands for
// the load balancer that a generator needs, because each of its clients stays with one address.
func (c *containers) publish(address, port string, names []string) {
	listener, err := net.Listen("tcp", address)
	check(c.t, err)
	c.t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go c.forward(client, port, names)
		}
	}()
}

func (c *containers) forward(client net.Conn, port string, names []string) {
	defer client.Close()
	for _, name := range names {
		node, err := net.DialTimeout("tcp", net.JoinHostPort(c.ips[name], port), time.Second)
		if err != nil {
			continue
		}
		go func() {
			_, _ = io.Copy(node, client) // until either side closes
			_ = node.Close()
		}()
		_, _ = io.Copy(countingWriter{client, c.received[name]}, node)
		return
	}
}

type countingWriter struct {
	io.Writer
	count *atomic.Int64
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.count.Add(int64(len(p)))
	return w.Writer.Write(p)
}

// awaitHealthy waits until the health checks of the image and of compose.yaml pass, and the cluster is healthy.
func (c *containers) awaitHealthy() {
	for _, name := range containerNames {
		eventually(c.t, name+" passes its health checks", func() error {
			fromCompose := append([]string{"exec", name}, c.services[name].Healthcheck.Test[1:]...)
			return errors.Join(c.try("healthcheck", "run", name), c.try(fromCompose...))
		})
	}
	eventually(c.t, "the cluster is healthy", func() error {
		if err := c.try("exec", "n1", "/vertebra", "cluster", "can-stop", "n2"); err != nil {
			return err
		}
		if status := c.run("exec", "n1", "/vertebra", "cluster", "status"); !strings.Contains(status, ": healthy") {
			return errors.New(status)
		}
		return nil
	})
}

// checkBuild checks that the image has the shipped build of this release.
func (c *containers) checkBuild() {
	printed := c.run("exec", "n1", "/vertebra", "version")
	if !strings.HasPrefix(printed, "vertebra "+version.Tag+" ") || !strings.HasSuffix(printed, "build: cgo, static") {
		c.t.Errorf("the version is %q, want the shipped build of %s", printed, version.Tag)
	}
	pid := c.run("inspect", "--format={{.State.Pid}}", "n1")
	checkNotices(c.t, run(c.t, "cat", filepath.Join("/proc", pid, "root", "licences", "vertebra")))
}

// checkConfinement checks what the kernel enforces on a node.
func (c *containers) checkConfinement() {
	proc := "/proc/" + c.run("inspect", "--format={{.State.Pid}}", "n1")
	if status := run(c.t, "cat", proc+"/status"); firstMatch(`\nUid:\s+(\d+)`, status) != "65532" {
		c.t.Errorf("the node does not run as the image's user:\n%s", status)
	}
	root := filepath.Join(proc, "root")
	if err := os.WriteFile(root+"/written", nil, 0o600); !errors.Is(err, syscall.EROFS) {
		c.t.Errorf("writing to the node's root: got %v, want a read-only file system", err)
	}
	limit, _ := os.ReadFile(root + "/sys/fs/cgroup/memory.max")
	if limit == nil { // cgroups of version 1
		limit, _ = os.ReadFile(root + "/sys/fs/cgroup/memory/memory.limit_in_bytes")
	}
	var bytes int64
	_, _ = fmt.Sscan(string(limit), &bytes) // it stays 0 without a limit
	if got, want := fmt.Sprintf("%dm", bytes>>20), c.services["n1"].MemLimit; got != want {
		c.t.Errorf("the node's memory limit is %s, want %s", got, want)
	}
}

// startSpineDay prepares the cluster and starts a generator, with the image's own program. It returns when the generator
// has measured the capacity and offers a fifth of it.
func (c *containers) startSpineDay() *process {
	dir := c.t.TempDir()
	program, profile := dir+"/vertebra", dir+"/profile.json"
	c.run("cp", "n1:/vertebra", program)
	certs := c.run("volume", "inspect", "--format={{.Mountpoint}}", "certs")
	run(c.t, "ip", "netns", "exec", c.ips["n1"], program, "bench", "prepare", "--profile", profile, "--certs", certs,
		"--people", "300", "--http", "127.0.0.1:8080", "--grpc", "127.0.0.1:9090", "--admin", "127.0.0.1:7070")
	generator := start(c.t, "the generator", program, "bench", "run", "--profile", profile, "--certs", certs,
		"--http", "localhost:8081,localhost:8082,localhost:8083", "--grpc", "localhost:9091,localhost:9092,localhost:9093",
		"--workload", "spine-day", "--flat", "--clients", "12", "--capacity-share", "0.2", "--turns", "1", "--warm-up", "0s",
		"--measure", "15m")
	generator.await(c.t, "the capacity is known", func() error {
		if firstMatch(`(capacity \d)`, generator.output()) == "" {
			return errors.New("the generator has not printed it")
		}
		return nil
	})
	return generator
}

// awaitTraffic waits until a container has sent about two hundred further responses.
func (c *containers) awaitTraffic(generator *process, name string) {
	want := c.received[name].Load() + 256<<10
	generator.await(c.t, name+" serves requests", func() error {
		if missing := want - c.received[name].Load(); missing > 0 {
			return fmt.Errorf("%d bytes are missing", missing)
		}
		return nil
	})
}

// checkNoFailure waits for the generator's next line of progress, and checks its count of failed requests.
func (c *containers) checkNoFailure(generator *process) {
	earlier := len(generator.output())
	var failed string
	generator.await(c.t, "the generator prints its progress", func() error {
		failed = firstMatch(`(\S+) failed so far`, generator.output()[earlier:])
		if failed == "" {
			return errors.New("it has printed nothing")
		}
		return nil
	})
	c.t.Log(generator.output())
	if failed != "0" {
		c.t.Errorf("%s requests failed", failed)
	}
}
