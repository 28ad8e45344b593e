package main

import (
	"context"
	"crypto/tls"
	"net/http"
	"path/filepath"

	apiclient "vertebra/api/client"
)

// security holds the certificates of the servers with a FHIR API, and of their clients. The zero value disables TLS.
type security struct {
	dir    string
	client *tls.Config
}

// newSecurity generates certificates in dir.
func newSecurity(ctx context.Context, binary, dir string) (security, error) {
	err := runCommand(ctx, nil, binary, "certs", "dev", "--out", dir, "--nodes", "n1,n2,n3", "--host", "127.0.0.1")
	if err != nil {
		return security{}, err
	}
	gateway := filepath.Join(dir, "gateway")
	config, err := apiclient.LoadTLS(filepath.Join(dir, "clients-ca.pem"), gateway+".pem", gateway+".key")
	return security{dir, config}, err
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
	pair := filepath.Join(certs, nodeID(0)+"-server")
	return http.ListenAndServeTLS(address, pair+".pem", pair+".key", handler)
}
