package main

import (
	"crypto/tls"
	"net"
	"net/http"
	"path/filepath"

	apiclient "vertebra/api/client"
	"vertebra/bench/profile"
)

// security holds the certificates and tokens of a running cluster, which its peers use too. The zero value disables both.
type security struct {
	dir      string
	client   *tls.Config
	sessions *profile.Sessions
}

// loadSecurity reads the certificates in dir. Every server must have one that is valid for the given node.
func loadSecurity(dir, node string) (security, error) {
	gateway := filepath.Join(dir, "gateway")
	config, err := apiclient.LoadTLS(filepath.Join(dir, "clients-ca.pem"), gateway+".pem", gateway+".key")
	if err != nil {
		return security{}, err
	}
	config.ServerName, _, err = net.SplitHostPort(node)
	return security{dir: dir, client: config}, err
}

func (s security) url(address string) string {
	if s.client != nil {
		return "https://" + address
	}
	return "http://" + address
}

// httpClient returns an HTTP/1.1 client that keeps n connections to each server.
func (s security) httpClient(n int) *http.Client {
	transport := &http.Transport{TLSClientConfig: s.client, MaxIdleConnsPerHost: n, DisableCompression: true}
	return &http.Client{Transport: transport}
}

// listenAndServe serves HTTP. If certs names a directory, it uses TLS with the first node's certificate.
func listenAndServe(address, certs string, handler http.Handler) error {
	if certs == "" {
		return http.ListenAndServe(address, handler)
	}
	pair := filepath.Join(certs, centreName(0)+"-server")
	return http.ListenAndServeTLS(address, pair+".pem", pair+".key", handler)
}
