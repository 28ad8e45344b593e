package certs

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// servePorts serves a client port and an admin port, and returns their addresses.
func servePorts(t *testing.T, f *Directory) (clients, admin string) {
	listen := func() (*http.Server, net.Listener) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: http.NotFoundHandler(), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
		t.Cleanup(func() { _ = server.Close() })
		return server, l
	}
	web, webPort := listen()
	web.TLSConfig = f.Server("http/1.1")
	go func() { _ = web.ServeTLS(f.Listener(webPort), "", "") }()
	operators, adminPort := listen()
	go func() { _ = operators.Serve(f.Admin(adminPort)) }()
	return webPort.Addr().String(), adminPort.Addr().String()
}

// isServed sends a request on a new connection, which it leaves open.
func isServed(t *testing.T, url string, config *tls.Config) bool {
	transport := &http.Transport{TLSClientConfig: config}
	t.Cleanup(transport.CloseIdleConnections)
	resp, err := (&http.Client{Transport: transport}).Get(url)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode == http.StatusNotFound
}

func TestAddedCAsApplyAndExpiryClosesConnections(t *testing.T) {
	o := options("n1")
	o.Operators = true
	dir := makeFolder(t, o)
	gateway, errGateway := Client(dir, Gateway)
	operator, errOperator := Client(dir, Operator)
	if errGateway != nil || errOperator != nil {
		t.Fatal(errGateway, errOperator)
	}
	anonymous := &tls.Config{RootCAs: gateway.RootCAs}
	rename := func(from, to string) {
		for _, name := range []string{"/clients-ca", "/operators-ca"} {
			if err := os.Rename(dir+name+from, dir+name+to); err != nil {
				t.Fatal(err)
			}
		}
	}
	rename(".pem", ".away")
	var ahead atomic.Int64
	now := func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	f, err := Open(dir, "n1", now, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	clients, admin := servePorts(t, f)
	if !isServed(t, "https://"+clients, anonymous) || !isServed(t, "http://"+admin, nil) || f.Recheck() != 0 {
		t.Fatal("the ports are not open without CAs")
	}

	rename(".away", ".pem")
	if cut := f.Recheck(); cut != 2 {
		t.Errorf("the CAs closed %d connections without a certificate, want 2", cut)
	}
	rename(".pem", ".away") // a CA that goes missing stays in force
	if isServed(t, "https://"+clients, anonymous) || isServed(t, "http://"+admin, nil) || isServed(t, "https://"+admin, anonymous) {
		t.Error("a client without a certificate is served")
	}
	if !isServed(t, "https://"+clients, gateway) || !isServed(t, "https://"+admin, operator) || f.Recheck() != 0 {
		t.Error("a client with a certificate is not served")
	}

	ahead.Store(int64(o.Validity + time.Minute))
	if cut := f.Recheck(); cut != 2 {
		t.Errorf("the expiry closed %d connections, want 2", cut)
	}
}

func TestAddedServerCertificateIsReported(t *testing.T) {
	dir := makeFolder(t, options("n1"))
	text := readText(t, dir+"/n1-server.pem")
	if err := os.Remove(dir + "/n1-server.pem"); err != nil {
		t.Fatal(err)
	}
	f, err := open(dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	writeText(t, dir+"/n1-server.pem", text)
	if _, problems := f.Validities(); len(problems) != 1 || !strings.Contains(problems[0].Error(), "restarts") {
		t.Errorf("got %v", problems)
	}
}
