package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/credentials"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/framework/access"
	"vertebra/api/server/edge"
	"vertebra/api/server/edge/unary"
	"vertebra/api/server/quota"
	"vertebra/api/server/release"
	"vertebra/api/server/tokens"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/auditdir"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage/sealed"
)

// Start starts the cluster node, the services, and the HTTP and gRPC servers. It returns once the servers are
// listening, which requires the control group but no data shard. serve, dev and the end-to-end tests all use it.
func Start(ctx context.Context, s Settings, with Deps) (_ *Running, err error) {
	if s.InternalPorts == nil {
		s.InternalPorts = &InternalPorts{}
	}
	s.InternalPorts.add(with.admin)
	network, err := networkOf(ctx, s, with)
	if err != nil {
		return nil, err
	}
	if network != nil {
		network.OnWaiting = with.SetWaitReason
	}
	tracer, endTracing, err := Tracing(ctx, s, with.Log)
	if err != nil {
		return nil, err
	}
	ports := &ports{log: with.Log, services: api.NewNode(), tracer: tracer, endTracing: endTracing, served: make(chan error, 2)}
	working, endWork := context.WithCancel(context.WithoutCancel(ctx))
	ports.endWork = endWork
	defer func() {
		if err != nil {
			stopWithTimeout(&err, StopTimeout, ports.stop) // ctx may be cancelled already
		}
	}()
	if !s.Sandbox || s.Limits {
		ports.quotas = quota.NewLedger(ports.now)
	}
	keys, err := s.openKeys(ctx, with)
	if err != nil {
		return nil, err
	}
	node, err := cluster.Start(ctx, s.followRevocations(ports.services.Configure(cluster.Config{
		NodeID: s.NodeID, DataCentre: s.DataCentre, Dir: s.Data, FS: s.Lab.fs(), Shards: s.Shards,
		Voters: s.Replicas, ReadingCentres: s.ReadingCentres, Version: release.Current().Short(),
		HoldVersion:     s.HoldVersion,
		ElectionTimeout: s.ElectionTimeout, Logger: with.Log, Network: network, Clock: s.Clock,
		ReadLeases:         s.ReadLeases,
		Machine:            s.resources.machine,
		DeclineLeases:      s.DeclineLeases,
		SpreadLeaders:      s.SpreadLeaders,
		CopyBytesPerSecond: int64(s.CopyRate) << 20, BulkShare: s.BulkShare, Tracer: tracer, Exchange: quotaExchange(ports.quotas),
		Cores: s.resources.cores, CoreWait: s.resources.coreWait, CoresAreBusy: s.resources.coresAreBusy,
		CacheBytes: s.resources.memory.Cache, MemTableBytes: s.resources.memory.MemTable,
		Keys: keys, EncryptExisting: s.EncryptExisting, ExtraDirs: []string{auditdir.Name}, Notices: s.watchLimits(ctx, with.Log),
	})))
	if err != nil {
		return nil, err
	}
	ports.node = node
	s.CRLNumbers.Start(working, with.Log) // the data directory now exists, and is locked
	ports.services.Started(node)
	node.SlowLog().SetThreshold(s.SlowRequest)
	node.StartSlowLog()
	if !s.Sandbox {
		s.WarnBootstrapOnly(node.BootstrapInfo(), with.Log)
	}
	with.Attach(operatorOf(node))
	ports.health = newStatusCollector(node)
	err = errors.Join(with.Registry.Register(node.Collector()), with.Registry.Register(s.Certificates()),
		with.Registry.Register(nodeInfo(s.DataCentre)), with.Registry.Register(ports.health))
	if err != nil {
		return nil, err
	}
	failed := ports.failed(ctx)
	err = unlessFailed(ctx, failed, func(ctx context.Context) (err error) {
		defer with.reportWait("waiting for the control group: a majority of its nodes must be up and able to reach this node's advertised address")()
		if ports.accesses, err = openAuditLog(ctx, node, ports.services, s, with); err != nil {
			return err
		}
		return s.loadRevocations(ctx, node)
	})
	if err != nil {
		return nil, err
	}
	if s.Prescribers != nil {
		ports.background.Go(func() { s.Prescribers.Register().Run(working, adapter.Node{Node: node}, with.Log) })
	}
	with.SetWaitReason("waiting until every shard has a leader; see vertebra cluster status")
	if err := ports.open(s, with); err != nil {
		return nil, err
	}
	ports.services.SetBaseURL(s.links(ports.http.Addr()))
	if !s.Sandbox {
		ports.background.Go(func() { ports.services.Advise(working) })
	}
	return &Running{
		HTTPAddress: ports.http.Addr().String(), GRPCAddress: ports.grpc.Addr().String(), url: s.links(ports.http.Addr()), calls: ports.calls,
		Shards:  node.AwaitServing,
		Handler: ports.httpServer.Handler, Tokens: ports.tokens, Operator: ports.operator, Reload: func() error { return errors.Join(s.reloadKeys(node), node.ReloadKeys(ctx)) }, Failed: failed, Stop: ports.stop,
		Status: node.Status, Quotas: ports.quotas, slowLog: node.SlowLog(), audit: ports.audit,
		Retire: func(ctx context.Context) {
			ports.draining.Store(true)
			node.Retire(ctx)
		},
		ApplySettings: func(now Settings) {
			node.Scheduler().SetShare(now.BulkShare)
			node.DeclineLeases(now.DeclineLeases)
			node.SlowLog().SetThreshold(now.SlowRequest)
			node.SetCopyRate(int64(now.CopyRate) << 20)
			if ports.accesses != nil {
				ports.accesses.shipper.Retain(now.AuditRetention, now.AuditLocal)
			}
		},
		CheckHealth: func() error {
			return errors.Join(ports.accesses.checkWritable(), node.CheckReady())
		},
	}, nil
}

// openKeys reads the encryption keys. A key command may block on a remote service.
func (s Settings) openKeys(ctx context.Context, with Deps) (*sealed.Keyring, error) {
	defer with.reportWait("waiting for the encryption keys")()
	return s.keySource().Open(ctx)
}

// startupWarnAfter is how long a startup step may take before a warning is logged.
const startupWarnAfter = 5 * time.Second

// reportWait reports the reason for a wait during startup until the returned function is called. The reason appears in
// /readyz immediately, and in the log after startupWarnAfter.
func (p Deps) reportWait(what string) (over func()) {
	p.SetWaitReason(what)
	late := time.AfterFunc(startupWarnAfter, func() { p.Log.Warn("the node is not ready yet", "waiting", what) })
	return func() {
		late.Stop()
		p.SetWaitReason("")
	}
}

// ports owns a node and its HTTP and gRPC servers.
type ports struct {
	log        *slog.Logger
	node       *cluster.Node
	services   *api.Node
	quotas     *quota.Ledger // nil if there are no rate limits
	http, grpc net.Listener
	httpServer *http.Server
	grpcServer *unary.Server
	handshakes *handshakeListener // the listener of grpcServer
	tokens     access.Tokens
	operator   http.Handler
	audit      auditFunc
	served     chan error
	draining   atomic.Bool // set during the drain period
	// calls holds the API metrics. It is nested in the node's registry.
	calls *prometheus.Registry
	// health exports the status. It is set if node is.
	health *statusCollector
	// background holds the services' goroutines, which endWork cancels.
	background sync.WaitGroup
	endWork    context.CancelFunc
	// accesses is the audit log.
	accesses *auditLogger
	// tracer creates request spans, and endTracing flushes them. Both are nil if tracing is disabled.
	tracer     trace.Tracer
	endTracing func(context.Context) error
}

func (p *ports) open(s Settings, with Deps) error {
	over := adapter.Node{Node: p.node}
	random := rand.Reader
	tokens := tokens.Store{Cluster: over, Cache: &tokens.Cache{}}
	var domains []string // pseudonym domains; outside the sandbox, operators create them
	who, audiences := s.authenticator(tokens)
	if s.Sandbox {
		domains = access.SandboxDomains()
	}
	balancers, _ := edge.ParseBalancers(s.TrustedBalancers) // validated with the settings
	p.calls = prometheus.NewRegistry()
	edge, err := p.services.Open(api.Config{
		Cluster: over, Access: who, Random: random, Domains: domains,
		Signatures: s.signatures(with.Registry), Providers: s.providers(),
		Audiences: audiences, Audit: p.accesses.log(), Quotas: p.quotas, Balancers: balancers,
		Public:  s.LinkURL != "" || len(s.PublicURLs) > 0,
		Links:   sync.OnceValue(func() string { return s.links(p.http.Addr()) }),
		Numbers: api.Numbers(random, s.Sandbox),
		Sandbox: s.Sandbox, Synthetic: s.Sandbox || s.LabHistory,
		Metrics: p.calls, Log: with.Log, Tracer: p.tracer, Limits: s.resources.limits(), SlowLog: p.node.SlowLog(),
		AskNodes: p.node.SlowRequests,
	})
	if err != nil {
		return err
	}
	if err := with.Registry.Register(p.calls); err != nil {
		return err
	}
	p.tokens, p.audit = tokens, edge.AuditOperator
	p.operator = withDataCheck(p.node, edge.Operator(append(backupCalls(p.node.Backups()), p.accesses.calls()...)...))
	services, err := edge.Handler()
	if err != nil {
		return err
	}
	if s.RequestFaults != nil {
		services = s.RequestFaults.Handler(services, http.HandlerFunc(edge.ServeUnavailable))
	}
	if s.Sandbox {
		services = sandboxHandler(p.node, over, edge.Rule, tokens, random, s, p.providerURL, services)
	}
	return p.listen(s, with, edge, s.recordView(api.Pages(services, with.Ready, p.node.Now), p.operator, with, over))
}

// now returns the cluster time, or the zero time until the services are open. No request is counted before then.
func (p *ports) now() time.Time {
	if !p.services.Opened() {
		return time.Time{}
	}
	return p.node.Now()
}

// quotaExchange returns the periodic exchange through which nodes share their quota counts.
func quotaExchange(l *quota.Ledger) *cluster.PeriodicExchange {
	if l == nil {
		return nil
	}
	return &cluster.PeriodicExchange{Every: quota.SyncInterval, Payload: l.Report, Idle: l.Idle, OnReceive: l.Merge, AfterRound: l.ExpirePeers}
}

func (p *ports) listen(s Settings, with Deps, edge *api.Edge, handler http.Handler) (err error) {
	if p.http, err = net.Listen("tcp", s.HTTP); err != nil {
		return &cli.SettingError{Name: "http", Reason: err.Error()}
	}
	if p.grpc, err = net.Listen("tcp", s.GRPC); err != nil {
		return &cli.SettingError{Name: "grpc", Reason: err.Error()}
	}
	s.InternalPorts.add(p.grpc.Addr().String())
	if s.Audiences != nil {
		s.Audiences.add(p.http.Addr(), s.CertDirectory != nil && s.CertDirectory.ServesTLS())
	}
	handler = withMajority(p.node.Control().Monitor.CheckMajority, handler)
	if s.Access == AccessGateway && (s.CertDirectory == nil || !s.CertDirectory.ServesTLS()) {
		handler = checkHostHeader(handler, s.isAllowedHost)
	}
	if s.DrainPeriod > 0 {
		handler = closeConnectionsIf(&p.draining, handler)
	}
	p.httpServer = edge.Server(handler)
	p.handshakes = &handshakeListener{Listener: edge.Listener(p.grpc), pending: map[*handshakeConn]struct{}{}}
	var web, rpc net.Listener = edge.HTTPListener(p.http), p.handshakes
	var secure credentials.TransportCredentials
	if s.CertDirectory != nil && s.CertDirectory.ServesTLS() {
		web, rpc = s.CertDirectory.Listener(web), s.CertDirectory.Listener(rpc)
		p.httpServer.TLSConfig = s.CertDirectory.Server("h2", "http/1.1")
		secure = credentials.NewTLS(s.CertDirectory.Server("h2"))
	}
	p.grpcServer = edge.GRPCServer(secure, with.Ready)
	go func() {
		if p.httpServer.TLSConfig == nil {
			p.served <- p.httpServer.Serve(web)
		} else {
			p.served <- p.httpServer.ServeTLS(web, "", "")
		}
	}()
	go func() { p.served <- p.grpcServer.Serve(rpc) }()
	return nil
}

// failed returns a channel that receives the first fatal error of the node or its servers, until ctx is done.
func (p *ports) failed(ctx context.Context) <-chan error {
	failed := make(chan error, 1)
	go func() {
		select {
		case err := <-p.node.Failed():
			failed <- err
		case err := <-p.served:
			if !errors.Is(err, http.ErrServerClosed) && err != nil {
				failed <- fmt.Errorf("port: %w", err)
			}
		case <-ctx.Done():
		}
	}()
	return failed
}

// nodeInfo returns the metric with which a query can group nodes by data centre.
func nodeInfo(dataCentre string) prometheus.Collector {
	info := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "vertebra_node_info", Help: "Always 1. Its label names the node's data centre.",
	}, []string{"data_centre"})
	info.WithLabelValues(dataCentre).Set(1)
	return info
}
