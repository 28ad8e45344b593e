package bench

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"
)

// controlBytes is the size of the control server's response, which is about that of a Patient.
const controlBytes = 2500

// controlAddresses tells a generator how to reach its control server.
type controlAddresses struct {
	Plain, TLS  string
	Certificate []byte
}

// ServeControl runs the server of a [Control] on loopback, with and without TLS, and writes its addresses to out. It
// returns when in ends, so it does not outlive a generator that is killed.
func ServeControl(ctx context.Context, in io.Reader, out io.Writer) error {
	certificate, err := loopbackCertificate()
	if err != nil {
		return err
	}
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer plain.Close()
	secure, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS13,
		NextProtos: []string{"h2", "http/1.1"},
	})
	if err != nil {
		return err
	}
	body := make([]byte, controlBytes)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		_, _ = w.Write(body) // fails only if the client has gone
	})}
	defer server.Close()
	ended := make(chan error, 3)
	go func() { ended <- server.Serve(plain) }()
	go func() { ended <- server.Serve(secure) }()
	go func() {
		_, err := io.Copy(io.Discard, in)
		ended <- err
	}()
	addresses := controlAddresses{plain.Addr().String(), secure.Addr().String(), certificate.Certificate[0]}
	if err := json.NewEncoder(out).Encode(addresses); err != nil {
		return err
	}
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return nil
	}
}

// loopbackCertificate returns a new self-signed certificate for 127.0.0.1.
func loopbackCertificate() (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore:   time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, err
}
