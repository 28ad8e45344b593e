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

// How long a node, and after it the admin port, may take to end in order. A
// supervisor's patience, and the sandbox's promise, is five seconds in all.
const (
	nodeStopTimeout  = 4 * time.Second
	adminStopTimeout = 500 * time.Millisecond
)

// parts is what a node is given by the command that runs it.
type parts struct {
	log      *slog.Logger
	registry *prometheus.Registry
	// ready is for /readyz of the HTTP port, as the admin port shows it.
	ready func() error
	// operate is given the node as soon as it can be asked how things stand, and not when
	// it is ready: operators ask most while it cannot become so.
	operate func(clusterOperator)
	// waits is told what a start waits for that takes long.
	waits func(why string)
	// admin is the address that the admin port is bound to.
	admin string
}

// running is a started node, as startNode gives it to the command that asked.
type running struct {
	// httpAddress and grpcAddress are what was bound, which differs from the settings
	// where those say port 0.
	httpAddress, grpcAddress string
	// handler is what the HTTP port serves.
	handler http.Handler
	// url is what clients reach the node by.
	url string
	// calls has the metrics of the API alone, which are cheap to gather. May be nil.
	calls prometheus.Gatherer
	// shards returns when the node serves every shard, and waits for that until ctx ends.
	shards func(ctx context.Context) error
	// tokens are those that the node knows; nil where it knows none.
	tokens access.Tokens
	// operator holds the node's own calls for the admin port, mounted under /admin/v1/;
	// nil when there are none.
	operator http.Handler
	// reload takes what changed on disk and is not looked at again by itself: the keys of
	// gossip. May be nil.
	reload func() error
	// adopt has the node go by those of the settings that may change while it runs. May be nil.
	adopt func(settings)
	// able returns why the node can answer nobody now, nil when it can. May be nil.
	able func() error
	// failed yields at most one error: why the node cannot go on. May be nil.
	failed <-chan error
	// stop ends the node in order: no new requests, the running ones finished, logs and
	// stores closed. It returns when ctx ends at the latest.
	stop func(ctx context.Context) error
}

// runNode starts a node with its admin port, lets prepare do what must be done before
// it is ready, and waits for ctx to end or the node to fail. It ends what it started.
func (p *program) runNode(ctx context.Context, s settings, log *slog.Logger, prepare func(context.Context, *running, *adminServer) error) (err error) {
	defer func() { err = notAgain(err) }()
	const starting = "the node is starting"
	ready := &readiness{}
	ready.wait(starting)
	registry := newRegistry()
	registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "vertebra_log_dropped_lines_total", Help: "Lines of the log that are missing because it was not read in time.",
	}, func() float64 { return float64(p.log.Missing()) }))
	admin, err := startAdmin(s.Admin, s.certs, registry, ready.ready, log)
	if err != nil {
		return err
	}
	defer inTime(&err, adminStopTimeout, admin.stop)
	console := s.mountConsole(admin, registry)
	node, err := p.startNode(ctx, s, parts{log, registry, ready.ready, admin.cluster.attach, ready.because, admin.address()})
	if err != nil {
		return notInterrupted(ctx, fmt.Errorf("start: %w", err))
	}
	defer inTime(&err, nodeStopTimeout, node.stop)
	admin.cluster.reloader.Store(&reloader{node: node, log: log, now: s})
	if node.calls != nil {
		defer console.Watch(node.calls, node.url)()
	}
	if node.operator != nil {
		admin.mux.Handle("/admin/v1/", node.operator)
	}
	err = unlessFailed(ctx, node.failed, func(ctx context.Context) error { return awaitShards(ctx, node.shards, log) })
	if err != nil {
		return notInterrupted(ctx, err)
	}
	if err := prepare(ctx, node, admin); err != nil {
		return notInterrupted(ctx, err)
	}
	ready.because("")
	ready.ask(node.able)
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

// notAgain has supervisors leave a node alone whose data folder was taken away. Nodes that start in empty
// folders, or in those that a disk was mounted on, may form a cluster without any data, and take writes.
func notAgain(err error) error {
	if errors.Is(err, storage.ErrTakenAway) {
		return misuse(fmt.Errorf("%w; see 'Stopping' in docs/operations.md before you start the node again", storage.ErrTakenAway))
	}
	return err
}

func nodeFailed(err error) error { return fmt.Errorf("node failed: %w", err) }

// unlessFailed does what may have to wait for other nodes, until the node cannot go on: one whose
// folder was copied must not vote for as long as that takes.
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

// shardPatience is how long a node that starts is not ready for the sake of a shard that it
// cannot serve: longer than elections take where many nodes start on a machine that is short
// of cores.
const shardPatience = 15 * time.Second

// awaitShards returns when the node serves all shards, or shardPatience has passed: a shard that
// has lost its majority must not keep a node from serving the others.
func awaitShards(ctx context.Context, shards func(context.Context) error, log *slog.Logger) error {
	patient, cancel := context.WithTimeout(ctx, shardPatience)
	defer cancel()
	err := shards(patient)
	if err == nil || ctx.Err() != nil || patient.Err() == nil {
		return err
	}
	log.Warn("ready, but not for every shard", "error", err)
	return nil
}

// inTime runs stop under a timeout and joins its error. The context of the run has
// ended by then, so it has one of its own.
func inTime(err *error, timeout time.Duration, stop func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	*err = errors.Join(*err, stop(ctx))
}

// notInterrupted turns the error of work that was cut off by the end of the run into
// none: being told to stop is no failure.
func notInterrupted(ctx context.Context, err error) error {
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

// readiness says whether a node may be sent requests: when nothing that it waits
// for is outstanding. Safe for concurrent use.
type readiness struct {
	mu          sync.Mutex
	outstanding []string
	why         string
	able        func() error // nil: nobody has to be asked
}

// wait adds a thing to wait for, in words an operator understands.
func (r *readiness) wait(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outstanding = append(r.outstanding, what)
}

// done takes it off again.
func (r *readiness) done(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.Index(r.outstanding, what); i >= 0 {
		r.outstanding = slices.Delete(r.outstanding, i, i+1)
	}
}

// because says why it takes so long, or no longer with "".
func (r *readiness) because(why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.why = why
}

// ask has the node itself asked, from now on, whether it is able to answer anybody.
func (r *readiness) ask(able func() error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.able = able
}

// ready returns nil, or an error that says what is outstanding, or why the node is not able.
func (r *readiness) ready() error {
	r.mu.Lock()
	outstanding, why, able := strings.Join(r.outstanding, ", "), r.why, r.able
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
