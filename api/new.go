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
	"vertebra/api/server/edge"
	"vertebra/api/server/quota"
	"vertebra/api/server/registry"
	"vertebra/api/server/tokens"
	"vertebra/api/server/tokens/published"
	"vertebra/cluster"
)

// Config is what an edge is made of. Cluster, Access, Random and Numbers are
// required.
type Config struct {
	Cluster edge.Cluster
	// Access identifies callers.
	Access access.Authenticator
	// Random makes object ids, message ids and NHS numbers. It is read by many
	// goroutines at once.
	Random io.Reader
	// Numbers allocates the NHS number of a new person.
	Numbers func() (fhir.Number, error)
	Limits  edge.Limits
	// Audit is where every access is written down before it is answered; nil for nowhere,
	// which is for tests.
	Audit edge.AccessLog
	// Quotas counts what applications do, with the other nodes; nil where nobody is limited.
	Quotas *quota.Ledger
	// Signatures is what is asked of the signatures of prescriptions.
	Signatures Signatures
	// Audiences says which URLs are those of the token endpoint, which a signed assertion has
	// to be for; nil on a node that gives out no tokens.
	Audiences func(url string) bool
	// Links returns what links to this cluster begin with, such as https://spine.example; nil for the public services' name.
	Links func() string
	// Public: an operator has said what that is. Otherwise it is this node's own address.
	Public bool
	// FetchKeys reads what applications and identity providers publish at a URL; nil fetches
	// it over HTTP.
	FetchKeys func(ctx context.Context, url string) ([]byte, error)
	// Domains are the domains of pseudonyms that are made at first use; an operator makes
	// all others.
	Domains []string
	// Metrics is where the edge's metrics are registered; nil for none.
	Metrics prometheus.Registerer
	// Log gets one line for each fault; nil for none.
	Log *slog.Logger
	// CoreWait is how long goroutines have waited for a core since it was last called, but
	// for the longest waits; nil for the runtime's own count. It is called by one
	// goroutine at a time.
	CoreWait func() time.Duration
	// Tracer makes the spans of calls; nil for none.
	Tracer trace.Tracer
}

// Edge serves the services of one node over HTTP (Handler) and gRPC
// (GRPCServer). It is safe for concurrent use and has no goroutines of its own.
type Edge struct {
	*edge.Edge
	config Config
	// cluster notes for the access log whose records a call looks at. config.Cluster does not.
	cluster edge.Cluster
	// services are those of the list.
	services edge.Services
	delivering
	// accesses are those that the cluster keeps.
	accesses *archive.Archive
	// Indexer makes their indexes.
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
	e := &Edge{config: c, Edge: edge.New(edge.Config{
		Cluster: c.Cluster, Access: c.Access, Random: c.Random, Limits: c.Limits, Audit: c.Audit, Quotas: c.Quotas,
		Links: c.Links, Public: c.Public, Log: c.Log, CoreWait: c.CoreWait, Tracer: c.Tracer,
	})}
	e.cluster = e.Watched()
	e.Deliverer = newDeliverer(e)
	webhooks := e.Deliverer.Begin()
	e.accesses = &archive.Archive{Cluster: e.cluster}
	e.Indexer = &archive.Indexer{Cluster: c.Cluster, Log: c.Log}
	e.services = services(e)
	offer := edge.Offer{Services: e.services, Rules: map[string]access.Table{"access": accessRules()}, Named: func(ctx context.Context, application string) (string, error) {
		client, _, err := registry.Registry{Cluster: e.cluster}.ReadApplication(ctx, application, cluster.Freshness{Level: cluster.Positioned})
		return client.Name, err
	}}
	if c.Audiences != nil {
		if c.FetchKeys == nil {
			c.FetchKeys = published.OverHTTP()
		}
		offer.Pages = edge.TokenPages(e.Edge, tokens.NewEndpoint(e.cluster, c.Random, c.Audiences, c.FetchKeys), e.services)
	}
	err := e.Serves(offer, c.Metrics)
	if c.Metrics != nil {
		err = errors.Join(err, c.Metrics.Register(webhooks))
	}
	if err != nil {
		return nil, fmt.Errorf("api: register metrics: %w", err)
	}
	return e, nil
}

// Operator returns the handler of operators' calls, for the admin port alone. more are calls that no service brings.
func (e *Edge) Operator(more ...service.OperatorCall) http.Handler {
	return e.Edge.Operator(append(e.OperatorCalls(), more...))
}
