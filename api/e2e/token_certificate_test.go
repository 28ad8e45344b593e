package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

const pseudonymiseBody = `{"domain":"dars-0001","type":"nhs-number","values":["9990000018"]}`

// selfSigned returns a self-signed certificate. Only its fingerprint matters here.
func selfSigned(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// A certificate-bound token is rejected on a connection with another certificate or with none, over HTTP and gRPC.
func TestTokenBoundToCertificate(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	if status, body := (&rig{edge: r.edge}).operate(t, "POST", "applications", `{"apiKey":"app-1","certificateBound":true}`); status != 200 {
		t.Fatal(status, body)
	}
	services := handlerOf(t, r.edge)
	server := httptest.NewUnstartedServer(services)
	settings := &tls.Config{ClientAuth: tls.RequestClientCert, Certificates: []tls.Certificate{selfSigned(t)}}
	server.TLS = settings.Clone()
	server.StartTLS()
	defer server.Close()
	rpc := r.edge.GRPCServer(credentials.NewTLS(settings), nil)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = rpc.Serve(listener) }()
	defer rpc.Stop()

	ask := func(shown []tls.Certificate, path, contentType, token, body string) (int, string) {
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: shown}, DisableKeepAlives: true}}
		q, err := http.NewRequestWithContext(t.Context(), "POST", server.URL+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		q.Header.Set("Content-Type", contentType)
		q.Header.Set("Authorization", "Bearer "+token)
		q.Header.Set("X-Request-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D068")
		resp, err := web.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(text)
	}
	form := func(jti string) string {
		return url.Values{"grant_type": {"client_credentials"}, "client_assertion": {r.assertion(t, "app-1", jti)},
			"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"}}.Encode()
	}
	const asForm = "application/x-www-form-urlencoded"
	own, other := []tls.Certificate{selfSigned(t)}, []tls.Certificate{selfSigned(t)}
	if status, body := ask(nil, "/oauth2/token", asForm, "", form("none")); status != 401 || gjson.Get(body, "error").String() != "invalid_client" {
		t.Error("without a certificate:", status, body)
	}
	status, body := ask(own, "/oauth2/token", asForm, "", form("own"))
	if status != 200 {
		t.Fatal(status, body)
	}
	token := gjson.Get(body, "access_token").String()
	for name, c := range map[string]struct {
		shown []tls.Certificate
		want  int
		code  codes.Code
	}{"its own": {own, 200, codes.OK}, "another": {other, 401, codes.Unauthenticated}, "none": {nil, 401, codes.Unauthenticated}} {
		status, body := ask(c.shown, "/de-id/v1/pseudonymise", "application/json", token, pseudonymiseBody)
		if status != c.want {
			t.Errorf("%s: %d %s", name, status, body)
		}
		status, body = ask(c.shown, "/personal-demographics/FHIR/R4/Patient", "application/json", token, "{}")
		if refused := strings.Contains(body, "Invalid Access Token"); refused != (c.want == 401) {
			t.Errorf("%s, demographics: %d %s", name, status, body)
		}
		if code := pseudonymiseOver(t, listener.Addr().String(), token, c.shown); code != c.code {
			t.Errorf("%s over gRPC: %v", name, code)
		}
	}
}

func pseudonymiseOver(t *testing.T, address, token string, shown []tls.Certificate) codes.Code {
	t.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{InsecureSkipVerify: true, Certificates: shown})))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token), hangTimeout)
	defer cancel()
	_, err = vertebrav1.NewDeidentifyClient(conn).Pseudonymise(ctx, &vertebrav1.PseudonymiseRequest{
		Body: &httpbody.HttpBody{ContentType: "application/json", Data: []byte(pseudonymiseBody)}})
	return status.Code(err)
}
