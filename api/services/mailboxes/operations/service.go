package operations

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

// Module returns the mailbox service. It has no gRPC API, because its bodies are streamed.
func (s *Server) Module() service.Module {
	// The service authenticates its callers itself, because a signature needs no token.
	var table access.Policy
	for _, r := range routes() {
		without := "the mailbox's own password and key can take its place"
		if r.open {
			without = "addresses of mailboxes are public"
		}
		table = append(table, access.Rule{Operation: r.Name, NoTokenReason: without})
	}
	return service.Module{
		Name:    "mailboxes",
		Records: recordTypes(),
		API:     service.API{Prefix: "/messageexchange", Routes: s.boundRoutes()},
		Access:  service.Access{Policy: table},
		Errors: service.ErrorFormat{
			Render: renderError, RenderRoute: renderError,
			Unrouted: func(_, _ string, allowed []string, _ func() (access.Caller, error)) error {
				if allowed == nil {
					return mailboxes.NoSuchPath()
				}
				return mailboxes.WrongMethod()
			},
			Mappings: []service.ErrorMapping{
				{Name: "mailboxes.Issue", Is: service.Is[*mailboxes.Issue], Issue: toIssue},
				service.Fault("mailboxes.ErrBadMailbox", mailboxes.ErrBadMailbox),
				service.Fault("mailboxes.ErrNoMailbox", mailboxes.ErrNoMailbox),
				service.Fault("mailboxes.ErrBadDraft", mailboxes.ErrBadDraft),
			},
		},
		Hooks: service.Hooks{
			Seed: seedMailboxes, Admin: s.adminCalls(), Advise: s.adviseOnGrants,
			Tasks: map[record.Table]service.Task{record.MailboxTasks: s.followUp},
			// The service that receives a message meters its own work.
			TaskWork: map[record.Table]background.Kind{record.MailboxTasks: background.Unmetered},
			Timers: map[record.Table]service.Timer{
				record.Messages: s.messageDue, record.SentMessages: mailboxes.SentDue,
				record.MailboxNonces: mailboxes.NonceDue,
			},
		},
	}
}

// toIssue converts a client error to the issue that the server logs.
func toIssue(err error) *fhir.Issue {
	var refusal *mailboxes.Issue
	errors.As(err, &refusal)
	return &fhir.Issue{
		Status: refusal.Status, Severity: "error", Type: "processing", Diagnostics: refusal.Text, Detail: refusal.Detail,
	}
}

// renderError renders an error in the format that the client accepts.
func renderError(f service.Failure) ([]byte, string) {
	issue, ok := errors.AsType[*mailboxes.Issue](f.Err)
	if !ok {
		issue = &mailboxes.Issue{Status: f.Status, Text: f.Text}
	}
	first := func(name string) string {
		if values := f.Request.Header(name); len(values) > 0 {
			return values[0]
		}
		return ""
	}
	format := mailboxes.ParseAccept(first("Accept"))
	return format.RenderError(issue, cmp.Or(f.ID, first(headerCorrelationID))), format.ContentType()
}

// Config holds the service's dependencies.
type Config struct {
	// Wait is how long one step of a transfer may take.
	Wait time.Duration
	// Inbox returns the inbox of the service that reads a mailbox itself.
	Inbox func(mailbox string) (inbox service.Inbox, found bool)
	// ServiceMailboxes returns the IDs of those mailboxes.
	ServiceMailboxes func() []string
	// Notifier returns the service that sends notifications with a workflow, or "".
	Notifier func(workflow string) string
	// Withholds reports whether a notification may no longer be handed over.
	Withholds func(context.Context, service.Message) (bool, error)
	// Opens reports whether a caller's token opens a mailbox.
	Opens func(ctx context.Context, caller access.Caller, mailbox string) (bool, error)
	// Uncollected stores the dead letter of a notification that expires. It must be pure.
	Uncollected func(tx *txn.Tx, m service.Message, arrived, now time.Time) error
}

// Server implements the mailbox API on one node. It is safe for concurrent use.
type Server struct {
	env       *service.Env
	node      Config
	pieces    piecePermits
	buffers   sync.Pool
	tallies   mailboxes.CountCache
	workflows *mailboxes.WorkflowIndex
}

// NewServer returns a new Server.
func NewServer(e *service.Env, node Config) *Server {
	return &Server{
		env: e, node: node, pieces: newPiecePermits(), workflows: mailboxes.NewWorkflowIndex(),
		buffers: sync.Pool{New: func() any { b := make([]byte, mailboxes.MaxInline); return &b }},
	}
}

// route is one operation. The first "*" of its path is the mailbox, unless it is open.
type route struct {
	service.Route
	// open marks a public route, which ignores an invalid Authorization header.
	open   bool
	handle func(c *call, ctx context.Context) error
}

// readsInbox reports whether the operation reads the whole inbox, and nothing else.
func (r route) readsInbox() bool { return r.Name == "ListInbox" || r.Name == "CountInbox" }

func routes() []route {
	get, put, post, download := []string{"GET"}, []string{"PUT"}, []string{"POST"}, []string{"GET", "HEAD"}
	return []route{
		{service.Route{Name: "Lookup", Methods: get, Path: mailboxes.LookupPath + "/*/*"}, true, (*call).lookup},
		{service.Route{Name: "SearchWorkflow", Methods: get, Path: mailboxes.SearchPath + "/*"}, true, (*call).searchWorkflow},
		{service.Route{Name: "Handshake", Methods: []string{"GET", "POST"}, Path: "*"}, false, (*call).handshake},
		{service.Route{Name: "ListInbox", Methods: get, Path: "*/inbox"}, false, (*call).list},
		{service.Route{Name: "CountInbox", Methods: get, Path: "*/count"}, false, (*call).count},
		{service.Route{Name: "Send", Methods: post, Path: "*/outbox", Writes: true, Streams: true}, false, (*call).send},
		{service.Route{Name: "Track", Methods: get, Path: "*/outbox/tracking"}, false, (*call).track},
		{service.Route{Name: "TrackLocalID", Methods: get, Path: "*/outbox/tracking/*"}, false, (*call).track},
		{service.Route{Name: "Acknowledge", Methods: put, Path: "*/inbox/*/status/acknowledged", Writes: true}, false, (*call).acknowledge},
		{service.Route{Name: "Download", Methods: download, Path: "*/inbox/*", Streams: true}, false, (*call).download},
		{service.Route{Name: "DownloadChunk", Methods: download, Path: "*/inbox/*/*", Streams: true}, false, (*call).download},
		{service.Route{Name: "SendChunk", Methods: post, Path: "*/outbox/*/*", Writes: true, Streams: true}, false, (*call).sendChunk},
	}
}

// boundRoutes returns the routes with their authentication and handlers.
func (s *Server) boundRoutes() []service.Route {
	var all []service.Route
	for _, r := range routes() {
		r.Admit = func(ctx context.Context, h service.HTTPCall) (access.Caller, func(context.Context) error, error) {
			c := &call{HTTPCall: h, server: s, format: mailboxes.ParseAccept(h.Request().Header("Accept"))}
			c.view, c.registryAge = s.env.Store.View, registryAge
			err := c.admit(ctx, r)
			return c.caller, func(ctx context.Context) error { return r.handle(c, ctx) }, err
		}
		all = append(all, r.Route)
	}
	return all
}

// call is a request in progress.
type call struct {
	service.HTTPCall
	server *Server
	format mailboxes.Format
	// mailbox is the caller's mailbox, if it has authenticated.
	mailbox mailboxes.Mailbox
	// caller is the identity for the audit entry and the rate limits. It is zero for an anonymous request.
	caller access.Caller
	// view reads messages. It is linearizable, unless a request with a token accepts stale data.
	view people.ViewFunc
	// registryAge is how stale a registration may be for this request.
	registryAge time.Duration
}

// Header names, in the canonical form of net/http.
const (
	headerRequestID     = "X-Request-Id"
	headerCorrelationID = "X-Correlation-Id"
)

// admit validates the request and correlation IDs, and authenticates the caller.
func (c *call) admit(ctx context.Context, r route) error {
	for _, name := range [...]string{headerRequestID, headerCorrelationID} {
		if id := c.Request().Header(name); id != "" && !fhir.IsUUID(id) {
			return mailboxes.BadHeader(strings.ToLower(name))
		}
	}
	if r.open || hasScheme(c.Request().Header("Authorization"), "NHSMESH") {
		return c.admitSignature(ctx, r)
	}
	return c.admitToken(ctx, r.Writes)
}

// admitSignature authenticates a request by its signature, which an open route does not require.
func (c *call) admitSignature(ctx context.Context, r route) error {
	open := r.open
	// An unknown mailbox gets the same error as a wrong password.
	a, ok := mailboxes.ParseAuthorization(c.Request().Header("Authorization"))
	if !ok && open {
		return nil
	}
	if !ok || !open && a.Mailbox != c.Request().Arguments()[0] {
		return mailboxes.Forbidden()
	}
	var meanwhile func(context.Context) error
	if r.readsInbox() {
		meanwhile = c.fixPosition // a busy inbox always has a write to wait for
	}
	mailbox, err := c.server.authenticate(ctx, a, meanwhile)
	var refused *mailboxes.Issue
	if open && errors.As(err, &refused) {
		return nil
	}
	if mailbox.ID != "" {
		c.mailbox = mailbox
		c.caller = access.Caller{Mode: "mailbox", Application: mailbox.ID, Organisation: mailbox.ODS}
	}
	return err
}

// write sends a response with an optional JSON body.
func (c *call) write(status int, body []byte) {
	c.Response().Send(status, c.format.ContentType(), body)
}
