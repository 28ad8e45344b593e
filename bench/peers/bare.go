package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/lab/launch"
)

// bare is the baseline: a Pebble store behind net/http that syncs every write. It runs this program with bareFlag.
type bare struct {
	server  *launch.Process
	address string
}

// bareFlag selects the bare server. The next arguments are its directory and address.
const bareFlag = "serve-bare"

func (b *bare) name() string { return "bare" }

func (b *bare) start(ctx context.Context, dir string, addresses []string) (err error) {
	b.address = addresses[0]
	b.server, err = runSelf(ctx, security{}, dir, b.address, bareFlag, filepath.Join(dir, "bare"), b.address)
	return err
}

func (b *bare) processes() []int { return pidsOf([]*launch.Process{b.server}) }
func (b *bare) stop() error      { return stopAll([]*launch.Process{b.server}) }

func (b *bare) connect(_ context.Context, _ clientKind, n int) (clients []client, closeAll func(), err error) {
	transport := &http.Transport{MaxIdleConnsPerHost: n, DisableCompression: true}
	for range n {
		clients = append(clients, bareClient{&http.Client{Transport: transport}, "http://" + b.address + "/"})
	}
	return clients, transport.CloseIdleConnections, nil
}

type bareClient struct {
	http *http.Client
	base string
}

func (c bareClient) read(ctx context.Context, key string) ([]byte, error) {
	return c.call(ctx, http.MethodGet, key, nil)
}

func (c bareClient) write(ctx context.Context, key string, value []byte) error {
	_, err := c.call(ctx, http.MethodPut, key, value)
	return err
}

func (c bareClient) call(ctx context.Context, method, key string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.base+key, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	resp, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return resp, err
}

// serveBare is the server: GET and PUT of a key.
func serveBare(dir, address string) error {
	store, err := pebble.Open(dir, &pebble.Options{})
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /{key}", func(w http.ResponseWriter, r *http.Request) {
		value, closer, err := store.Get([]byte(r.PathValue("key")))
		if err != nil {
			http.Error(w, "no such key", http.StatusNotFound)
			return
		}
		defer closer.Close()
		_, _ = w.Write(value) // fails only if the client has gone
	})
	mux.HandleFunc("PUT /{key}", func(w http.ResponseWriter, r *http.Request) {
		value, err := io.ReadAll(io.LimitReader(r.Body, maxResponseBytes))
		if err == nil {
			err = store.Set([]byte(r.PathValue("key")), value, pebble.Sync)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	return http.Serve(listener, mux)
}
