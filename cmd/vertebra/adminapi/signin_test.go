package adminapi

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// The server stands for a proxy with a base path. It fails once, issues two tokens, and then rejects the key.
func TestSignInRetriesAndExplainsARejection(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	file, block := filepath.Join(t.TempDir(), "key"), &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
		t.Fatal(err)
	}
	var requests atomic.Int64
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unexpected request for %s", r.URL) })
	mux.HandleFunc("/spine/readyz", http.NotFound)
	mux.HandleFunc("/spine/oauth2/token", func(w http.ResponseWriter, _ *http.Request) {
		switch n := requests.Add(1); n {
		case 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case 2, 3:
			fmt.Fprintf(w, `{"access_token":"token%d","expires_in":"599"}`, n)
		default:
			http.Error(w, `{"error_description":"Invalid 'kid' header"}`, http.StatusUnauthorized)
		}
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	signIn, err := NewSignIn("loader", file, "", server.URL+"/spine/oauth2/token/", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"token2", "token3"} {
		if got, err := signIn(t.Context()); got != want || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	if _, err := signIn(t.Context()); !errors.Is(err, errNoToken) || !strings.Contains(err.Error(), "needs --kid") {
		t.Errorf("got %v, want a final error with advice", err)
	}
}
