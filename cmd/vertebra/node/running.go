package node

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
	"vertebra/api/server/quota"
	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/placement"
	"vertebra/cluster/slowlog"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage"
)

// Timeouts for stopping the node and then the admin server. Together they fit the five seconds allowed for shutdown.
const (
	StopTimeout      = 4 * time.Second
	AdminStopTimeout = 500 * time.Millisecond
)

// Deps holds the dependencies that a command passes to Start.
type Deps struct {
	Log      *slog.Logger
	Registry *prometheus.Registry
	// Ready backs /readyz on both the HTTP port and the admin port.
	Ready func() error
	// Attach attaches the node to the admin API. It is called before the node is ready, because operators need the
	// status most when startup is stuck.
	Attach func(ClusterOperator)
	// SetWaitReason receives the reason why startup is waiting.
	SetWaitReason func(why string)
	// admin is the address that the admin port is bound to.
	admin string
}

// Running is the handle of a started node.
type Running struct {
	// HTTPAddress and GRPCAddress are the bound addresses, with port 0 resolved.
	HTTPAddress, GRPCAddress string
	// Handler serves the HTTP port.
	Handler http.Handler
	// url is the node's base URL for clients.
	url string
	// calls has the metrics of the API alone, which are cheap to gather. May be nil.
	calls prometheus.Gatherer
	// slowLog is set if calls is.
	slowLog *slowlog.Log
	// Shards blocks until the node can serve every shard or ctx is done.
	Shards func(ctx context.Context) error
	// Tokens is the node's token store. It may be nil.
	Tokens access.Tokens
	// Quotas counts requests against the rate limits. It is nil if there are none.
	Quotas *quota.Ledger
	// If set, Operator serves /admin/v1/ on the admin port.
	Operator http.Handler
	// If set, audit writes the audit entries of the cluster API.
	audit auditFunc
	// If set, Reload reloads the gossip keys and the encryption keys.
	Reload func() error
	// If set, adopt applies the settings that can change without a restart.
	ApplySettings func(Settings)
	// If set, able returns an error while the node cannot serve requests.
	CheckHealth func() error
	// If set, Failed receives at most one fatal error.
	Failed <-chan error
	// Status returns this node's view of the cluster.
	Status func(ctx context.Context) (placement.Status, error)
	// Retire moves leaderships, leases and clients to other nodes while this one keeps serving, until ctx is done.
	Retire func(ctx context.Context)
	// Stop rejects new requests, waits for those in progress, and closes the logs and stores. ctx limits the wait for
	// requests, and closeTimeout limits the rest.
	Stop func(ctx context.Context) error
}

// RunNode starts the admin server and a node, calls prepare, and marks the node ready. It stops both when ctx is done
// or the node fails. A node that is ready when ctx ends keeps serving for up to s.StopWait, and then for
// s.DrainPeriod. One that an operator removes serves for s.DrainPeriod, and stops without an error unless systemd runs it.
func (p *Runner) RunNode(ctx context.Context, s Settings, log *slog.Logger, prepare func(context.Context, *Running, *AdminServer) error) (err error) {
	defer func() { err = preventRestart(err) }()
	stopRequested := ctx.Done()
	ctx, detach, cancel := detachable(ctx, s.DrainPeriod > 0 || s.StopWait > 0)
	defer cancel()
	const starting = "the node is starting"
	ready := &readiness{}
	ready.wait(starting)
	registry := NewRegistry()
	registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "vertebra_log_dropped_lines_total", Help: "Log lines dropped because the log output was blocked.",
	}, func() float64 { return float64(p.Log.Dropped()) }))
	admin, err := StartAdmin(s, registry, ready.ready, log)
	if err != nil {
		return err
	}
	defer stopWithTimeout(&err, AdminStopTimeout, admin.Stop)
	if s.Monitor != "" {
		handler := withMajority(admin.Cluster.checkMajority, monitorHandler(registry, ready.ready))
		monitor, err := startMonitor(s.Monitor, handler, log)
		if err != nil {
			return err
		}
		defer monitor.Close()
	}
	go s.Systemd.report(ctx, ready.ready)
	console := s.mountConsole(admin, registry)
	node, err := p.StartNode(ctx, s, Deps{log, registry, ready.ready, admin.Cluster.Attach, ready.setDetail, admin.Address()})
	if err != nil {
		return IgnoreIfCancelled(ctx, fmt.Errorf("start: %w", err))
	}
	defer stopWithTimeout(&err, StopTimeout, node.Stop)
	if node.audit != nil {
		admin.Cluster.audit.Store(&node.audit)
	}
	admin.Cluster.Reloader.Store(&Reloader{Node: node, Log: log, Now: s})
	s.Systemd.serveReloads(ctx, admin.Cluster.Reloader.Load())
	if node.calls != nil {
		defer console.Watch(node.calls, node.url)()
		node.slowLog.SetTraffic(console.Summary)
	}
	if node.Operator != nil {
		admin.Mux.Handle("/admin/v1/", node.Operator)
	}
	err = unlessFailed(ctx, node.Failed, func(ctx context.Context) error { return awaitShards(ctx, node.Shards, log) })
	if err != nil {
		return IgnoreIfCancelled(ctx, err)
	}
	if err := prepare(ctx, node, admin); err != nil {
		return IgnoreIfCancelled(ctx, err)
	}
	drains := detach()
	ready.setDetail("")
	ready.setHealthCheck(node.CheckHealth)
	ready.done(starting)
	if s.OnReady != nil {
		s.OnReady()
	}
	log.Info("ready", "http", node.HTTPAddress, "grpc", node.GRPCAddress, "admin", admin.Address())
	select {
	case <-stopRequested:
		if drains && s.StopWait > 0 {
			err = node.awaitSafeStop(ctx, s.StopWait, log)
		}
	case failure := <-node.Failed:
		if !control.IsPlannedRemoval(failure) {
			return nodeFailed(failure)
		}
		log.Info("this node was removed from the cluster; it can join again only with an empty data directory")
		if s.Systemd != nil { // it restarts a node after status 0
			defer func() { err = errors.Join(err, failure) }()
		}
	}
	ready.wait("the node is stopping")
	if drains && err == nil && s.DrainPeriod > 0 {
		log.Info("serving for the drain period before stopping", "seconds", s.DrainPeriod.Seconds())
		err = node.drain(ctx, s.DrainPeriod)
	}
	cancel()
	log.Info("stopping")
	return err
}

// preventRestart gives exit status 2 to a node whose data directory has disappeared, so that supervisors do not restart it.
// Nodes that restart in empty directories or bare mount points could bootstrap an empty cluster and accept writes. A
// removed node gets that status too, because it can never start again.
func preventRestart(err error) error {
	if errors.Is(err, base.ErrRemoved) {
		return cli.UsageError(err)
	}
	if errors.Is(err, storage.ErrDirReplaced) {
		return cli.UsageError(fmt.Errorf("%w; see 'Stopping' in docs/operations/configure.md before you start the node again", storage.ErrDirReplaced))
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
	if errors.Is(err, base.ErrCatchingUp) {
		log.Warn("the node serves requests, but /readyz fails until it has caught up", "error", err)
		return nil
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

// IgnoreIfCancelled returns err, or nil if ctx is done, because a requested shutdown is not a failure.
func IgnoreIfCancelled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// NewRegistry returns a registry with the Go runtime and process metrics.
func NewRegistry() *prometheus.Registry {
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

// Runner runs nodes for the serve and dev commands.
type Runner struct {
	cli.Program
	// StartNode assembles and starts a node.
	StartNode func(ctx context.Context, s Settings, parts Deps) (*Running, error)
}
