package edge

import (
	"context"
	"net/http"
	"strings"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/operator"
	"vertebra/storage/record"
)

// Operator returns the handler for admin requests. Serve it only on the admin port.
func (e *Edge) Operator(calls []service.AdminCall) http.Handler {
	mux := http.NewServeMux()
	operator.Add(mux, operators{e}, e.limits.Wait, calls)
	return e.withLengths(operators{e}.accounted(mux))
}

// operators implements operator.Edge.
type operators struct{ edge *Edge }

// WriteError implements operator.Edge.
func (o operators) WriteError(w http.ResponseWriter, err error) {
	w.Header().Set(headerCacheControl, "private, no-store")
	failure := o.edge.logFailure(context.Background(), operation{"operator", "call", writes}, err)
	if detail := failure.Issue.Detail; detail != "" {
		w.Header().Set(HeaderErrorDetail, HeaderText(detail))
	}
	failure.write(w)
}

// AuditEntry implements operator.Edge.
func (o operators) AuditEntry(r *http.Request) service.AdminAuditEntry {
	return adminAuditEntry{o.edge.access, exchangeOf(r.Context())}
}

// adminAuditEntry is the audit entry of an admin request.
type adminAuditEntry struct {
	access access.Authenticator
	x      *Exchange
}

// AddPatient implements service.AdminAuditEntry.
func (l adminAuditEntry) AddPatient(subject record.Subject) { l.x.addSubject(subject) }

// SetTarget implements service.AdminAuditEntry.
func (l adminAuditEntry) SetTarget(object ...string) {
	text := strings.ToValidUTF8(strings.Join(object, " "), "")
	l.x.object = strings.ToValidUTF8(text[:min(len(text), maxObject)], "")
}

// Identify implements service.AdminAuditEntry.
func (l adminAuditEntry) Identify(ctx context.Context) (access.Caller, error) {
	caller, err := authenticate(ctx, l.access, l.x.lookup)
	if err == nil {
		l.x.setCaller(&caller)
	}
	if caller.IsProxy() {
		return access.Caller{}, ErrNoAccess
	}
	return caller, err
}

// accounted wraps a handler so that its requests are audited.
func (o operators) accounted(calls http.Handler) http.Handler {
	e := o.edge
	if e.audit == nil {
		return calls
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x, op := operatorExchange(r, w.Header())
		resp := &auditingWriter{ResponseWriter: w, refusal: e.errorJSON, account: func(status int) error {
			x.status = status
			return e.writeAudit(x, op, nil)
		}}
		if err := e.audit.Ready(); err != nil {
			o.WriteError(w, err)
			return
		}
		calls.ServeHTTP(resp, r.WithContext(e.withAuthor(withExchange(r.Context(), x), x, op)))
	})
}

// operatorExchange describes an admin request for its audit entry.
func operatorExchange(r *http.Request, responseHeader http.Header) (*Exchange, operation) {
	x := &Exchange{carrier: httpCarrier{r.Header, responseHeader}, method: r.Method, path: r.URL.Path, tls: r.TLS}
	x.remote = r.RemoteAddr
	x.setCaller(&access.Caller{Mode: "operator", Application: "admin", User: OperatorName(r)})
	op := operation{"operator", r.Method + " " + r.URL.Path, reads}
	if r.Method != http.MethodGet {
		op.effect = writes
	}
	return x, op
}

// AuditOperator writes the audit entry of an admin request that [Edge.Operator] does not serve. If set, target says
// what the request has changed.
func (e *Edge) AuditOperator(r *http.Request, status int, target string) error {
	x, op := operatorExchange(r, http.Header{})
	x.status = status
	adminAuditEntry{x: x}.SetTarget(target)
	return e.writeAudit(x, op, nil)
}

// OperatorName returns the common name in an admin client's certificate, or "" without one.
func OperatorName(r *http.Request) string {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return ""
	}
	return r.TLS.PeerCertificates[0].Subject.CommonName
}
