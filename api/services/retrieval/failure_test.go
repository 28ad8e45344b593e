package retrieval

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/framework/directory"
	"vertebra/consensus/pacing"
)

// A failure at any stage reaches the client as an error, and the log with its receiver and cause but without the path.
func TestProviderFailures(t *testing.T) {
	const (
		ok       = "HTTP/1.1 200 OK\r\n"
		unframed = ok + "\r\nAllergies: "
		chunked  = ok + "Transfer-Encoding: chunked\r\n\r\n4\r\nnone\r\n"
	)
	certified := httptest.NewTLSServer(nil) // only for its certificate
	certified.Close()
	for name, test := range map[string]struct {
		response                       string
		alert, down, untrusted, mutual bool
		want                           cause
	}{
		"no length, closing alert": {response: unframed, alert: true},
		"no length, no alert":      {response: unframed, want: causeCutShort},
		"HTTP/1.0, no alert":       {response: "HTTP/1.0 200 OK\r\n\r\nAllergies: ", want: causeCutShort},
		"whole length, no alert":   {response: ok + "Content-Length: 4\r\n\r\nnone"},
		"part of the length":       {response: ok + "Content-Length: 9\r\n\r\nnone", alert: true, want: causeCutShort},
		"all chunks, no alert":     {response: chunked + "0\r\n\r\n"},
		"no last chunk":            {response: chunked, alert: true, want: causeCutShort},
		"part of the headers":      {response: ok, want: causeNoResponse},
		"not HTTP":                 {response: "9990000018 is unknown\r\n", want: causeNoResponse},
		"too large":                {response: ok + "Content-Length: 999999999\r\n\r\n", want: causeTooLarge},
		"down":                     {down: true, want: causeConnect},
		"untrusted":                {untrusted: true, want: causeTLS},
		"no client certificate":    {mutual: true, want: causeTLS},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			server := &tls.Config{Certificates: certified.TLS.Certificates}
			if test.mutual { // TLS 1.2 rejects the client within the handshake
				server.ClientAuth, server.MaxVersion = tls.RequireAnyClientCert, tls.VersionTLS12
			}
			go func() {
				raw, err := listener.Accept()
				if err != nil {
					return
				}
				defer raw.Close()
				conn := tls.Server(raw, server)
				if _, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
					_, _ = io.WriteString(conn, test.response)
				}
				if test.alert {
					_ = conn.Close()
				}
			}()
			config := Config{TLS: &tls.Config{RootCAs: x509.NewCertPool()}}
			if !test.untrusted {
				config.TLS.RootCAs.AddCert(certified.Certificate())
			}
			if test.down {
				config.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no route") }
			}
			var log strings.Builder
			f := newForwarder(config, slog.New(slog.NewTextHandler(&log, nil)))
			defer f.transport.CloseIdleConnections()
			client := &discardingRelay{in: httptest.NewRequest(http.MethodGet, "https://"+listener.Addr().String()+"/9990000018", nil)}
			err = f.forward(t.Context(), client, &request{
				method: http.MethodGet, url: client.in.URL, header: http.Header{}, receiver: directory.System{ASID: "200000000002"},
			})
			line, failed := log.String(), test.want != ""
			if (err != nil) != failed || strings.Contains(line, "receiver=200000000002") != failed ||
				!strings.Contains(line, string(test.want)) || strings.Contains(line, "9990000018") {
				t.Errorf("got %v, and the log has %q", err, line)
			}
		})
	}
}

func TestFailuresAreLoggedAtALimitedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		failures := failureLog{log: slog.New(slog.NewTextHandler(&log, nil))}
		check := func(receivers int, c cause, want int) {
			t.Helper()
			log.Reset()
			for i := range 3 * receivers {
				failures.record(&request{url: &url.URL{}, receiver: directory.System{ASID: fmt.Sprint(i / 3)}}, &failure{cause: c})
			}
			if got := strings.Count(log.String(), "\n"); got != want {
				t.Errorf("%d receivers, %s: %d lines, want %d", receivers, c, got, want)
			}
		}
		check(2, causeTLS, 2)
		check(2, causeTLS, 0)
		check(2*pacing.MaxLogLines, causeTimeout, pacing.MaxLogLines-2)
		time.Sleep(pacing.LogWindow)
		check(1, causeTLS, 1)
	})
}
