package system

import (
	"bufio"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"vertebra/api/client"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
)

// A client must notice a document that breaks off, whatever wraps the node's sockets. HTTP/1.0 gets an error status.
func TestBrokenDocumentIsNotComplete(t *testing.T) {
	t.Parallel()
	const interaction = "urn:nhs:names:services:gpconnect:documents:fhir:rest:read:binary-1"
	for _, security := range []string{"plain", "TLS", "mutual TLS"} {
		t.Run(security, func(t *testing.T) {
			if security != "plain" {
				testenv.RequireLong(t)
			}
			breaks := make(chan bool, 1)
			provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, "Allergies: ")
				_ = http.NewResponseController(w).Flush()
				if <-breaks {
					panic(http.ErrAbortHandler)
				}
				_, _ = io.WriteString(w, "penicillin")
			}))
			defer provider.Close()
			defer close(breaks)
			n, dial := startProxyNode(t, provider, security)
			systems := cmdtest.WriteFile(t, fmt.Sprintf(`[{"asid":"200000000001","ods":"A83008","interactions":[{"id":%q}]},
				{"asid":"200000000002","ods":"RR8","interactions":[{"id":%[1]q,"address":%q}]}]`, interaction, provider.URL))
			runIn(t, "", builtBinary(t), "directory", "system", "add", systems, "--admin", n.admin)

			fetch := func(version string, broken bool) ([]byte, error) {
				conn := resultOf(dial()).must(t)
				defer conn.Close()
				_ = conn.SetDeadline(time.Now().Add(testenv.HangTimeout))
				fmt.Fprintf(conn, "GET /ssp/%s/Binary/1 %s\r\nHost: %s\r\nSsp-InteractionID: %s\r\nSsp-TraceID: 1\r\n"+
					"Ssp-From: 200000000001\r\nSsp-To: 200000000002\r\nNHSD-ASID: 200000000001\r\n"+
					"Authorization: Bearer e30.e30.\r\n\r\n", provider.URL, version, n.http, interaction)
				breaks <- broken
				resp := resultOf(http.ReadResponse(bufio.NewReader(conn), nil)).must(t)
				if resp.StatusCode != http.StatusOK {
					return nil, errors.New(resp.Status)
				}
				if version == "HTTP/1.0" && resp.ContentLength < 0 {
					t.Error("an HTTP/1.0 response has no length")
				}
				return io.ReadAll(resp.Body)
			}
			for _, version := range []string{"HTTP/1.0", "HTTP/1.1"} {
				if body, err := fetch(version, false); err != nil || string(body) != "Allergies: penicillin" {
					t.Fatalf("%s: the whole document is %q: %v", version, body, err)
				}
				if body, err := fetch(version, true); err == nil || os.IsTimeout(err) {
					t.Errorf("%s: %q does not break off: %v", version, body, err)
				}
			}
		})
	}
}

// startProxyNode starts a production node that trusts a provider, and returns a function that connects to its HTTP port.
func startProxyNode(t *testing.T, provider *httptest.Server, security string) (*secureNode, func() (net.Conn, error)) {
	n, certs := newSecureNode(t, "n1"), t.TempDir()+"/certs"
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw})
	flags := []string{"--replicas", "1", "--bootstrap-expect", "1", "--proxy-ca", cmdtest.WriteFile(t, string(ca))}
	dial := func() (net.Conn, error) { return net.Dial("tcp", n.http) }
	if security != "plain" {
		runIn(t, "", builtBinary(t), "certs", "dev", "--out", certs, "--nodes", n.id)
		config := resultOf(client.LoadTLS(certs+"/clients-ca.pem", certs+"/gateway.pem", certs+"/gateway.key")).must(t)
		dial = func() (net.Conn, error) { return tls.Dial("tcp", n.http, config) }
		flags = append(flags, "--certs", certs)
	}
	if security == "TLS" {
		if err := os.Remove(certs + "/clients-ca.pem"); err != nil {
			t.Fatal(err)
		}
	}
	serveProcess(t, builtBinary(t), n, flags...)
	n.awaitReady(t)
	return n, dial
}
