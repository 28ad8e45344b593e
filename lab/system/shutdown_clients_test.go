package system

import (
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"vertebra/cmd/vertebra/certs"
	"vertebra/lab/launch"
	"vertebra/lab/testenv"
)

// A node exits cleanly whatever clients do on any of its ports: silent connections, half a handshake, a request body
// that never ends, a response that is never read, an open stream. The deadlines of the shutdown are tested in simulated
// time.
func TestShutdownWithMisbehavingClients(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary := builtBinary(t)
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprintf("tls %v", secure), func(t *testing.T) {
			t.Parallel()
			n, arguments := newSecureNode(t, "n1"), []string{"--replicas", "1", "--bootstrap-expect", "1"}
			arguments = append(arguments, "--join", n.gossip, "--otlp", silentListener(t)) // a standalone node has no peer ports
			if secure {
				made := filepath.Join(t.TempDir(), "certs")
				if err := certs.Make(made, certs.Options{Nodes: []string{"n1"}, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}); err != nil {
					t.Fatal(err)
				}
				arguments = append(arguments, "--certs", made)
			}
			serveProcess(t, binary, n, arguments...)
			awaitLong(t, "the node is ready", func() bool { return launch.Ready(t.Context(), "http://"+n.admin) })
			for _, address := range []string{n.http, n.grpc, n.admin, n.peer, n.gossip} {
				hold(t, address, "")
				hold(t, address, "\x16\x03\x01\x02\x00\x01") // a truncated TLS record
				hold(t, address, "PRI * HTTP/2.0\r\n")       // half of the HTTP/2 preface
				hold(t, address, "GET / HTTP/1.1\r\nHost: ")
			}
			if !secure {
				hold(t, n.http, "PATCH /personal-demographics/FHIR/R4/Patient/9000000009 HTTP/1.1\r\nHost: x\r\nNHSD-Access-Mode: application-restricted\r\n"+
					"NHSD-Application-ID: trial\r\nContent-Length: 1000\r\n\r\n{")
				hold(t, n.http, "GET /personal-demographics/FHIR/R4/Patient/9000000009 HTTP/1.1\r\nHost: x\r\nNHSD-Access-Mode: application-restricted\r\n"+
					"NHSD-Application-ID: trial\r\nTraceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\r\n\r\n") // its span cannot be exported
				hold(t, n.admin, "GET /debug/pprof/trace?seconds=240 HTTP/1.1\r\nHost: localhost\r\n\r\n")
				watchHealth(t, n.grpc)
			}
			took, err := n.stop()
			if err != nil {
				t.Errorf("ended after %v: %v\n%s", took, err, n.log.String())
			}
			t.Logf("ended after %v", took.Round(time.Millisecond))
		})
	}
}

// silentListener returns the address of a trace collector that accepts connections and never responds.
func silentListener(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0") // connections wait in the backlog
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener.Addr().String()
}

// hold opens a connection, sends the text and keeps it open until the test ends.
func hold(t *testing.T, address, text string) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	if _, err := io.WriteString(conn, text); err != nil {
		t.Fatal(err)
	}
}

// watchHealth opens a gRPC stream that never ends.
func watchHealth(t *testing.T, address string) {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	watch, err := healthv1.NewHealthClient(conn).Watch(t.Context(), &healthv1.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := watch.Recv(); err != nil {
		t.Fatal(err)
	}
}
