package edge

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
)

func TestClientsNoticeAnAbortedResponse(t *testing.T) {
	for _, version := range []string{"1.0", "1.1"} {
		for _, secure := range []bool{false, true} {
			handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if version == "1.0" { // without a length, the response would not be streamed
					w.Header().Set("Content-Length", strconv.Itoa(2*maxHeldBytes))
				}
				_, _ = w.Write(make([]byte, maxHeldBytes+1))
				panic(http.ErrAbortHandler)
			})
			server := httptest.NewUnstartedServer(holdingEdge(maxHeldBytes, io.Discard).withLengths(handler))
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
			if err == nil {
				_, err = io.Copy(io.Discard, resp.Body)
			}
			if err == nil {
				t.Errorf("HTTP/%s, TLS %t: the response passes for complete", version, secure)
			}
			_ = conn.Close()
			server.Close()
		}
	}
}
