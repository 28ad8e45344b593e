package edge

import (
	"context"
	"net/http"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/server/tokens"
)

// tokenCall implements tokens.Call.
type tokenCall struct {
	edge      *Edge
	x         *Exchange
	operation operation
	in        permit
	origin    string
}

// Run implements tokens.Call.
func (c *tokenCall) Run(ctx context.Context, name string, changes bool, work func(context.Context) (int, error)) *tokens.Failure {
	class := classRead
	c.operation = operation{"access", name, reads}
	if changes {
		class, c.operation.effect = classWrite, writes
	}
	failure := c.edge.guard(ctx, c.x, c.operation, func(ctx context.Context) (err error) {
		if c.in, err = c.edge.enter(ctx, class, c.x); err != nil {
			return err
		}
		defer c.in.leave()
		status, err := work(c.in.place.Context(ctx))
		if err == nil {
			c.x.status = status
		}
		return err
	})
	if failure == nil {
		return nil
	}
	return &tokens.Failure{Status: failure.Status, Text: failure.Issue.Diagnostics, ID: failure.MessageID, Write: failure.write}
}

// Certificate implements tokens.Call.
func (c *tokenCall) Certificate() string { return c.x.certificate() }

// Identified implements tokens.Call.
func (c *tokenCall) Identified(caller *access.Caller) { c.x.setCaller(caller) }

// Count implements tokens.Call.
func (c *tokenCall) Count(ctx context.Context, application string) error {
	return c.in.identified(ctx, c.x, c.operation, application)
}

// Caller implements tokens.Call.
func (c *tokenCall) Caller(ctx context.Context) (access.Caller, error) {
	caller, err := c.edge.spineCaller(ctx, fhir.SpineCodes, c.x.lookup)
	if err == nil {
		err = c.edge.admitProxy(ctx, c.operation, &caller)
	}
	if err != nil {
		return caller, err
	}
	c.edge.credentials.remember(c.x, &caller)
	return caller, c.Count(ctx, caller.Application)
}

// Origin implements tokens.Call.
func (c *tokenCall) Origin() string { return c.origin }

// TokenPages returns the token endpoints and their discovery documents by path: those of the platform, and those of
// each service that supports SMART Backend Services.
func TokenPages(e *Edge, t *tokens.Endpoint, services Services) map[string]Page {
	type serve func(context.Context, http.ResponseWriter, *http.Request, tokens.Call)
	at := func(serve serve, pinged bool) Page {
		return Page{HasPing: pinged, Serve: func(ctx context.Context, w http.ResponseWriter, r *http.Request, x *Exchange) {
			x.echoIDs()
			serve(ctx, w, r, &tokenCall{edge: e, x: x, origin: e.origin(r)})
		}}
	}
	pages := map[string]Page{
		tokens.Path: at(t.ServeToken, true), tokens.UserPath: at(t.ServeUser, false), tokens.MetadataPath: at(t.ServeMetadata, false),
	}
	for _, s := range services {
		if s.Access.SMARTTypes != nil {
			smart := tokens.SMART{Endpoint: t, Prefix: s.API.Prefix, Types: s.Access.SMARTTypes}
			pages[s.API.Prefix+tokens.SMARTPath] = at(smart.ServeToken, false)
			pages[s.API.Prefix+tokens.SMARTConfigurationPath] = at(smart.ServeConfiguration, false)
		}
	}
	return pages
}
