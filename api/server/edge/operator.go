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
func (e *Edge) Operator(calls []service.OperatorCall) http.Handler {
	mux := http.NewServeMux()
	operator.Add(mux, operators{e}, e.limits.Wait, calls)
	return operators{e}.accounted(mux)
}

// operators implements operator.Edge.
type operators struct{ edge *Edge }

// Refuse implements operator.Edge.
func (o operators) Refuse(w http.ResponseWriter, err error) {
	w.Header().Set(headerCacheControl, "private, no-store")
	o.edge.logged(context.Background(), operation{"operator", "call", writes}, err).write(w)
}

// Line implements operator.Edge.
func (o operators) Line(r *http.Request) service.OperatorLine {
	return operatorLine{o.edge.access, exchangeOf(r.Context())}
}

// operatorLine is the audit entry of an admin request.
type operatorLine struct {
	access access.Authenticator
	x      *Exchange
}

// About implements service.OperatorLine.
func (l operatorLine) About(subject record.Subject) { l.x.about(subject) }

// Concerns implements service.OperatorLine.
func (l operatorLine) Concerns(object ...string) {
	text := strings.ToValidUTF8(strings.Join(object, " "), "")
	l.x.object = strings.ToValidUTF8(text[:min(len(text), maxObject)], "")
}

// Identify implements service.OperatorLine.
func (l operatorLine) Identify(ctx context.Context) (access.Caller, error) {
	caller, err := whoCalls(ctx, l.access, l.x.lookup)
	if err == nil {
		l.x.identified(&caller)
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
		x := &Exchange{carrier: httpCarrier{r.Header, w.Header()}, method: r.Method, path: r.URL.Path, tls: r.TLS}
		x.remote = r.RemoteAddr
		x.identified(&access.Caller{Mode: "operator", Application: "admin", User: OperatorName(r)})
		op := operation{"operator", r.Method + " " + r.URL.Path, reads}
		if r.Method != http.MethodGet {
			op.effect = writes
		}
		answer := &accountingWriter{ResponseWriter: w, refusal: e.refusalJSON, account: func(status int) error {
			x.status = status
			if x.object != "" {
				op.name += " " + x.object
			}
			return e.accounted(x, op, nil)
		}}
		if err := e.accountable(); err != nil {
			o.Refuse(w, err)
			return
		}
		calls.ServeHTTP(answer, r.WithContext(withExchange(r.Context(), x)))
	})
}

// OperatorName returns the common name in an admin client's certificate, or "" without one.
func OperatorName(r *http.Request) string {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return ""
	}
	return r.TLS.PeerCertificates[0].Subject.CommonName
}
