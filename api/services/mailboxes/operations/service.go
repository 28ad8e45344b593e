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
	"vertebra/api/framework/service"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// Service declares message exchange. It is plain HTTP: bodies are as large as clients like and pass through piece by piece.
func (s *Server) Module() service.Module {
	// A mailbox is opened by its own password, and look-ups by nothing.
	var table access.Table
	for _, r := range routes() {
		without := "the mailbox's own password and key"
		if r.open {
			without = "addresses of mailboxes are public"
		}
		table = append(table, access.Line{Operation: r.Name, Without: without})
	}
	return service.Module{
		Name:   "mailboxes",
		API:    service.API{Prefix: "/messageexchange", Routes: s.boundRoutes()},
		Access: service.Access{Policy: table},
		Errors: service.ErrorFormat{
			Render: renderError, RenderRoute: renderError,
			Unrouted: func(_, _ string, allowed []string, _ func() (access.Caller, error)) error {
				if allowed == nil {
					return mailboxes.NoSuchPath()
				}
				return mailboxes.WrongMethod()
			},
			Mappings: []service.ErrorMapping{
				{Name: "mailboxes.Issue", Is: service.Is[*mailboxes.Issue], Issue: inFHIR},
				service.Fault("mailboxes.ErrBadMailbox", mailboxes.ErrBadMailbox),
				service.Fault("mailboxes.ErrBadDraft", mailboxes.ErrBadDraft),
			},
		},
		Storage: service.Storage{Protections: map[record.Table]service.Protection{
			record.Mailboxes: service.Narrowed(mailboxes.Mailbox.WithSecretsOf),
		}},
		Hooks: service.Hooks{
			Seed: seedMailboxes, Admin: s.adminCalls(),
			Tasks: map[record.Table]service.Task{record.MailboxErrands: s.followUp},
			Timers: map[record.Table]service.Timer{
				record.Messages: mailboxes.MessageDue, record.SentMessages: mailboxes.SentDue,
				record.MailboxNonces: mailboxes.NonceDue,
			},
		},
	}
}

// inFHIR is a refusal where FHIR is spoken: in logs.
func inFHIR(err error) *fhir.Issue {
	var refusal *mailboxes.Issue
	errors.As(err, &refusal)
	return &fhir.Issue{Status: refusal.Status, Severity: "error", Type: "processing", Diagnostics: refusal.Text}
}

// refusal renders an issue in the version of the interface that the client accepts.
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
	return format.Refusal(issue, cmp.Or(f.ID, first(headerCorrelationID))), format.ContentType()
}

// Node is what message exchange is told of the node that it runs on.
type Node struct {
	// Wait is how long one step of a transfer may take.
	Wait time.Duration
	// Places reports whether all nodes know cluster.VersionMessagePlaces.
	Places func() bool
	// Inbox returns the inbox of the service that reads a mailbox itself.
	Inbox func(mailbox string) (inbox service.Inbox, found bool)
	// Notifier names the service that sends notices of a workflow; "" for none.
	Notifier func(workflow string) string
}

// Server is message exchange on one node. It is safe for concurrent use.
type Server struct {
	env     *service.Env
	node    Node
	pieces  places
	buffers sync.Pool
	tallies mailboxes.Tallies
}

// Serve returns the service's operations.
func Serve(e *service.Env, node Node) *Server {
	return &Server{
		env: e, node: node, pieces: make(places, piecesAtOnce),
		buffers: sync.Pool{New: func() any { b := make([]byte, mailboxes.MaxInline); return &b }},
	}
}

// piecesAtOnce bounds the pieces that are being proposed by the node: about what one entry of a log holds, so that a client that
// writes a small record waits for one more entry at most.
const piecesAtOnce = 4

// places are so many of something that may be had at once.
type places chan struct{}

// route is one operation. The first "*" of its path is the mailbox, unless it is open.
type route struct {
	service.Route
	// open: it needs no mailbox, and an Authorization that does not hold is as good as none.
	open   bool
	answer func(c *call, ctx context.Context) error
}

func routes() []route {
	get, put, post, download := []string{"GET"}, []string{"PUT"}, []string{"POST"}, []string{"GET", "HEAD"}
	return []route{
		{service.Route{Name: "Lookup", Methods: get, Path: mailboxes.LookupWord + "/*/*"}, true, (*call).lookup},
		{service.Route{Name: "SearchWorkflow", Methods: get, Path: mailboxes.SearchWord + "/*"}, true, (*call).searchWorkflow},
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

// Routes implements service.OldHTTPServer.
func (s *Server) boundRoutes() []service.Route {
	var all []service.Route
	for _, r := range routes() {
		r.Admit = func(ctx context.Context, h service.HTTPCall) (access.Caller, func(context.Context) error, error) {
			c := &call{HTTPCall: h, on: s, format: mailboxes.ParseAccept(h.Request().Header("Accept"))}
			err := c.admit(ctx, r.open)
			var caller access.Caller
			if c.mailbox.ID != "" {
				caller = access.Caller{Mode: "mailbox", Application: c.mailbox.ID, Organisation: c.mailbox.ODS}
			}
			return caller, func(ctx context.Context) error { return r.answer(c, ctx) }, err
		}
		all = append(all, r.Route)
	}
	return all
}

// call is one request of a mailbox's owner.
type call struct {
	service.HTTPCall
	on     *Server
	format mailboxes.Format
	// mailbox is the caller's, if that is known.
	mailbox mailboxes.Mailbox
}

// The headers that every service has, by the names of net/http.
const (
	headerRequestID     = "X-Request-Id"
	headerCorrelationID = "X-Correlation-Id"
)

// admit refuses ids of the request that are none (services.md, section 0), and identifies the caller.
func (c *call) admit(ctx context.Context, open bool) error {
	for _, name := range [...]string{headerRequestID, headerCorrelationID} {
		if id := c.Request().Header(name); id != "" && !fhir.IsUUID(id) {
			return mailboxes.BadHeader(strings.ToLower(name))
		}
	}
	// A mailbox that does not exist is refused as a wrong password is.
	a, ok := mailboxes.ParseAuthorization(c.Request().Header("Authorization"))
	if !ok && open {
		return nil
	}
	if !ok || !open && a.Mailbox != c.Request().Arguments()[0] {
		return mailboxes.Forbidden()
	}
	mailbox, err := c.on.signer(ctx, a)
	var refused *mailboxes.Issue
	if open && errors.As(err, &refused) {
		return nil
	}
	c.mailbox = mailbox
	return err
}

// write answers with JSON, or with nothing.
func (c *call) write(status int, body []byte) {
	c.Response().Send(status, c.format.ContentType(), body)
}
