package edge

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"

	"vertebra/api/fhir/capability"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
)

// Mounted is a service with its ways in.
type Mounted struct {
	service.Module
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
}

// Mount constructs a service and registers its access policy.
func (e *Edge) Mount(newModule func(*service.Env) service.Module) Mounted {
	s := &served{edge: e}
	s.Module = newModule(&service.Env{
		Server: s, Store: &store{edge: e}, Cluster: s, Batches: &batches{served: s},
		Now: func() time.Time { return e.cluster.Now() }, Random: e.random, Log: e.log, Scheduler: e.scheduler,
	})
	if e.rules == nil {
		e.rules = map[string]access.Table{}
	}
	if s.Access.Policy != nil {
		e.rules[s.Name] = s.Access.Policy
	}
	api := s.API
	m := Mounted{Module: s.Module, Unrouted: func(ctx context.Context, x *Exchange, rest string) error {
		// A service with its own routes gets here only for /metadata and /_status.
		if api.Routes != nil || api.PlainStatus && rest == "/_status" ||
			rest == metadataPath && capability.VersionOf(api.Prefix) != "" {
			return s.unrouted(ctx, x, rest, []string{http.MethodGet})
		}
		return s.unrouted(ctx, x, rest, methodsAt(api.Prefix+rest))
	}}
	if api.Routes != nil {
		m.streams = &streamed{s, api.Routes, newShares(uploadsAtOnce), newShares(downloadsAtOnce)}
		m.API.Proto.Gateway = noRoutes
	}
	return m
}

// noRoutes is the gateway binding of a prefix that serves HTTP but has no generated routes.
func noRoutes(context.Context, *runtime.ServeMux) error { return nil }

// Services is the services of a node. It is a value that nobody changes.
type Services []Mounted

// List returns the services, each of them once for each of its prefixes.
func (e *Edge) List(mounted ...Mounted) (all Services) {
	for _, m := range mounted {
		if m.API.Paths == nil {
			m.statement = statementOf(m.Module, m.API.Prefix, m.streams)
			all = append(all, m)
		}
		on := &served{m.Module, e}
		for i, path := range m.API.Paths {
			if i > 0 { // its routes, calls and declarations stand with the first
				m = Mounted{Module: service.Module{API: service.API{Prefix: path.Prefix, Proto: service.Binding{Gateway: noRoutes}}}}
			}
			m.path, m.base, m.statement = path, on.API.Prefix, nil
			if _, own := path.Methods(metadataPath); !own {
				m.statement = statementOf(on.Module, path.Prefix, nil)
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
		if rest, within := strings.CutPrefix(path, all[i].API.Prefix); within && all[i].API.Proto.Gateway != nil && (rest == "" || rest[0] == '/') {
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
		if s.Hooks.Inbox.Mailbox == mailbox && s.Hooks.Inbox.Receive != nil {
			return s.Hooks.Inbox, true
		}
	}
	return service.Inbox{}, false
}

// Keepers are the services that keep records of published messages.
func (all Services) Keepers() (keepers []service.PublishHook) {
	for _, s := range all {
		if s.Hooks.OnPublish != nil {
			keepers = append(keepers, s.Hooks.OnPublish)
		}
	}
	return keepers
}

// Notifier names the service that sends notices of a workflow; "" for none.
func (all Services) Notifier(workflow string) string {
	for _, s := range all {
		if s.Hooks.NotifyWorkflow == workflow && workflow != "" {
			return s.Name
		}
	}
	return ""
}
