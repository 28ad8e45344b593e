package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"vertebra/api/framework/access"
	"vertebra/storage"
)

// Timeouts for stopping the node and then the admin server. Together they fit the five seconds allowed for shutdown.
const (
	nodeStopTimeout  = 4 * time.Second
	adminStopTimeout = 500 * time.Millisecond
)

// nodeDeps holds the dependencies that a command passes to startNode.
type nodeDeps struct {
	log      *slog.Logger
	registry *prometheus.Registry
	// ready backs /readyz on both the HTTP port and the admin port.
	ready func() error
	// attach attaches the node to the admin API. It is called before the node is ready, because operators need the
	// status most when startup is stuck.
	attach func(clusterOperator)
	// setWaitReason receives the reason why startup is waiting.
	setWaitReason func(why string)
	// admin is the address that the admin port is bound to.
	admin string
}

// runningNode is the handle of a started node.
type runningNode struct {
	// httpAddress and grpcAddress are the bound addresses, with port 0 resolved.
	httpAddress, grpcAddress string
	// handler serves the HTTP port.
	handler http.Handler
	// url is the node's base URL for clients.
	url string
	// calls has the metrics of the API alone, which are cheap to gather. May be nil.
	calls prometheus.Gatherer
	// shards blocks until the node can serve every shard or ctx is done.
	shards func(ctx context.Context) error
	// tokens is the node's token store. It may be nil.
	tokens access.Tokens
	// If set, operator serves /admin/v1/ on the admin port.
	operator http.Handler
	// If set, reload reloads the gossip keys and the encryption keys.
	reload func() error
	// If set, adopt applies the settings that can change without a restart.
	applySettings func(settings)
	// If set, able returns an error while the node cannot serve requests.
	checkHealth func() error
	// If set, failed receives at most one fatal error.
	failed <-chan error
	// stop rejects new requests, waits for those in progress, and closes the logs and stores. ctx limits the wait for
	// requests, and closeTimeout limits the rest.
	stop func(ctx context.Context) error
}

// runNode starts the admin server and a node, calls prepare, and marks the node ready. It stops both when ctx is done
// or the node fails.
func (p *program) runNode(ctx context.Context, s settings, log *slog.Logger, prepare func(context.Context, *runningNode, *adminServer) error) (err error) {
	defer func() { err = preventRestart(err) }()
	const starting = "the node is starting"
	ready := &readiness{}
	ready.wait(starting)
	registry := newRegistry()
	registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "vertebra_log_dropped_lines_total", Help: "Log lines dropped because the log output was blocked.",
	}, func() float64 { return float64(p.log.Dropped()) }))
	admin, err := startAdmin(s.Admin, s.certs, registry, ready.ready, log)
	if err != nil {
		return err
	}
	defer stopWithTimeout(&err, adminStopTimeout, admin.stop)
	console := s.mountConsole(admin, registry)
	node, err := p.startNode(ctx, s, nodeDeps{log, registry, ready.ready, admin.cluster.attach, ready.setDetail, admin.address()})
	if err != nil {
		return ignoreIfCancelled(ctx, fmt.Errorf("start: %w", err))
	}
	defer stopWithTimeout(&err, nodeStopTimeout, node.stop)
	admin.cluster.reloader.Store(&reloader{node: node, log: log, now: s})
	if node.calls != nil {
		defer console.Watch(node.calls, node.url)()
	}
	if node.operator != nil {
		admin.mux.Handle("/admin/v1/", node.operator)
	}
	err = unlessFailed(ctx, node.failed, func(ctx context.Context) error { return awaitShards(ctx, node.shards, log) })
	if err != nil {
		return ignoreIfCancelled(ctx, err)
	}
	if err := prepare(ctx, node, admin); err != nil {
		return ignoreIfCancelled(ctx, err)
	}
	ready.setDetail("")
	ready.setHealthCheck(node.checkHealth)
	ready.done(starting)
	if s.onReady != nil {
		s.onReady()
	}
	log.Info("ready", "http", node.httpAddress, "grpc", node.grpcAddress, "admin", admin.address())
	select {
	case <-ctx.Done():
		ready.wait("the node is stopping")
		log.Info("stopping")
		return nil
	case err := <-node.failed:
		return nodeFailed(err)
	}
}

// preventRestart gives exit status 2 to a node whose data directory has disappeared, so that supervisors do not restart it.
// Nodes that restart in empty directories or bare mount points could bootstrap an empty cluster and accept writes.
func preventRestart(err error) error {
	if errors.Is(err, storage.ErrDirReplaced) {
		return usageError(fmt.Errorf("%w; see 'Stopping' in docs/operations.md before you start the node again", storage.ErrDirReplaced))
	}
	return err
}

func nodeFailed(err error) error { return fmt.Errorf("node failed: %w", err) }

// unlessFailed runs do and cancels it if the node fails. do may wait a long time for other nodes, and a failed node,
// such as one started from a copied data directory, must not keep voting during that time.
func unlessFailed(ctx context.Context, failed <-chan error, do func(context.Context) error) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	done := make(chan error, 1)
	go func() { done <- do(ctx) }()
	select {
	case err := <-done:
		return err
	case err := <-failed:
		end()
		<-done
		return nodeFailed(err)
	}
}

// shardReadyTimeout is how long an unavailable shard may delay readiness at startup. It exceeds the time that elections
// take when many nodes start on an overloaded machine.
const shardReadyTimeout = 15 * time.Second

// awaitShards returns when the node serves all shards, or shardReadyTimeout has passed: a shard that
// has lost its majority must not keep a node from serving the others.
func awaitShards(ctx context.Context, shards func(context.Context) error, log *slog.Logger) error {
	patient, cancel := context.WithTimeout(ctx, shardReadyTimeout)
	defer cancel()
	err := shards(patient)
	if err == nil || ctx.Err() != nil || patient.Err() == nil {
		return err
	}
	log.Warn("the node is ready, but some shards are unavailable", "error", err)
	return nil
}

// stopWithTimeout calls stop with a timeout and joins its result to *err. It uses a new context, because the caller's is already
// cancelled.
func stopWithTimeout(err *error, timeout time.Duration, stop func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	*err = errors.Join(*err, stop(ctx))
}

// ignoreIfCancelled returns err, or nil if ctx is done, because a requested shutdown is not a failure.
func ignoreIfCancelled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func newRegistry() *prometheus.Registry {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return registry
}

// readiness tracks the conditions that keep a node from being ready. It is safe for concurrent use.
type readiness struct {
	mu          sync.Mutex
	outstanding []string
	why         string
	checkHealth func() error // optional health check
}

// wait adds a condition, described for operators.
func (r *readiness) wait(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outstanding = append(r.outstanding, what)
}

// done removes a condition.
func (r *readiness) done(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.Index(r.outstanding, what); i >= 0 {
		r.outstanding = slices.Delete(r.outstanding, i, i+1)
	}
}

// setDetail sets a detail to show with the conditions. An empty string clears it.
func (r *readiness) setDetail(why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.why = why
}

// setHealthCheck sets the health check that runs once no condition is outstanding.
func (r *readiness) setHealthCheck(able func() error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkHealth = able
}

// ready returns nil if the node is ready, or an error that explains why it is not.
func (r *readiness) ready() error {
	r.mu.Lock()
	outstanding, why, able := strings.Join(r.outstanding, ", "), r.why, r.checkHealth
	r.mu.Unlock()
	switch {
	case outstanding != "" && why != "":
		return errors.New(outstanding + ": " + why)
	case outstanding != "":
		return errors.New(outstanding)
	case able != nil:
		return able()
	}
	return nil
}
