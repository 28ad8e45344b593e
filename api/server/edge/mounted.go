package edge

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"vertebra/api/fhir/capability"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Mounted is a service with its ways in.
type Mounted struct {
	service.Service
	// Calls and routes add the service to a gRPC server and its routes to the gateway.
	Calls  func(grpc.ServiceRegistrar)
	Routes func(context.Context, *runtime.ServeMux) error
	// Unrouted is why a request within the prefix that no route fits is refused. rest is the path behind the prefix.
	Unrouted func(ctx context.Context, x *Exchange, rest string) error
	// streams, where it is not nil, answers all requests within the prefix but those about its health: their bodies are not read
	// whole.
	streams *streamed
	// path is how a service with several prefixes answers under this one, and base is its first.
	path service.Path
	base string
	// statement returns the parts of its CapabilityStatement that never change. It is nil if the edge serves none.
	statement func() capability.Statement
	// Keyed: its /_status is for clients that send an apikey.
	Keyed bool
	// Held is how its records about a person are read and loaded.
	Held []service.Held
	// Sections are how a search for text reads them.
	Sections []service.Section
	// keeper, where it is not nil, keeps records of published messages.
	keeper service.Keeper
	// inbox is the mailbox that it reads, tasks are done when records of it come due, and operate are its operators' calls.
	inbox   service.Inbox
	Tasks   map[record.Table]service.Task
	Operate []service.OperatorCall
	// metrics are its own.
	metrics []prometheus.Collector
}

// has notes what the server of a service does beside answering clients.
func (m Mounted) has(server any) Mounted {
	if holder, ok := server.(service.Holder); ok {
		m.Held = holder.Held()
	}
	if searched, ok := server.(service.Sectioned); ok {
		m.Sections = searched.Sections()
	}
	if recipient, ok := server.(service.Recipient); ok {
		m.inbox = recipient.Inbox()
	}
	m.keeper, _ = server.(service.Keeper)
	if worker, ok := server.(service.Worker); ok {
		m.Tasks = worker.Tasks()
	}
	if measured, ok := server.(service.Measured); ok {
		m.metrics = measured.Metrics()
	}
	if operated, ok := server.(service.Operated); ok {
		m.Operate = operated.Operate()
	}
	return m
}

// Mount mounts a service whose gRPC methods and HTTP routes are generated from a .proto file.
func Mount[S any](e *Edge, s service.Service, serve func(service.Edge) S, calls func(grpc.ServiceRegistrar, S), routes func(context.Context, *runtime.ServeMux, S) error) Mounted {
	on := e.on(s)
	server := serve(on)
	return Mounted{Service: s,
		Calls:  func(r grpc.ServiceRegistrar) { calls(r, server) },
		Routes: func(ctx context.Context, mux *runtime.ServeMux) error { return routes(ctx, mux, server) },
		Unrouted: func(ctx context.Context, x *Exchange, rest string) error {
			methods := methodsAt(s.Prefix + rest)
			if s.PlainStatus && rest == "/_status" || rest == metadataPath && capability.VersionOf(s.Prefix) != "" {
				methods = []string{http.MethodGet}
			}
			return on.unrouted(ctx, x, rest, methods)
		}}.has(server)
}

// MountBatches is a service over gRPC alone, whose calls bring many operations.
func MountBatches[S any](e *Edge, s service.Service, serve func(service.Batches) S, calls func(grpc.ServiceRegistrar, S)) Mounted {
	server := serve(&batches{served: e.on(s)})
	return Mounted{Service: s, Calls: func(r grpc.ServiceRegistrar) { calls(r, server) }}.has(server)
}

// MountInbox is a service that has no calls, and is reached through a mailbox.
func MountInbox(e *Edge, s service.Service, serve func(service.Edge) service.Recipient) Mounted {
	return Mounted{Service: s, Calls: func(grpc.ServiceRegistrar) {}}.has(serve(e.on(s)))
}

// MountHTTP mounts a service that handles its HTTP requests itself.
func MountHTTP(e *Edge, s service.Service, serve func(service.Edge) service.HTTPServer) Mounted {
	on := e.on(s)
	server := serve(on)
	streams := &streamed{on, server, server.Routes(), newShares(uploadsAtOnce), newShares(downloadsAtOnce)}
	return Mounted{Service: s, streams: streams, Calls: func(grpc.ServiceRegistrar) {},
		Routes: func(context.Context, *runtime.ServeMux) error { return nil },
		// Only /metadata and /_status get here, with a method other than GET. All other paths go to streams.
		Unrouted: func(ctx context.Context, x *Exchange, rest string) error {
			return on.unrouted(ctx, x, rest, []string{http.MethodGet})
		}}.has(server)
}

// Services is the services of a node. It is a value that nobody changes.
type Services []Mounted

// List returns the services, each of them once for each of its prefixes.
func (e *Edge) List(mounted ...Mounted) (all Services) {
	for _, m := range mounted {
		if m.Paths == nil {
			m.statement = statementOf(m.Service, m.Prefix, m.streams)
			all = append(all, m)
		}
		on := &served{m.Service, e}
		for i, path := range m.Paths {
			if i > 0 { // its routes, calls and declarations stand with the first
				m = Mounted{Service: service.Service{Prefix: path.Prefix}, Calls: func(grpc.ServiceRegistrar) {},
					Routes: func(context.Context, *runtime.ServeMux) error { return nil }}
			}
			m.path, m.base, m.statement = path, on.Prefix, nil
			if _, own := path.Methods(metadataPath); !own {
				m.statement = statementOf(on.Service, path.Prefix, nil)
			}
			m.Unrouted = func(ctx context.Context, x *Exchange, rest string) error {
				methods, _ := path.Methods(strings.TrimSuffix(rest, "/"))
				if rest == metadataPath {
					methods = []string{http.MethodGet}
				}
				return on.unrouted(ctx, x, rest, methods)
			}
			all = append(all, m)
		}
	}
	return all
}

// At returns the service within whose prefix a path is, and what follows it; nil outside of all.
func (all Services) At(path string) (s *Mounted, rest string) {
	for i := range all {
		if rest, within := strings.CutPrefix(path, all[i].Prefix); within && all[i].Routes != nil && (rest == "" || rest[0] == '/') {
			return &all[i], rest
		}
	}
	return nil, ""
}

// describing is the path within a service of what it says of itself, where a client leaves out that it speaks FHIR R4:
// /fhir-prescribing/_ping is /fhir-prescribing/FHIR/R4/_ping.
func (all Services) describing(path string) string {
	const r4 = "/FHIR/R4"
	at := max(strings.LastIndexByte(path, '/'), 0)
	base, last := path[:at], path[at:]
	if last != "/_ping" && last != "/metadata" || strings.HasSuffix(base, r4) {
		return path
	}
	if s, rest := all.At(base + r4); s != nil && rest == "" {
		return base + r4 + last
	}
	return path
}

// Inbox returns the inbox of the service that reads a mailbox.
func (all Services) Inbox(mailbox string) (service.Inbox, bool) {
	for _, s := range all {
		if s.inbox.Mailbox == mailbox && s.inbox.Receive != nil {
			return s.inbox, true
		}
	}
	return service.Inbox{}, false
}

// Keepers are the services that keep records of published messages.
func (all Services) Keepers() (keepers []service.Keeper) {
	for _, s := range all {
		if s.keeper != nil {
			keepers = append(keepers, s.keeper)
		}
	}
	return keepers
}

// Notifier names the service that sends notices of a workflow; "" for none.
func (all Services) Notifier(workflow string) string {
	for _, s := range all {
		if s.Notices == workflow && workflow != "" {
			return s.Name
		}
	}
	return ""
}

// follow adds to a mutation what follows from it in each service.
func (e *Edge) follow(r record.Reader, m *record.Mutation, now time.Time) error {
	for i := range e.services {
		if s := &e.services[i]; s.Follow != nil && e.knows(s.Since) {
			if err := s.Follow(r, m, now); err != nil {
				return err
			}
		}
	}
	return nil
}

// Followed returns the rule with what follows from its mutation in each service.
func (e *Edge) Followed(rule func(record.Reader) (record.Mutation, error)) func(record.Reader) (record.Mutation, error) {
	now := e.cluster.Now()
	return func(r record.Reader) (record.Mutation, error) {
		m, err := rule(r)
		if err == nil {
			err = e.follow(r, &m, now)
		}
		return m, err
	}
}
