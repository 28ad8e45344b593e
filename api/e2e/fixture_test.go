package e2e

import (
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/lab/labdisk"
)

// Every server in this package is assembled here. A test of one request's rules uses newEdge over a cluster in memory.
// A test that needs timers, events or several shards uses newSpine or newSpines, inside clustertest.Simulate.

// testDate returns the time at which the tests' clocks start. The example prescriptions are valid then.
func testDate() time.Time { return time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC) }

// skipToTestDate advances simulated time to testDate. It must precede the start of any node, which would have to run
// through those years. Benchmarks keep the real time.
func skipToTestDate(t testing.TB) {
	if clustertest.SimulatedHost(t) != nil {
		clustertest.Pause(t, time.Until(testDate()))
	}
}

// These results are shared, because each call constructs all services.
var (
	catalogue        = sync.OnceValue(api.Catalogue)
	visibilityPolicy = sync.OnceValue(api.VisibilityPolicy)
)

// newEdge returns an edge that runs no tasks. Only config.Cluster is required.
func newEdge(t testing.TB, config api.Config) *api.Edge {
	t.Helper()
	return openEdge(t, api.New, config)
}

// openEdge completes a configuration with the tests' defaults, and passes it to open.
func openEdge(t testing.TB, open func(api.Config) (*api.Edge, error), config api.Config) *api.Edge {
	t.Helper()
	if config.Access == nil {
		config.Access = access.Sandbox{Tokens: personas{}}
	}
	if config.Random == nil {
		config.Random = yearlessRandom{}
	}
	if config.Numbers == nil {
		config.Numbers = api.Numbers(rand.Reader, true)
	}
	if config.CoreWait == nil { // a busy machine must not make the edge shed requests
		config.CoreWait = func() time.Duration { return 0 }
	}
	e, err := open(config)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// yearlessRandom is a source of IDs in which no group reads as a year of this century. A search of a record for a date would
// otherwise match a UUID now and then.
type yearlessRandom struct{}

func (yearlessRandom) Read(p []byte) (int, error) {
	n, err := rand.Read(p)
	for i := range p {
		if p[i] == 0x20 {
			p[i]++
		}
	}
	return n, err
}

// handlerOf returns the handler of an edge's services.
func handlerOf(t testing.TB, e *api.Edge) http.Handler {
	t.Helper()
	handler, err := e.Handler()
	if err != nil {
		t.Fatal(err)
	}
	return handler
}

// newSpine starts a standalone node with three shards, and waits until it is quiet.
func newSpine(t testing.TB) *spine {
	t.Helper()
	skipToTestDate(t)
	services := api.NewNode()
	config := services.Configure(cluster.Config{NodeID: "n1", Dir: t.TempDir(), Shards: 3})
	if _, isTest := t.(*testing.T); isTest {
		config.MemTableBytes, config.FS = 4<<20, labdisk.ThinFS()
	}
	s := openSpine(t, services, clustertest.StartNode(t, config))
	clustertest.Quiet(t, s.Node.Node)
	return s
}

// newSpines starts a cluster with two shards, and waits until it is quiet.
func newSpines(t *testing.T, count int, changes ...func(*cluster.Config)) (spines []*spine) {
	t.Helper()
	skipToTestDate(t)
	var services []*api.Node
	nodes := clustertest.StartCluster(t, count, func(c *cluster.Config) {
		c.Shards = 2
		for _, change := range changes {
			change(c)
		}
		own := api.NewNode()
		services = append(services, own)
		*c = own.Configure(*c)
	})
	for i, node := range nodes {
		spines = append(spines, openSpine(t, services[i], node))
	}
	return spines
}

// spineOn wraps a node that has started. It has no edge until serve is called.
func spineOn(t testing.TB, node *cluster.Node) *spine {
	return &spine{Node: adapter.Node{Node: node}, t: t, metrics: prometheus.NewRegistry(), callers: map[string]access.Caller{}}
}

// openSpine opens the services of a node that has started. The changes apply before any task runs.
func openSpine(t testing.TB, services *api.Node, node *cluster.Node, changes ...func(*spine)) *spine {
	t.Helper()
	s := spineOn(t, node)
	for _, change := range changes {
		change(s)
	}
	services.Started(node)
	s.edge = openEdge(t, services.Open, api.Config{
		Cluster: s, Access: access.Sandbox{Tokens: s}, Domains: []string{"dars-0001"}, Metrics: s.metrics, Audit: spineLog{s},
	})
	s.handler = handlerOf(t, s.edge)
	return s
}

// serve gives the spine an edge that runs no tasks, and that reaches the node through a wrapper.
func (s *spine) serve(through backend.Cluster) {
	s.edge = newEdge(s.t, api.Config{Cluster: through, Access: access.Sandbox{Tokens: s}})
	s.handler = handlerOf(s.t, s.edge)
}

// runStory runs a subtest in simulated time. Stories run one after another, so they may share variables.
func runStory(t *testing.T, name string, story func(*testing.T)) {
	t.Run(name, func(t *testing.T) { clustertest.SimulateSerially(t, story) })
}

// sendTo passes a request to a handler. The headers are names and values in turn. A later value replaces an earlier one,
// and an empty value removes the header.
func sendTo(handler http.Handler, method, path string, body io.Reader, headers ...string) *httptest.ResponseRecorder {
	req := httptest.NewRequest(method, path, body)
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
		if pair[1] == "" {
			req.Header.Del(pair[0])
		}
	}
	resp := httptest.NewRecorder()
	handler.ServeHTTP(resp, req)
	return resp
}

// sendAdmin sends a request to an edge's admin port.
func sendAdmin(e *api.Edge, method, path, body string, headers ...string) *httptest.ResponseRecorder {
	return sendTo(e.Operator(), method, path, strings.NewReader(body), headers...)
}
