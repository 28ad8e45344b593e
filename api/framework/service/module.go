package service

import (
	"context"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc"

	"vertebra/api/fhir"
	"vertebra/api/fhir/capability"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

// Module is everything that the server knows about a service.
type Module struct {
	// Name identifies the service in metrics, rate limits and the audit log.
	Name   string
	API    API
	Access Access
	Errors ErrorFormat
	// Records declares every table that the service owns.
	Records []RecordType
	Storage Storage
	Hooks   Hooks
}

// API describes how clients reach a service. It is empty for a service that only has an inbox.
type API struct {
	// Prefix is the HTTP path of the service.
	Prefix string
	// Paths lists all prefixes of a service that has several, starting with Prefix.
	Paths []Path
	// Proto registers the operations that the service's .proto file defines.
	Proto Binding
	// Routes replaces Proto for a service that streams its HTTP bodies. It requires ErrorFormat.RenderRoute and
	// ErrorFormat.Unrouted.
	Routes []Route
	// OpaqueURLs passes paths and queries to Routes as they were sent, including encoded slashes.
	OpaqueURLs bool
	// ContentTypes lists the accepted types of request bodies. Error messages name the first.
	ContentTypes []string
	// ContentTypeOptional also accepts a body without a content type.
	ContentTypeOptional bool
	// BodyLimits raises the maximum body size, in bytes, for paths relative to Prefix.
	BodyLimits map[string]int
	// FormSearches lists paths such as /Patient/_search, relative to Prefix. The server handles a POST of a form to one
	// of them as a GET of its parent, with the form added to the query.
	FormSearches []string
	// RateLimit is the default number of requests per second for each application, or 0 for no limit.
	RateLimit int
	// NoCorrelationID stops the server from generating a correlation ID for a request that has none.
	NoCorrelationID bool
	// If set, Encode converts a JSON response or error to the format that the client expects. An empty content type
	// leaves the response unchanged.
	Encode func(request RequestInfo, json []byte) (body []byte, contentType string)
	// Capability holds the parts of the CapabilityStatement that do not follow from the routes.
	Capability capability.Details
	// PlainStatus makes /_status report in plain text whether the node can serve requests.
	PlainStatus bool
	// StatusNeedsKey makes /_status require an apikey header.
	StatusNeedsKey bool
}

// Binding registers a service's operations with the gRPC server and the HTTP gateway.
type Binding struct {
	GRPC    func(grpc.ServiceRegistrar)
	Gateway func(context.Context, *runtime.ServeMux) error
}

// Bind connects a server to the two registration functions generated from its .proto file. The second is nil for a
// service without HTTP routes.
func Bind[S any](server S, register func(grpc.ServiceRegistrar, S),
	gateway func(context.Context, *runtime.ServeMux, S) error) Binding {
	b := Binding{GRPC: func(r grpc.ServiceRegistrar) { register(r, server) }}
	if gateway != nil {
		b.Gateway = func(ctx context.Context, mux *runtime.ServeMux) error { return gateway(ctx, mux, server) }
	}
	return b
}

// Path is one of several prefixes of a service. The server routes its requests as if they were sent to API.Prefix.
type Path struct {
	Prefix string
	// Methods returns the HTTP methods of a path relative to Prefix, and whether the path exists.
	Methods func(path string) (methods []string, known bool)
	// Translate replaces the service's ErrorFormat under this prefix. own reports that the service raised the issue.
	Translate func(issue *fhir.Issue, own bool) *fhir.Issue
	// ContentType is the content type of errors.
	ContentType string
}

// RequestInfo holds the parts of a request that can determine the format of the response.
type RequestInfo struct {
	// Header returns the values of a header.
	Header func(name string) []string
	// Query is the raw query of the URL.
	Query string
	// Body is nil until the request has reached an operation.
	Body *httpbody.HttpBody
}

// Access says which callers may use a service.
type Access struct {
	// Policy has a rule for each operation. The server rejects an operation that has none.
	Policy access.Policy
	// If set, Allow runs before Policy is enforced, and can reject the caller with the service's own error.
	Allow func(operation string, caller access.Caller) error
	// TokenOptional accepts callers without a token on a node that trusts them, such as the sandbox.
	TokenOptional bool
	// If SMARTTypes is set, the service has a SMART Backend Services token endpoint, whose scopes may name these
	// resource types. The service must enforce access.Caller.SMART.
	SMARTTypes []string
	// ProxyInForce reports whether a proxy may now act for their patient. The service that stores proxy roles sets it,
	// and the server calls it for a proxy's request to any service.
	ProxyInForce func(ctx context.Context, view people.ViewFunc, proxy access.Caller) (bool, error)
}

// Hooks connects a service to background work and to other services. All fields are optional.
type Hooks struct {
	// Timers and Tasks handle the records of a table whose record.Due posting has come due.
	Timers map[record.Table]Timer
	Tasks  map[record.Table]Task
	// TaskWork holds the kind of background work as which a table's tasks run. The default is background.Task. A job that
	// waits for anything but the Store must be background.Unmetered, or it would occupy a core meanwhile.
	TaskWork map[record.Table]background.Kind
	// Steps handles the steps of the service's changes for merged patients.
	Steps []StepHandler
	// Queues lists the tables whose entries the cluster's status reports as a backlog.
	Queues []Queue
	// OnMutation runs at the end of any service's transaction, and adds this service's consequences atomically. Only
	// backfills skip it, so they must neither delete a resource nor change what a Patient says. patients describes
	// the Patients that the transaction writes. All hooks share it, so a hook must not write a Patient itself.
	OnMutation func(tx *txn.Tx, patients []people.Change, now time.Time) error
	// Guard runs before OnMutation, except in a Timer, which cannot be rejected. It may add preconditions, and rejects
	// the transaction by returning an error.
	Guard txn.Func
	// Ready runs before every request of a client, and rejects it by returning an error. It must be quick.
	Ready func() error
	// OnPublish stores a valid event message before it is forwarded to subscribers, and runs again for a retry. An
	// error rejects the message, so it must return nil for a message that does not concern the service.
	OnPublish PublishHook
	// Notify returns the notifications to send for an event, given a view of its shard. It must be pure. An error
	// blocks all later events of the shard, so it must return nil for an event that it cannot decode.
	Notify func(r record.Reader, e Event) ([]Notice, error)
	// NotifyWorkflow is the workflow of those notifications. Downloading one is audited as an access to this service.
	NotifyWorkflow string
	// Inbox receives the messages sent to the service's mailbox.
	Inbox Inbox
	// Admin lists the service's calls on the admin port.
	Admin []AdminCall
	// Seed handles the service's part of a sandbox seed.
	Seed Seeder
	// Advise returns notes for the cluster's status, each of which names a step that an operator must take. Every node
	// outside the sandbox calls it now and then, so its work must be bounded, and it should read stale data.
	Advise func(context.Context) ([]string, error)
	// Metrics are registered with the node's own.
	Metrics []prometheus.Collector
}
