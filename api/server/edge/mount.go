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

// Mounted is a service attached to an Edge at one prefix.
type Mounted struct {
	service.Module
	// Unrouted returns the error for a request that matches no route. rest is the path after the prefix.
	Unrouted func(ctx context.Context, x *Exchange, rest string) error
	// If set, streams serves the service's API.Routes.
	streams *routeServer
	// For a service with several prefixes, path describes this one and base is the first.
	path service.Path
	base string
	// statement returns the parts of its CapabilityStatement that never change. It is nil if the edge serves none.
	statement func() capability.Statement
}

// Mount constructs a service and registers its access policy.
func (e *Edge) Mount(newModule func(*service.Env) service.Module) Mounted {
	s := &serviceHost{edge: e}
	s.Module = newModule(&service.Env{
		Server: s, Store: &store{edge: e}, Cluster: s, Validation: s, Batches: &batches{serviceHost: s},
		Now: func() time.Time { return e.cluster.Now() }, Random: e.random, Log: e.log, Scheduler: e.scheduler,
		Pager: e.pager, Reserve: e.reserve, Mirrored: e.mirrored, Supports: e.supports, StepHandler: e.stepHandler,
		Defer:   func(task func(context.Context)) { e.cluster.Defer(task) },
		Sandbox: e.sandbox,
	})
	if e.rules == nil {
		e.rules = map[string]access.Policy{}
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
		m.streams = &routeServer{s, api.Routes, newShares(uploadsAtOnce), newShares(uploadsAtOnce), newShares(downloadsAtOnce)}
		m.API.Proto.Gateway = noRoutes
	}
	return m
}

// stepHandler implements service.Env.StepHandler.
func (e *Edge) stepHandler(kind string) (service.StepHandler, bool) {
	for i := range e.services {
		for _, handler := range e.services[i].Hooks.Steps {
			if handler.Kind == kind {
				return handler, true
			}
		}
	}
	return service.StepHandler{}, false
}

// noRoutes is the gateway binding of a prefix that serves HTTP but has no generated routes.
func noRoutes(context.Context, *runtime.ServeMux) error { return nil }

// Services is the immutable list of a node's services.
type Services []Mounted

// List returns the services with one entry for each prefix.
func (e *Edge) List(mounted ...Mounted) (all Services) {
	for _, m := range mounted {
		if m.API.Paths == nil {
			m.statement = statementOf(m.Module, m.API.Prefix, m.streams)
			all = append(all, m)
		}
		on := &serviceHost{m.Module, e}
		for i, path := range m.API.Paths {
			if i > 0 { // only the first entry has the routes and hooks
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

// At returns the service whose prefix contains path, or nil, and the rest of the path.
func (all Services) At(path string) (s *Mounted, rest string) {
	for i := range all {
		if rest, within := strings.CutPrefix(path, all[i].API.Prefix); within && all[i].API.Proto.Gateway != nil && (rest == "" || rest[0] == '/') {
			return &all[i], rest
		}
	}
	return nil, ""
}

// expandPath inserts an omitted /FHIR/R4 before /_ping or /metadata.
func (all Services) expandPath(path string) string {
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

// InboxMailboxes returns the IDs of the mailboxes that services read.
func (all Services) InboxMailboxes() (ids []string) {
	for _, s := range all {
		if s.Hooks.Inbox.Receive != nil {
			ids = append(ids, s.Hooks.Inbox.Mailbox)
		}
	}
	return ids
}

// PublishHooks returns the services' OnPublish hooks.
func (all Services) PublishHooks() (keepers []service.PublishHook) {
	for _, s := range all {
		if s.Hooks.OnPublish != nil {
			keepers = append(keepers, s.Hooks.OnPublish)
		}
	}
	return keepers
}

// Notifier returns the name of the service that sends notifications with a workflow, or "".
func (all Services) Notifier(workflow string) string {
	for _, s := range all {
		if s.Hooks.NotifyWorkflow == workflow && workflow != "" {
			return s.Name
		}
	}
	return ""
}
