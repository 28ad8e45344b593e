package retrieval

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

const prefix = "/ssp"

// The operations.
const (
	retrieveDocument = "RetrieveDocument"
	forwardRequest   = "ForwardRequest"
	openDocument     = "OpenDocument"
)

const (
	maxRequestBytes = 1 << 20
	// checkTimeout limits the reads of pointers and patients.
	checkTimeout = 10 * time.Second
)

// Config connects the proxy to the pointer service and to the network.
type Config struct {
	// Backfill indexes the URLs of older pointers. Its cluster version is also that of the proxy.
	Backfill service.Backfill
	// DocumentSubjects returns the NHS numbers that have pointers to a document.
	DocumentSubjects func(context.Context, service.Store, service.DocumentQuery) ([]record.Subject, error)
	// SubjectsOfURLs reports whether any pointer has one of the URLs, and returns some or all of their NHS numbers.
	SubjectsOfURLs func(context.Context, service.Store, []string) ([]record.Subject, bool, error)
	// PointerRule is the access rule for reading pointers.
	PointerRule access.Rule
	// If set, TLS holds the CAs of providers and the node's client certificate.
	TLS *tls.Config
	// If set, Dial replaces TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// CheckSandboxAddress is set only in a sandbox, where it limits the addresses of providers. A sandbox does not
	// authenticate senders.
	CheckSandboxAddress func(*url.URL) error
}

type server struct {
	Config
	env        *service.Env
	forwarder  *forwarder
	backfilled atomic.Bool
	// firstWait returns the time at which a request first waited for the backfill.
	firstWait func() time.Time
}

// New returns the service's module.
func (c Config) New(env *service.Env) service.Module {
	s := &server{Config: c, env: env, forwarder: newForwarder(c, env.Log), firstWait: sync.OnceValue(time.Now)}
	const reason = "the caller is a registered system"
	get := []string{http.MethodGet}
	return service.Module{
		Name: "retrieval",
		API: service.API{Prefix: prefix, OpaqueURLs: true, Routes: []service.Route{
			{Name: openDocument, Methods: get, Path: "document", Streams: true, Admit: s.admitUser},
			s.systemRoute(retrieveDocument, get, isDocumentRequest),
			s.systemRoute(forwardRequest, []string{"GET", "POST", "PUT", "PATCH", "DELETE"}, func(*http.Request) bool { return true }),
		}},
		Access: service.Access{Policy: access.Policy{
			{Operation: openDocument, Worker: access.Conditional, APIs: c.PointerRule.APIs, Activities: c.PointerRule.Activities},
			{Operation: retrieveDocument, NoTokenReason: reason}, {Operation: forwardRequest, NoTokenReason: reason},
		}},
		Errors: service.ErrorFormat{Render: renderError, RenderRoute: renderError,
			Unrouted: func(string, string, []string, func() (access.Caller, error)) error { return wrongMethod() }},
		Storage: service.Storage{Backfills: []service.Backfill{c.Backfill}},
	}
}

func wrongMethod() error { return reject(http.StatusMethodNotAllowed, "METHOD_NOT_ALLOWED") }

// systemRoute returns a route whose callers are systems.
func (s *server) systemRoute(name string, methods []string, match func(*http.Request) bool) service.Route {
	admit := func(ctx context.Context, c service.HTTPCall) (caller access.Caller, _ func(context.Context) error, _ error) {
		in := c.Relay().Incoming()
		c.Relay().Describe(name, in.Header.Get(headerTrace), changesData(in))
		if !slices.Contains(methods, in.Method) {
			c.Response().SetHeader("Allow", strings.Join(methods, ", "))
			return caller, nil, wrongMethod()
		}
		q, err := parseRequest(in.Method, targetOf(in.URL), in.Header, s.env.Now())
		if err != nil {
			return caller, nil, err
		}
		auditSystems(c, q)
		err = s.viewDirectory(ctx, func(r record.Reader) error {
			return q.route(r, s.env.Now(), func(sender directory.System) bool { return s.isCaller(in, sender) })
		})
		if q.sender.ASID != "" {
			caller = access.Caller{Mode: access.Application, Application: cmp.Or(q.sender.Application, q.sender.ASID),
				Organisation: q.sender.ODS, User: q.claims.user}
		}
		return caller, func(ctx context.Context) error { return s.serve(ctx, c, q) }, err
	}
	return service.Route{Name: name, Methods: methods, Path: "*", Match: match, Streams: true, Admit: admit}
}

// auditSystems records both ASIDs in the audit entry, before any purpose that the client gave.
func auditSystems(c service.HTTPCall, q *request) {
	reason := "from system " + q.header.Get(headerFrom) + " to system " + q.header.Get(headerTo)
	if purpose := c.Request().Header("Vertebra-Reason"); purpose != "" {
		reason += ": " + purpose
	}
	c.Audit().SetReason(reason)
}

func (s *server) viewDirectory(ctx context.Context, fn func(record.Reader) error) error {
	return s.env.Store.Within(directory.MaxAge)(ctx, directory.Subject, fn)
}

// isCaller reports whether a request comes from a system. A wildcard certificate does not identify one.
func (s *server) isCaller(in *http.Request, system directory.System) bool {
	switch {
	case s.CheckSandboxAddress != nil:
		return true
	case !s.env.Server.Strict():
		return slices.Equal(in.Header.Values("NHSD-ASID"), []string{system.ASID})
	case system.FQDN == "" || in.TLS == nil || len(in.TLS.VerifiedChains) == 0:
		return false
	}
	return slices.ContainsFunc(in.TLS.VerifiedChains[0][0].DNSNames, func(name string) bool {
		return strings.EqualFold(name, system.FQDN)
	})
}

// route checks the sender, the receiver and the target. It sets q.sender as soon as the sender is authenticated.
func (q *request) route(r record.Reader, now time.Time, isCaller func(directory.System) bool) error {
	from, to := q.header.Get(headerFrom), q.header.Get(headerTo)
	sender, err := directory.ReadSystem(r, from)
	if err != nil {
		return err
	}
	if isCaller(sender) {
		q.sender = sender
	}
	organisation, err := directory.ReadOrganisation(r, q.sender.ODS)
	if err != nil {
		return err
	}
	if _, listed := q.sender.Interaction(q.interaction); !listed || organisation.Inactive(now) {
		return forbidden("ASID_CHECK_FAILED_MESSAGESENDER_" + from)
	}
	if q.receiver, err = directory.ReadSystem(r, to); err != nil {
		return err
	}
	endpoint, _ := q.receiver.Interaction(q.interaction)
	if endpoint.Address == "" {
		return forbidden("PARTYKEY_INTERACTION_CHECK_FAILED_MESSAGERECEIVER_" + to)
	}
	var under bool
	if q.url, under = directory.ResolveTarget(endpoint.Address, q.target); !under {
		return reject(http.StatusBadRequest, fmt.Sprintf("ENDPOINT_%s_CPAID_%s_VARIES_FROM_TARGETURL_%s",
			endpoint.Address, q.receiver.EndpointID(q.interaction), originOf(q.target)))
	}
	q.custodians, err = directory.WithPredecessors(r, q.receiver.ODS, now)
	return err
}

// serve checks the patients of a routed request, and forwards it.
func (s *server) serve(ctx context.Context, c service.HTTPCall, q *request) (err error) {
	if q.body, err = readBody(c); err != nil {
		return err
	}
	checking, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if err := s.checkPatients(checking, c, q); err != nil {
		return err
	}
	c.Relay().Detach()
	// The address was checked when it was registered, but possibly by a node with other settings or ports.
	if check := s.CheckSandboxAddress; check == nil && q.url.Scheme != "https" || check != nil && check(q.url) != nil {
		return s.forwarder.fail(q, &failure{cause: causeAddress})
	}
	release, ok := s.forwarder.acquire(q.receiver)
	if !ok {
		c.Response().SetHeader("Retry-After", "1")
		return s.forwarder.fail(q, &failure{cause: causeBusy})
	}
	defer release()
	return s.forwarder.forward(ctx, c.Relay(), q)
}

func readBody(c service.HTTPCall) ([]byte, error) {
	if c.Relay().Incoming().ContentLength == 0 {
		return nil, nil
	}
	tooLarge := reject(http.StatusRequestEntityTooLarge, "REQUEST_TOO_LARGE").WithLimit(maxRequestBytes, "bytes")
	body, done, err := c.Upload("", maxRequestBytes, tooLarge)
	if err != nil {
		return nil, err
	}
	defer done()
	return io.ReadAll(body)
}
