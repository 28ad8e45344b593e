package edge

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestClientsNoticeAnAbortedResponse(t *testing.T) {
	for _, version := range []string{"1.0", "1.1"} {
		for _, secure := range []bool{false, true} {
			received := make(chan struct{})
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				c := &routeCall{r: r, control: http.NewResponseController(w)}
				_, _ = io.WriteString(w, "Allergies: ")
				_ = c.control.Flush()
				<-received
				c.abort()
			}))
			conn, err := net.Dial("tcp", server.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			if secure {
				server.StartTLS()
				config := server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
				config.ServerName = "127.0.0.1"
				conn = tls.Client(conn, config)
			} else {
				server.Start()
			}
			fmt.Fprintf(conn, "GET / HTTP/%s\r\nHost: node\r\n\r\n", version)
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			close(received)
			if err != nil {
				t.Fatal(err)
			}
			if body, err := io.ReadAll(resp.Body); err == nil {
				t.Errorf("HTTP/%s, TLS %t: %q passes for complete", version, secure, body)
			}
			_ = conn.Close()
			server.Close()
		}
	}
}
