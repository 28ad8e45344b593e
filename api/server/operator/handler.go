package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/server/audit"
)

// Edge is the part of the edge that operator routes use.
type Edge interface {
	// AuditEntry returns the request's audit entry.
	AuditEntry(*http.Request) service.AdminAuditEntry
	// WriteError writes an error response.
	WriteError(http.ResponseWriter, error)
}

// defaultBodyLimit is the default body limit. It fits an application with twenty keys.
const defaultBodyLimit = 64 << 10

// Add registers routes with a mux. wait is the timeout for each handler, and for the first write of a stream that has
// an idle timeout.
func Add(to *http.ServeMux, e Edge, wait time.Duration, calls []service.AdminCall) {
	for _, call := range calls {
		to.HandleFunc(call.Pattern, func(w http.ResponseWriter, r *http.Request) {
			r = r.WithContext(service.WithAdminAudit(r.Context(), e.AuditEntry(r)))
			ctx, cancel := context.WithTimeout(r.Context(), wait)
			defer cancel()
			value, err := call.Handle(ctx, r.URL.Query(), http.MaxBytesReader(w, r.Body, cmp.Or(call.MaxBodyBytes, defaultBodyLimit)))
			if s, endless := value.(service.Stream); endless && err == nil {
				stream(e, s, w, r, wait)
				return
			}
			if err != nil {
				e.WriteError(w, err)
				return
			}
			w.Header().Set("Cache-Control", "private, no-store")
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(value) // the client may have disconnected
		})
	}
}

// streamWriteTimeout is the deadline for each write of a stream.
const streamWriteTimeout = 30 * time.Second

func stream(e Edge, s service.Stream, w http.ResponseWriter, r *http.Request, wait time.Duration) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	out := &streamWriter{w: w, contentType: s.ContentType}
	if s.Pause > 0 {
		waited := time.AfterFunc(wait, cancel)
		defer waited.Stop()
		out.next = func() { waited.Reset(s.Pause) }
	}
	err := s.Write(ctx, out)
	switch {
	case err == nil, out.begun && errors.Is(err, audit.ErrUnwritable): // the audit layer has already responded
	case out.begun:
		panic(http.ErrAbortHandler)
	default:
		e.WriteError(w, err)
	}
}

// streamWriter writes a streamed response, and sends the headers with the first write.
type streamWriter struct {
	w           http.ResponseWriter
	contentType string
	begun       bool
	// If set, next is called before each write.
	next func()
}

// Write implements io.Writer.
func (p *streamWriter) Write(b []byte) (int, error) {
	if !p.begun {
		p.begun = true
		p.w.Header().Set("Content-Type", p.contentType)
		p.w.Header().Set("Cache-Control", "private, no-store")
		p.w.WriteHeader(http.StatusOK)
	}
	if p.next != nil {
		p.next()
	}
	_ = http.NewResponseController(p.w).SetWriteDeadline(time.Now().Add(streamWriteTimeout)) // test writers do not support deadlines
	return p.w.Write(b)
}
