package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/delivery"
	"vertebra/api/server/edge"
	"vertebra/api/server/quota"
	"vertebra/api/server/registry"
	"vertebra/api/server/tokens"
	"vertebra/api/server/tokens/published"
	"vertebra/api/services/prescriptions/message"
	"vertebra/cluster/base"
	"vertebra/cluster/slowlog"
)

// Config configures an Edge. Cluster, Access, Random and Numbers are required.
type Config struct {
	Cluster edge.Cluster
	// Access authenticates callers.
	Access access.Authenticator
	// Random is the source of IDs. It must be safe for concurrent use.
	Random io.Reader
	// Numbers allocates the NHS number of a new person.
	Numbers func() (fhir.Number, error)
	Limits  edge.Limits
	// If set, Audit records every request before its response is sent.
	Audit edge.AuditLog
	// If set, Quotas enforces rate limits across the cluster.
	Quotas *quota.Ledger
	// Signatures is the policy for prescription signatures.
	Signatures message.Signatures
	// Sandbox is set for vertebra dev, with any mode of access. The sandbox's authenticator implies it.
	Sandbox bool
	// Synthetic is set for a sandbox and for a benchmark's own cluster. Only they accept invented accesses.
	Synthetic bool
	// Providers configures the retrieval proxy.
	Providers Providers
	// Audiences reports whether a URL is a valid audience for signed assertions. If it is nil, the node issues no
	// tokens.
	Audiences func(url string) bool
	// If set, Links returns the base URL for links, such as https://spine.example. The default is that of the national
	// services.
	Links func() string
	// Public reports that an operator configured that URL. Otherwise it is this node's address.
	Public bool
	// Balancers lists the load balancers whose forwarded addresses are trusted.
	Balancers edge.Balancers
	// If set, FetchKeys replaces HTTP for fetching the keys of applications and identity providers.
	FetchKeys func(ctx context.Context, url string) ([]byte, error)
	// Domains lists the pseudonym domains that are created on first use. Operators create all others.
	Domains []string
	// If set, Metrics registers the metrics of the edge and the services.
	Metrics prometheus.Registerer
	// If set, Log receives internal errors.
	Log *slog.Logger
	// If set, CoreWait replaces the runtime's measure of scheduling latency since the previous call. It may be called
	// concurrently.
	CoreWait func() time.Duration
	// If set, Tracer creates a span for each request.
	Tracer trace.Tracer
	// If set, SlowLog receives the slow requests.
	SlowLog *slowlog.Log
	// If set, AskNodes sends a query to the SlowLog of every node.
	AskNodes func(context.Context, slowlog.Query) slowlog.Report

	// followers and withheld are set by Node.Open.
	followers followers
	withheld  delivery.WithheldCounter
}

// Edge serves the services of one node over HTTP (Handler) and gRPC
// (GRPCServer). It is safe for concurrent use and has no goroutines of its own.
type Edge struct {
	*edge.Edge
	config Config
	// cluster is config.Cluster, wrapped so that access to patients is audited.
	cluster  edge.Cluster
	services edge.Services
	delivering
	// accesses holds the audit entries stored in the cluster.
	accesses *archive.Archive
	// Indexer indexes those entries.
	Indexer *archive.Indexer
}

// New returns an edge.
func New(c Config) (*Edge, error) {
	if c.Cluster == nil || c.Access == nil || c.Random == nil || c.Numbers == nil {
		return nil, errors.New("api: Config.Cluster, Access, Random and Numbers are required")
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	c.Limits = c.Limits.WithDefaults()
	if _, personas := c.Access.(access.Sandbox); personas {
		c.Sandbox = true
	}
	e := &Edge{config: c}
	e.Edge = edge.New(edge.Config{
		Cluster: c.Cluster, Access: c.Access, Random: c.Random, Limits: c.Limits, Audit: c.Audit, Quotas: c.Quotas,
		Links: c.Links, Public: c.Public, Log: c.Log, CoreWait: c.CoreWait, Tracer: c.Tracer, Mirrors: e.mirrors,
		SlowLog: c.SlowLog, AskNodes: c.AskNodes, Balancers: c.Balancers, Sandbox: c.Sandbox,
	})
	e.cluster = e.AuditedCluster()
	e.Deliverer = newDeliverer(e)
	deliveryMetrics := e.Deliverer.Init()
	e.accesses = &archive.Archive{Cluster: e.cluster}
	e.Indexer = &archive.Indexer{Cluster: c.Cluster, Log: c.Log}
	e.services = services(e)
	offer := edge.Endpoints{Services: e.services, Rules: map[string]access.Policy{"access": accessRules()}, ApplicationName: func(ctx context.Context, application string) (string, error) {
		client, _, err := registry.Registry{Cluster: e.cluster}.ReadApplication(ctx, application, base.Freshness{Level: base.Positioned})
		return client.Name, err
	}}
	offer.Override = registry.Registry{Cluster: e.cluster}.Override
	if c.Audiences != nil {
		if c.FetchKeys == nil {
			c.FetchKeys = published.OverHTTP()
		}
		offer.Pages = edge.TokenPages(e.Edge, tokens.NewEndpoint(e.cluster, c.Random, c.Audiences, c.FetchKeys, c.Log), e.services)
	}
	err := e.Install(offer, c.Metrics)
	if c.Metrics != nil {
		for _, collector := range deliveryMetrics {
			err = errors.Join(err, c.Metrics.Register(collector))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("api: register metrics: %w", err)
	}
	return e, nil
}

// Operator returns the handler for all admin endpoints, including more. Serve it only on the admin port.
func (e *Edge) Operator(more ...service.AdminCall) http.Handler {
	return e.Edge.Operator(append(e.OperatorCalls(), more...))
}
