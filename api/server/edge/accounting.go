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

// AccessLog is where accesses are written down. It is safe for concurrent use.
type AccessLog interface {
	// Append writes accesses down and returns when they outlive the process; after an error
	// they must not be answered. It keeps nothing of what it is given.
	Append(entries ...audit.Entry) error
	// Ready returns an error when accesses cannot be written down now.
	Ready() error
}

var _ AccessLog = (*audit.Log)(nil)

// headerReason is where a client may say what it needs the data for.
const headerReason = "Vertebra-Reason"

// account is what is written down about a call, as it becomes known.
type account struct {
	// caller is who calls, once that is known.
	caller *access.Caller
	// origin is the exchange of the stream or batch that an operation came in.
	origin *Exchange
	// remote is the address that an HTTP request or a stream came from; query and body are what it brought beside
	// the path, and message is what a gRPC call has in place of these.
	remote, query string
	body          []byte
	message       proto.Message
	// batched: whoever runs the batch writes all of it down.
	batched bool
	// kinds are the kinds of record that a Locator read returned.
	kinds audit.Kinds

	mu     sync.Mutex
	people []record.Subject
	first  [1]record.Subject       // what people begins in: nearly always there is one
	known  map[record.Subject]bool // who is in people, once they are many
}

// fewPeople is how many are looked through one by one: a research release has ten thousand.
const fewPeople = 32

// about notes that the call looks at somebody's data, or would. What is no person's is
// left out.
func (a *account) about(subject record.Subject) {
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

// has reports whether somebody was noted, and notes it where they are many.
func (a *account) has(subject record.Subject) bool {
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

// identified notes who calls. The caller is kept, and may still be changed.
func (x *Exchange) identified(caller *access.Caller) { x.caller = caller }

// sentWith is the exchange that has what the client sent: the call's, also for an operation
// that came in it.
func (x *Exchange) sentWith() *Exchange {
	if x.origin != nil {
		return x.origin
	}
	return x
}

// source is the address that the call came from, without its port.
func (x *Exchange) source() string {
	if x.remote == "" {
		if over, ok := x.carrier.(metadataCarrier); ok {
			if p, ok := peer.FromContext(over.ctx); ok {
				x.remote = p.Addr.String()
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
	from := x.sentWith()
	entry := audit.Entry{
		Time: e.cluster.Now().UnixMicro(), Service: op.service, Operation: op.name, Changes: op.effect == writes,
		Request: from.header(headerRequestID), Source: from.source(), Reason: cmp.Or(x.reason, from.header(headerReason)),
		Subjects: x.people, Kinds: x.kinds,
	}
	entry.Status, entry.Code = answeredWith(x, failed)
	if len(entry.Subjects) == 0 {
		entry.Subjects = x.named()
	}
	if x.caller != nil {
		entry.Mode, entry.Application, entry.User = string(x.caller.Mode), x.caller.Application, x.caller.User
		entry.Organisation, entry.Patient = x.caller.Organisation, x.caller.Patient
		switch role := from.header(headerSessionURID); {
		case slices.Contains(x.caller.RoleIDs, role): // else it is only said
			entry.Role = role
		case role == "" && len(x.caller.RoleIDs) == 1:
			entry.Role = x.caller.RoleIDs[0]
		}
	}
	return entry
}

// answeredWith is the status of a call's answer, and what its failure is called.
func answeredWith(x *Exchange, failed *Failure) (status int, code string) {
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

// accounted writes a call down that is about to be answered. A call of a batch is written
// down with the batch.
func (e *Edge) accounted(x *Exchange, op operation, failed *Failure) error {
	if e.audit == nil || x.batched {
		return nil
	}
	return e.audit.Append(e.entry(x, op, failed))
}

// accountable returns an error when no call may begin, since it could not be written down.
func (e *Edge) accountable() error {
	if e.audit == nil {
		return nil
	}
	return e.audit.Ready()
}

// accountedAll writes all calls of a batch down at once. Those that differ in whom they
// are about alone are one access to several people, as a search is: a line for each took a
// fifth of what streams can read.
func (e *Edge) accountedAll(calls []*call) error {
	if e.audit == nil || len(calls) == 0 {
		return nil
	}
	entries, _ := e.entries.Get().(*[]audit.Entry) // nil at first
	if entries == nil {
		entries = new([]audit.Entry)
	}
	for _, c := range calls {
		if !joins(*entries, c) {
			*entries = append(*entries, e.entry(c.Exchange, c.operation, c.failed))
		}
	}
	err := e.audit.Append(*entries...)
	clear(*entries)
	*entries = (*entries)[:0]
	e.entries.Put(entries)
	return err
}

// joins adds the single subject of a batched call to the newest entry with the same operation, kinds of record and
// result, and reports whether it did. A patient who is already in that entry was read twice, and gets a second entry.
func joins(entries []audit.Entry, c *call) bool {
	status, code := answeredWith(c.Exchange, c.failed)
	for i := len(entries) - 1; i >= 0; i-- {
		like := &entries[i]
		if like.Operation == c.operation.name && like.Changes == (c.operation.effect == writes) && like.Kinds == c.kinds &&
			like.Status == status && like.Code == code {
			if len(c.people) != 1 || len(like.Subjects) == 0 || slices.Contains(like.Subjects, c.people[0]) {
				return false
			}
			like.Subjects = append(like.Subjects, c.people[0])
			return true
		}
	}
	return false
}

// accountingWriter has an access written down before the first byte of its answer goes
// out, where answers are streams.
type accountingWriter struct {
	http.ResponseWriter
	// account writes it down with the status that it is answered with; refusal is the
	// answer when that fails.
	account        func(status int) error
	refusal        func(error) (contentType string, body []byte)
	begun, refused bool
}

// Unwrap is for http.ResponseController.
func (w *accountingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (w *accountingWriter) WriteHeader(status int) {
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
	_, _ = w.ResponseWriter.Write(body) // a client that has gone needs no answer
}

// Write implements http.ResponseWriter.
func (w *accountingWriter) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.refused {
		return 0, audit.ErrUnwritable
	}
	return w.ResponseWriter.Write(b)
}

// refusalJSON is how a call is refused that cannot be written down.
func (e *Edge) refusalJSON(err error) (string, []byte) {
	return contentTypeFHIR, e.failer.fail(err).outcome()
}
