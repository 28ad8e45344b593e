package edge

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"time"

	"vertebra/api/framework/service"
)

// relay implements service.Relay.
type relay struct{ call *routeCall }

// Relay implements service.HTTPCall.
func (c *routeCall) Relay() service.Relay { return relay{c} }

// Incoming implements service.Relay.
func (r relay) Incoming() *http.Request { return r.call.r }

// Describe implements service.Relay.
func (r relay) Describe(operation, requestID string, changes bool) {
	r.call.operation.name, r.call.auditRequestID = operation, requestID
	if changes {
		r.call.operation.effect = writes
	}
}

// Detach implements service.Relay.
func (r relay) Detach() {
	if !r.call.detached {
		r.call.leave()
	}
	r.call.detached = true
	r.setDeadline(time.Time{})
}

// Begin implements service.Relay.
func (r relay) Begin(status int, header http.Header) error {
	c := r.call
	// The headers may identify the patient, so they are not copied until the entry has been written.
	if err := c.writeAudit(status); err != nil {
		return err
	}
	if audited, ok := c.w.(*auditingWriter); ok {
		c.w = audited.ResponseWriter
	}
	c.begun = true
	c.w.Header()[headerContentType] = nil // stops net/http from guessing one
	maps.Copy(c.w.Header(), header)
	c.w.WriteHeader(status)
	_, err := r.Write(nil)
	return err
}

// Write implements service.Relay. The deadline is lifted between writes, because HTTP/2 enforces it on an idle stream.
func (r relay) Write(p []byte) (n int, err error) {
	r.setDeadline(time.Now().Add(stalledTransfer))
	defer r.setDeadline(time.Time{})
	if len(p) > 0 {
		n, err = r.call.w.Write(p)
	}
	if err == nil {
		err = r.call.control.Flush()
	}
	if err != nil && !errors.Is(err, http.ErrNotSupported) {
		return n, context.Canceled // the client has disconnected or stalled, which is not an internal error
	}
	return n, nil
}

func (r relay) setDeadline(t time.Time) {
	_ = r.call.control.SetWriteDeadline(t) // fails only without a real connection
}
