package edge

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"vertebra/api/framework/access"
	"vertebra/api/server/audit"
	"vertebra/storage/record"
)

// AuditLog is the audit log. It is safe for concurrent use.
type AuditLog interface {
	// Append returns once the entries would survive a crash of the process. If it fails, the responses must not be
	// sent. It does not retain its arguments.
	Append(entries ...audit.Entry) error
	// Ready returns an error if the log is currently unwritable.
	Ready() error
}

var (
	_ AuditLog         = (*audit.Log)(nil)
	_ rejectionCounter = (*audit.Log)(nil)
)

// headerReason carries the client's purpose for the request.
const headerReason = "Vertebra-Reason"

// auditState collects the data for a request's audit entry.
type auditState struct {
	// caller is nil until the caller has been authenticated.
	caller *access.Caller
	// origin is the exchange of the enclosing stream or batch, if any.
	origin *Exchange
	// remote is the client's address. query and body come from an HTTP request, and message from a gRPC request. An
	// operation of a batch may have a body too.
	remote, query string
	body          []byte
	message       proto.Message
	// If set, auditRequestID replaces X-Request-ID in the entry.
	auditRequestID string
	// batched is set if the entry is written with the rest of its batch.
	batched bool
	// change is the number that joins the entry of a write to its receipts, or 0.
	change uint64
	// kinds are the kinds of record that a Locator read returned.
	kinds audit.Kinds

	mu     sync.Mutex
	people []record.Subject
	first  [1]record.Subject       // backs people in the common case of one patient
	known  map[record.Subject]bool // indexes people once it is long
	// aboutSeveral is set once the service has stated that the request concerns a patient other than the first.
	aboutSeveral bool
}

// fewPeople is the longest list of patients that is searched linearly. A request can concern ten thousand.
const fewPeople = 32

// addSubject adds a patient to the entry. It ignores other subjects.
func (a *auditState) addSubject(subject record.Subject) {
	if !isPerson(subject) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.people == nil {
		a.people = a.first[:0]
	}
	if !a.has(subject) {
		a.people = append(a.people, subject)
	}
}

// addConcerned is like addSubject, for a patient whom the request is about.
func (a *auditState) addConcerned(subject record.Subject) {
	a.addSubject(subject)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.aboutSeveral = a.aboutSeveral || isPerson(subject) && a.people[0] != subject
}

// has reports whether the patient is already listed, and adds them to the index if that is in use.
func (a *auditState) has(subject record.Subject) bool {
	if len(a.people) < fewPeople {
		return slices.Contains(a.people, subject)
	}
	if a.known == nil {
		a.known = make(map[record.Subject]bool, 2*fewPeople)
		for _, s := range a.people {
			a.known[s] = true
		}
	}
	had := a.known[subject]
	a.known[subject] = true
	return had
}

// isPerson reports whether a subject has the form of an NHS number.
func isPerson(subject record.Subject) bool {
	if len(subject) != 10 {
		return false
	}
	for i := range len(subject) {
		if subject[i] < '0' || subject[i] > '9' {
			return false
		}
	}
	return true
}

// setCaller records the caller. Later changes to *caller are reflected in the audit entry.
func (x *Exchange) setCaller(caller *access.Caller) { x.caller = caller }

// root returns the exchange that has the client's headers: that of the enclosing batch, or x itself.
func (x *Exchange) root() *Exchange {
	if x.origin != nil {
		return x.origin
	}
	return x
}

// source returns the client's address without the port.
func (x *Exchange) source(balancers Balancers) string {
	if x.remote == "" {
		if over, ok := x.carrier.(metadataCarrier); ok {
			if p, ok := peer.FromContext(over.ctx); ok {
				x.remote = p.Addr.String()
				if len(balancers) > 0 {
					x.remote = balancers.client(x.remote, over.values(headerForwardedFor))
				}
			}
		}
	}
	if at := strings.LastIndexByte(x.remote, ':'); at > 0 {
		return x.remote[:at]
	}
	return x.remote
}

// entry returns the audit entry for a request.
func (e *Edge) entry(x *Exchange, op operation, failed *Failure) audit.Entry {
	entry := e.entryOfCaller(x, op)
	entry.Status, entry.Code = responseStatus(x, failed)
	entry.Subjects, entry.Kinds = x.people, x.kinds
	if len(entry.Subjects) == 0 {
		entry.Subjects = x.named()
	}
	if x.caller != nil && x.caller.IsProxy() {
		entry.SetProxy(x.caller.Proxy, x.caller.Patient)
	}
	return entry
}

// entryOfCaller returns the part of a request's entry that does not depend on its result.
func (e *Edge) entryOfCaller(x *Exchange, op operation) audit.Entry {
	from := x.root()
	entry := audit.Entry{
		Time: e.cluster.Now().UnixMicro(), Service: op.service, Operation: op.name, Changes: op.effect == writes,
		Request: cmp.Or(x.auditRequestID, from.header(headerRequestID)), Source: from.source(e.balancers),
		Reason: cmp.Or(x.reason, from.header(headerReason)), Change: x.change,
	}
	if x.object != "" {
		entry.Operation += " " + x.object
	}
	if x.caller != nil {
		entry.Mode, entry.Application, entry.User = string(x.caller.Mode), x.caller.Application, x.caller.User
		entry.Organisation, entry.Patient = x.caller.Organisation, x.caller.Patient
		switch role := from.header(headerSessionURID); {
		case slices.Contains(x.caller.RoleIDs, role): // ignore a role that the token does not confirm
			entry.Role = role
		case role == "" && len(x.caller.RoleIDs) == 1:
			entry.Role = x.caller.RoleIDs[0]
		}
		if entry.Role == "" && x.caller.Mailbox != "" {
			entry.Role = access.MailboxScopePrefix + x.caller.Mailbox
		}
		if x.caller.IsProxy() {
			entry.SetProxy(x.caller.Proxy, x.caller.Patient)
		}
	}
	return entry
}

// responseStatus returns the status and error code of the response.
func responseStatus(x *Exchange, failed *Failure) (status int, code string) {
	switch {
	case failed != nil && failed.Issue != nil && failed.Issue.Coding.Code != "":
		return failed.Status, failed.Issue.Coding.Code
	case failed != nil:
		return failed.Status, failed.Name
	case x.status != 0:
		return x.status, ""
	}
	return http.StatusOK, ""
}

// writeAudit writes a request's audit entry, unless it is part of a batch. It must precede the response.
func (e *Edge) writeAudit(x *Exchange, op operation, failed *Failure) error {
	if e.audit == nil || x.batched {
		return nil
	}
	entry := e.entry(x, op, failed)
	if !x.aboutSeveral {
		entry.SetAbout()
	}
	return e.audit.Append(entry)
}

// auditReady returns an error if clients' requests must be rejected, because the audit log is unwritable or a service's
// Ready hook fails.
func (e *Edge) auditReady() error {
	for i := range e.services {
		if ready := e.services[i].Hooks.Ready; ready != nil {
			if err := ready(); err != nil {
				return err
			}
		}
	}
	if e.audit == nil {
		return nil
	}
	return e.audit.Ready()
}

// writeBatchAudit writes the audit entries of a batch. Operations that differ only in their patient share an entry,
// because separate entries cost a fifth of a stream's read throughput.
func (e *Edge) writeBatchAudit(calls []*call) error {
	if e.audit == nil || len(calls) == 0 {
		return nil
	}
	entries, _ := e.entries.Get().(*[]audit.Entry) // nil if the pool is empty
	if entries == nil {
		entries = new([]audit.Entry)
	}
	request := calls[0].root().header(headerRequestID)
	for _, c := range calls {
		if c.auditRequestID != "" || !mergeIntoEntry(*entries, c, request) {
			*entries = append(*entries, e.entry(c.Exchange, c.operation, c.failed))
		}
	}
	err := e.audit.Append(*entries...)
	clear(*entries)
	*entries = (*entries)[:0]
	e.entries.Put(entries)
	return err
}

// mergeIntoEntry adds the single subject of a batched call to the newest entry with the same operation, kinds of
// record, result and request ID, and reports whether it did. A patient who is already in that entry was read twice, and
// gets a second entry.
func mergeIntoEntry(entries []audit.Entry, c *call, request string) bool {
	status, code := responseStatus(c.Exchange, c.failed)
	for i := len(entries) - 1; i >= 0; i-- {
		like := &entries[i]
		if like.Operation == c.operation.name && like.Changes == (c.operation.effect == writes) && like.Kinds == c.kinds &&
			like.Status == status && like.Code == code && like.Request == request {
			if len(c.people) != 1 || len(like.Subjects) == 0 || slices.Contains(like.Subjects, c.people[0]) {
				return false
			}
			like.Subjects = append(like.Subjects, c.people[0])
			return true
		}
	}
	return false
}

// auditingWriter writes the audit entry before the first byte of a streamed response.
type auditingWriter struct {
	http.ResponseWriter
	// account writes the entry. If that fails, refusal renders the error.
	account        func(status int) error
	refusal        func(error) (contentType string, body []byte)
	begun, refused bool
}

// Unwrap is for http.ResponseController.
func (w *auditingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (w *auditingWriter) WriteHeader(status int) {
	if w.begun {
		return
	}
	w.begun = true
	err := w.account(status)
	if err == nil {
		w.ResponseWriter.WriteHeader(status)
		return
	}
	w.refused = true
	contentType, body := w.refusal(err)
	h := w.Header()
	for _, name := range [...]string{"Content-Length", "Content-Encoding", "Etag"} {
		h.Del(name)
	}
	h.Set(headerContentType, contentType)
	h.Set("Retry-After", ageSeconds(unavailableRetry))
	w.ResponseWriter.WriteHeader(http.StatusServiceUnavailable)
	_, _ = w.ResponseWriter.Write(body) // the client may have disconnected
}

// Write implements http.ResponseWriter.
func (w *auditingWriter) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.refused {
		return 0, audit.ErrUnwritable
	}
	return w.ResponseWriter.Write(b)
}

// errorJSON renders an audit failure as an OperationOutcome.
func (e *Edge) errorJSON(err error) (string, []byte) {
	return contentTypeFHIR, e.failer.fail(err).outcome()
}
