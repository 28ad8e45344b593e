package main

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"

	"vertebra/lab/launch"
)

// floor is a net/http server that replays Vertebra's response bodies from memory. It has no store, access control or
// audit log, so it shows what HTTP alone costs. It runs this program with floorFlag.
type floor struct {
	server  *launch.Process
	address string
}

// floorFlag selects the floor's server. The next argument is its address.
const floorFlag = "serve-floor"

func (f *floor) name() string { return "floor" }

func (f *floor) start(ctx context.Context, dir string, addresses []string) (err error) {
	f.address = addresses[0]
	f.server, err = runSelf(ctx, security{}, dir, f.address, floorFlag, f.address)
	return err
}

func (f *floor) processes() []int { return pidsOf([]*launch.Process{f.server}) }
func (f *floor) stop() error      { return stopAll([]*launch.Process{f.server}) }

func (f *floor) connect(_ context.Context, _ clientKind, n int) ([]client, func(), error) {
	return fhirClients[client](security{}, []string{f.address}, n, false)
}

func (f *floor) tracers(_ context.Context, n int, _ through) ([]traceClient, func(), error) {
	return fhirClients[traceClient](security{}, []string{f.address}, n, false)
}

// store gives the server the response body for each URI.
func (f *floor) store(ctx context.Context, uris []string, bodies [][]byte) error {
	c := bareClient{security{}.httpClient(1), "http://" + f.address}
	defer c.http.CloseIdleConnections()
	for i, uri := range uris {
		if err := c.write(ctx, uri, bodies[i]); err != nil {
			return err
		}
	}
	return nil
}

// replayedSearches is the number of searches of each shape for which the floor has responses.
const replayedSearches = 1000

// replayedSearch returns one of the searches for which the floor has a response.
func (c *comparison) replayedSearch(s shape, i int) (number string, query url.Values, err error) {
	return c.data.draw(s, rand.New(rand.NewPCG(c.settings.Seed, uint64(i))))
}

// fillFloor copies Vertebra's responses to all requests that the floor will receive.
func (c *comparison) fillFloor(ctx context.Context, f *floor, from *vertebra) error {
	uris := c.data.readURIs()
	if c.settings.Workload == workloadTrace {
		uris = nil
		for _, s := range c.settings.shapes {
			for i := range replayedSearches {
				_, query, err := c.replayedSearch(s, i)
				if err != nil {
					return err
				}
				uris = append(uris, searchURI(query))
			}
		}
	}
	bodies, err := fetchAll(ctx, from, uris)
	if err != nil {
		return err
	}
	return f.store(ctx, uris, bodies)
}

// fetchAll returns the response body for each URI.
func fetchAll(ctx context.Context, from *vertebra, uris []string) ([][]byte, error) {
	clients, closeAll, err := fhirClients[*fhirClient](security{}, from.http, 16, false)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	bodies := make([][]byte, len(uris))
	group, ctx := errgroup.WithContext(ctx)
	for k, c := range clients {
		group.Go(func() (err error) {
			for i := k; i < len(uris) && err == nil; i += len(clients) {
				err = retried(ctx, func() (err error) {
					bodies[i], err = c.get(ctx, uris[i])
					return err
				})
			}
			return err
		})
	}
	return bodies, group.Wait()
}

// floorHandler returns a handler that responds to GET with the body of the last PUT to the same URI.
func floorHandler() http.Handler {
	var bodies sync.Map
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			body, err := io.ReadAll(io.LimitReader(r.Body, maxResponseBytes))
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			bodies.Store(r.RequestURI, body)
		} else if body, found := bodies.Load(r.RequestURI); found {
			respond(w, body.([]byte))
		} else if r.RequestURI != "/readyz" {
			http.NotFound(w, r)
		}
	})
}

// respond sends a FHIR resource. The length keeps net/http from sending a large body in chunks.
func respond(w http.ResponseWriter, body []byte) {
	w.Header().Set("Content-Type", "application/fhir+json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // fails only if the client has gone
}
