package service

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/capability"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/visibility"
	"vertebra/cluster/background"
	"vertebra/index"
	"vertebra/storage/record"
)

// Service declares one service. Its routes, the methods that a path takes and the names of its operations come from its
// .proto file.
type Service struct {
	// Name is the service's in metrics, limits and the access log.
	Name string
	// Prefix is where it answers over HTTP.
	Prefix string
	// Since is the cluster version that brought the service; 0 is the first. Until every node knows it, calls are refused with 503
	// and Follow is not asked: a node of an earlier build would take the service's tables for empty.
	Since int
	// PerSecond is how often one application may call the service, unless operators say otherwise; 0 for any rate.
	PerSecond int
	// Paths are for a service that answers under several prefixes: one for each, Prefix first.
	Paths []Path
	// Words are those of its refusals. Say, where it is not nil, says an issue of the edge in words of the service's own, and
	// leaves those alone that are in them. It returns an *fhir.Issue, or an error that has one in its chain and a method JSON
	// for what is answered instead. unknown: nobody can tell in time whether what was asked for was done.
	Words fhir.Words
	Say   func(issue *fhir.Issue, unknown bool) error
	// Plain, where it is not nil, is what is answered in place of an OperationOutcome where the edge refuses a call. text says why,
	// and id is that of the line about it in the log, "" for none.
	Plain func(sent Sent, status int, text, id string) (body []byte, contentType string)
	// Form, where it is not nil, puts an answer, a refusal too, into the form that the client wants. Without a content type it has
	// left it as it is.
	Form func(sent Sent, json []byte) (body []byte, contentType string)
	// Unrouted, where it is not nil, is why a request that no route fits is refused. path is that behind Prefix, and allowed are
	// the methods that it takes, none for a path that the service does not have. Where it returns nil, the edge says it in Words.
	Unrouted func(method, path string, allowed []string, identify func() (access.Caller, error)) error
	// Types are the content types that bodies may have; the first is named in refusals. Untyped: a body may come without.
	Types   []string
	Untyped bool
	// Large are the paths behind Prefix that take larger bodies than others, and how many bytes.
	Large map[string]int
	// Uncorrelated: a call without a correlation id is answered without one; those of other services get one.
	Uncorrelated bool
	// OnTrust: a caller without a token may be taken on trust, where the node does that.
	OnTrust bool
	// Access has the permissions, with a line for each operation. Allow returns the refusal of a caller who may not use an
	// operation, in the service's words; nil where that takes more of the request than its headers.
	Access access.Table
	Allow  func(operation string, caller access.Caller) error
	// Capability adds to the CapabilityStatement of a FHIR service what its routes do not show.
	Capability capability.Details
	// If PlainStatus is set, /_status reports in plain text whether the node can serve requests.
	PlainStatus bool
	// If set, the service has a SMART Backend Services token endpoint, whose scopes may name these resource types. The
	// service must enforce access.Caller.SMART.
	SMARTTypes []string
	// Errors are its errors that are no *fhir.Issue.
	Errors []Row
	// Stored says how its records are searched, checked and brought up to date.
	Stored
	// Seed, where it is not nil, takes its part of a sandbox's seed.
	Seed Seeder
	// Timers are what is done with its records that come due, by their table.
	Timers map[record.Table]Timer
	// Notices is the workflow of messages that tell of its records: to fetch one is an access to them. People are not told of it
	// where they are not told of the service.
	Notices string
	// Told, where it is not nil, says which organisations are told of an event, on a view of its shard. It is pure. An error holds
	// up all later events of the shard, so of one that cannot be read nobody is told.
	Told func(r record.Reader, e Event) ([]Notice, error)
	// Follow, where it is not nil, adds to a mutation of any service what follows from it in this one, so that both happen or
	// neither does.
	Follow func(r record.Reader, m *record.Mutation, now time.Time) error
}

// Path is one prefix of a service that has several. A request to the prefix itself is one to Service.Prefix.
type Path struct {
	Prefix string
	// Methods returns those that a path behind the prefix takes, and whether the service has it.
	Methods func(path string) (methods []string, known bool)
	// Reword returns what is answered for an issue, in ContentType. own: the service itself has raised it.
	Reword      func(issue *fhir.Issue, own bool) *fhir.Issue
	ContentType string
}

// Sent is what a client has sent that the form of its answer may depend on.
type Sent struct {
	// Header returns the values of a header.
	Header func(name string) []string
	// Query is that of the URL.
	Query string
	// Body is the operation's; nil before the request has come to one.
	Body *httpbody.HttpBody
}

// Cluster is what a service reads and changes beside the answer of a call, or without one. It is safe for concurrent use.
type Cluster interface {
	// Now is the cluster's clock.
	Now() time.Time
	// Random is where ids and keys are drawn from.
	Random() io.Reader
	// Within returns views of shards that are at most so old; 0 is linearizable.
	Within(age time.Duration) people.Shards
	// Since returns views that show all that r does, which is one of Within's and still open.
	Since(r record.Reader) people.Shards
	// Change has the rule's mutation made, and returns when it is visible.
	Change(ctx context.Context, subject record.Subject, rule func(record.Reader) (record.Mutation, error)) error
	// ChangeAll is Change for many subjects, in no order and at a fraction of the cost. After an error any of them may have been made.
	ChangeAll(ctx context.Context, changes []SubjectRule) error
	// Together reports whether two subjects are in one shard now, and this node serves it. It is a hint for alias.Placement.Join.
	Together(a, b record.Subject) bool
	// Unchanged reports whether an error of Change says that nothing was changed, and may not be in the way for long. Unknown
	// reports whether it says that nobody can tell.
	Unchanged(err error) bool
	Unknown(err error) bool
	// Each calls do with 0 to n-1, so many at once, until one fails.
	Each(ctx context.Context, n, atOnce int, do func(ctx context.Context, i int) error) error
	// Links is what the links in answers begin with.
	Links() string
	// Log is for what an operator may want to know. It names nobody.
	Log() *slog.Logger
	// Search is linearizable.
	Search(context.Context, *index.Query) (Found, error)
	// SearchWithin searches views that are at most so old; 0 is linearizable. Too many candidates are TooMany, and no error.
	SearchWithin(ctx context.Context, age time.Duration, q *index.Query) (Found, error)
	// Backfilled reports whether the Backfill of a name is done in every shard.
	Backfilled(ctx context.Context, name string) (bool, error)
}

// SubjectRule is what Cluster.Change is given.
type SubjectRule struct {
	Subject record.Subject
	Rule    func(record.Reader) (record.Mutation, error)
}

// Found is what a search found.
type Found struct {
	// Matches are in no particular order, and at most one for each Match.Of.
	Matches []index.Match
	// TooMany: there are more matches than the query's limit; Matches is then not to be used.
	TooMany bool
	// Look reads at the position at which the matches of that subject's shard were checked, so that no record is answered that
	// would not have matched.
	Look people.Shards
	// Away: some of the matches were found on other nodes, and to read them is a round trip.
	Away bool
	// Age is how old the oldest shard may have been when it was searched; 0 when all were linearizable.
	Age time.Duration
}

// Edge takes a call from its arrival to its answer: it identifies the caller, applies limits, writes the access down and
// turns errors into answers.
type Edge interface {
	Cluster
	// Strict reports that callers are known by tokens that were given out, and by nothing else.
	Strict() bool
	// Enabled reports whether every node knows Service.Since.
	Enabled() bool
	// Account writes to the audit log that a caller is told of people, where that is not by the answer to a call. After an error
	// the caller must not be told.
	Account(operation string, caller access.Caller, people []record.Subject) error
	// AccountChange is Account for a caller who changes their records.
	AccountChange(operation string, caller access.Caller, people []record.Subject) error
	// Moments are for extracts.
	Moments() Moments
	// Scheduler paces work that no request waits for.
	Scheduler() *background.Scheduler
	// Steps are for work that is no call's.
	Steps() Steps
	// Correlate gives the call of a context a correlation id where it came without.
	Correlate(ctx context.Context)
	// Serve has answer called for a caller who may make the call. Over gRPC and HTTP it is the whole of an operation.
	Serve(ctx context.Context, o Operation, answer func(context.Context, Call) (fhir.Answer, error)) (*httpbody.HttpBody, error)
}

// Measured is a service with metrics of its own.
type Measured interface{ Metrics() []prometheus.Collector }

// Operation is one operation of a service.
type Operation struct {
	// Name is the method's in the .proto file.
	Name string
	// Writes: the operation may change something, and is limited as writes are.
	Writes bool
	// Dated: the answer says as of when it is. A position alone does not tell that, so such a read is linearizable.
	Dated bool
	// Body is the request's body, [Body] of it; nil for an operation without one.
	Body *httpbody.HttpBody
	// Uncorrelated is Service.Uncorrelated for the operation.
	Uncorrelated bool
	// Admit, where it is not nil, stands in for the rules that all services have about headers and callers, and for
	// Service.Allow.
	Admit Admission
}

// Admission checks the headers of a request and its caller, in the order of the service's contract; identify is called
// where that order says so.
type Admission func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error)

// Body is the body of an operation that has one, also where the client sent none.
func Body(sent *httpbody.HttpBody) *httpbody.HttpBody {
	if sent == nil {
		return &httpbody.HttpBody{}
	}
	return sent
}

// Call is one call, for the goroutine that answers it. What it reads and decides about a person is in the access log, and
// how fresh that was in the answer's headers.
type Call interface {
	// Caller is the identified caller.
	Caller() access.Caller
	// ActFor notes the organisation that a caller acts for who may act for several.
	ActFor(organisation string)
	// OnBehalfOf tells requests apart that an application makes for several organisations.
	OnBehalfOf(organisation string)
	// Header returns the first value of a header, or "". The operations of a batch have those of its call.
	Header(name string) string
	// Request is what a retry of the call is recognised by; zero for a call that names none. RequestOn is that of a call on one
	// of several things that a subject has.
	Request(body []byte) record.RequestID
	RequestOn(thing string, body []byte) record.RequestID
	// RequestPart is Request of one of several parts that are decided each by itself.
	RequestPart(part int, body []byte) record.RequestID
	// Path is the request's, and over gRPC the method's name.
	Path() string
	// About notes that the call asks about a person without reading their record.
	About(record.Subject)
	// AboutNamed notes that the call asks about all the people that its body names.
	AboutNamed()

	// Conceal has the response redacted by the visibility rule of its resources, for the patient that it is about. If the
	// rule does not allow the caller to read them, the response is 404.
	Conceal(visibility.Rule, people.Holder)
	// Assigned returns the refusal where a number is nobody's any more.
	Assigned(ctx context.Context, n fhir.Number, refusal error) error

	// Look reads from a view of the subject's shard, as fresh as the client asked for. It is a people.Shards.
	Look(ctx context.Context, subject record.Subject, look func(record.Reader) error) error
	// Read is Look for an answer.
	Read(ctx context.Context, subject record.Subject, rule func(record.Reader) (fhir.Answer, error)) (fhir.Answer, error)
	// Decide has the rule's change made and answers when it is visible. A request that was decided before is answered by
	// replay, from a view that holds what was decided then.
	Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (fhir.Decision, error), replay func(record.Reader, record.Outcome) (fhir.Answer, error)) (fhir.Answer, error)
	// Walk takes the steps of a procedure. Where the call ends first, which is the error, the next caller who uses the same id
	// puts in order what is left of it.
	Walk(context.Context, alias.Procedure) error

	// ReadPerson and DecidePerson are Read and Decide about the person of a number. A rule that returns a *people.SupersededError
	// is asked again about the number that this one was merged into, which may be in another shard.
	ReadPerson(ctx context.Context, n fhir.Number, rule func(record.Reader, access.Caller, fhir.Number) (fhir.Answer, error)) (fhir.Answer, error)
	DecidePerson(ctx context.Context, n fhir.Number, request record.RequestID, rule func(record.Reader, fhir.Number) (fhir.Decision, error), replay func(record.Reader, record.Outcome) (fhir.Answer, error)) (fhir.Answer, error)

	// Search is as fresh as the client asked for. Too many candidates are an error, and TooMany beside it.
	Search(context.Context, *index.Query) (Found, error)
	// Steps are for a call that takes several, which may be on their way at once.
	Steps() Steps
}

// Steps are linearizable reads and decisions of one call, whose answer is not before them. They are safe for concurrent use.
type Steps interface {
	// Look runs look on a view of the subject's shard. It is a people.Shards.
	Look(ctx context.Context, subject record.Subject, look func(record.Reader) error) error
	// Decide has the rule's mutation made. Where the request was decided before, the rule is not run and its outcome is returned.
	Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (*record.Outcome, error)
	// Unchanged reports whether an error of Look or Decide says that nothing was changed, and may not be in the way for long.
	Unchanged(err error) bool
}

// Pause waits, or returns the context's error.
func Pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// RequestFor is what the part of a request is recognised by that is decided about another subject.
func RequestFor(request record.RequestID, subject record.Subject) record.RequestID {
	if request.IsZero() {
		return request
	}
	return sha256.Sum256(append(request[:], subject...))
}

// NewRequestID is what a retry of a request is recognised by. It hashes the parts, each behind its length so that no two lists of
// parts give the same bytes. The request id is hashed in lower case, as UUIDs are
// compared.
func NewRequestID(application, method, path, id string, body []byte) record.RequestID {
	sum := sha256.Sum256(body)
	h := sha256.New()
	for _, part := range [...]string{application, method, path, strings.ToLower(id), string(sum[:])} {
		var length [8]byte
		binary.BigEndian.PutUint64(length[:], uint64(len(part)))
		h.Write(length[:])
		h.Write([]byte(part))
	}
	return record.RequestID(h.Sum(nil))
}
