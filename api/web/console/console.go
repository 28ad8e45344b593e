package console

import (
	"context"
	"embed"
	"encoding/json"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/web"
	"vertebra/cluster/placement"
)

//go:embed templates
var templates embed.FS

// Path is the console's base path on the admin port.
const Path = "/console/"

// The paths of the other pages.
const (
	nodesPath      = Path + "nodes/"
	changePath     = Path + "change"
	lettersPath    = Path + "dead-letters"
	slowPath       = Path + "slow-requests"
	auditPath      = Path + "audit"
	versionsPath   = Path + "versions"
	validationPath = Path + "validation"
)

// updateEvery is how often an open page about the cluster is updated.
const updateEvery = 3 * time.Second

// Config configures a Console.
type Config struct {
	// Admin is the admin port's API handler.
	Admin http.Handler
	// Preview is the dry run of a change.
	Preview func(placement.Intent) (placement.Forecast, error)
	// If set, Summaries returns the [Console.Summary] of each node that responds before ctx ends, by node ID.
	Summaries func(ctx context.Context) map[string]json.RawMessage
	// Metrics holds all the node's metrics, which are gathered on demand.
	Metrics prometheus.Gatherer
	// Ready returns an error if the node is not accepting requests.
	Ready func() error
	// Node is this node's ID, and Address the one at which its admin port listens.
	Node, Address string
	// Sandbox is set if any caller can get a token. Gateway is set if a gateway authenticates callers instead.
	Sandbox, Gateway bool
}

// Console serves the pages. It is safe for concurrent use.
type Console struct {
	http.Handler
	config Config
	pages  web.Templates
	meter  meter
	gauges gauges
	others otherConsoles
	// changes and resends make a form that is sent twice act once.
	changes web.Outcomes[attempt]
	resends web.Outcomes[resent]
	// clients is the URL of the node's port for clients; nil until that is open.
	clients atomic.Pointer[string]
}

// New returns a console. It shows no traffic until Watch is called.
func New(config Config) *Console {
	c := &Console{config: config, pages: web.Parse(templates)}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", c.start)
	mux.HandleFunc("GET "+Path+"{$}", c.withStatus(c.cluster))
	mux.HandleFunc("GET "+nodesPath+"{id}", c.withStatus(c.node))
	mux.HandleFunc("GET "+validationPath, c.validation)
	for _, method := range []string{"GET ", "POST "} {
		mux.HandleFunc(method+changePath, c.withStatus(c.change))
		mux.HandleFunc(method+lettersPath, c.deadLetters)
		mux.HandleFunc(method+slowPath, c.slowRequests)
		mux.HandleFunc(method+auditPath, c.audit)
		mux.HandleFunc(method+versionsPath, c.versions)
	}
	mux.HandleFunc("GET "+Path, func(w http.ResponseWriter, r *http.Request) {
		c.notice(w, r, http.StatusNotFound, "There is no such page", "The bar above lists the pages of the console.")
	})
	c.Handler = web.Secure(mux)
	return c
}

// Watch sets the URL of the node's client port, and samples its request metrics until stop is called.
func (c *Console) Watch(calls prometheus.Gatherer, url string) (stop func()) {
	c.clients.Store(&url)
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		ticker := time.NewTicker(sampleEvery)
		defer ticker.Stop()
		for {
			c.meter.add(sampleOf(calls))
			select {
			case <-ticker.C:
			case <-done:
				return
			}
		}
	}()
	return func() { close(done); <-ended }
}

// clientsURL returns the URL of the client port, or "" before Watch.
func (c *Console) clientsURL() string {
	if url := c.clients.Load(); url != nil {
		return *url
	}
	return ""
}

// page returns the layout data for a body.
func (c *Console) page(r *http.Request, title, current string, body any) web.Page {
	p := web.Page{Title: title, Current: current, Body: body, Place: c.config.Node, Foot: "Served by " + c.config.Node + ". Times are UTC, as in the logs.",
		Links: []web.Link{{Text: "Cluster", URL: Path}, {Text: "Change", URL: changePath},
			{Text: "Slow requests", URL: slowPath}, {Text: "Dead letters", URL: lettersPath},
			{Text: "Validation", URL: validationPath}, {Text: "Audit log", URL: auditPath}, {Text: "Versions", URL: versionsPath}}}
	if url := c.clientsURL(); url != "" && !c.config.Gateway {
		p.Links = append(p.Links, web.Link{Text: "Record view", URL: url + "/records/"},
			web.Link{Text: "Manual", URL: url + "/manual"})
	}
	p.Others = c.others.links(r)
	if c.config.Sandbox {
		p.Place = "Sandbox: " + p.Place
	}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		p.User = r.TLS.PeerCertificates[0].Subject.CommonName
	}
	return p
}

// notice responds with an error page.
func (c *Console) notice(w http.ResponseWriter, r *http.Request, status int, heading, text string) {
	c.pages.Render(w, status, "notice", c.page(r, heading, "", web.Notice{Heading: heading, Text: text, Next: web.Link{Text: "See the cluster", URL: Path}}))
}

// call sends a request to the admin API. It uses POST if there is a body.
func (c *Console) call(r *http.Request, target string, body any, header map[string]string) web.Response {
	request := web.Request{Target: target, Header: header}
	if body != nil {
		text, _ := json.Marshal(body) // maps of strings and times
		request.Method, request.Body = http.MethodPost, string(text)
	}
	return web.Client{Handler: c.config.Admin, Browser: r}.Do(request)
}

// command completes a command line with the flags that make it reach this node.
func command(r *http.Request, line string) string {
	if r.Host != "127.0.0.1:7070" && r.Host != "localhost:7070" {
		line += " --admin " + web.Quote(r.Host)
	}
	if r.TLS != nil {
		line += " --certs CERTS"
	}
	return line
}

// status returns the cluster's status, or the reason why it is unavailable.
func (c *Console) status(r *http.Request) (s placement.Status, problem string) {
	resp := c.call(r, "/cluster/v1/status", nil, nil)
	if !resp.OK() || json.Unmarshal(resp.Body, &s) != nil {
		return s, web.Capital(resp.Reason())
	}
	return s, ""
}

// withStatus makes a handler of a page that needs the status.
func (c *Console) withStatus(serve func(http.ResponseWriter, *http.Request, placement.Status)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s, problem := c.status(r)
		if problem == "" {
			serve(w, r, s)
			return
		}
		const heading = "This node cannot get the cluster status"
		page := c.page(r, heading, Path, web.Notice{Heading: heading, Text: problem + " Try the console of another node.", Next: web.Link{Text: "Try again", URL: Path}})
		if r.URL.Path != changePath { // an update would lose the form
			page.Every = updateEvery
		}
		c.pages.Render(w, http.StatusServiceUnavailable, "notice", page)
	}
}

// start serves the admin port's start page, with a one-line health summary.
func (c *Console) start(w http.ResponseWriter, r *http.Request) {
	body := struct {
		Node, Clients, Census string
		NotReady              error
		Verdict               verdict
	}{Node: c.config.Node, Clients: c.clientsURL(), NotReady: c.config.Ready()}
	if s, problem := c.status(r); problem != "" {
		body.Verdict = verdict{"down", "The cluster status is not available yet", problem}
	} else {
		body.Verdict, body.Census = verdictOf(s), s.Census()
	}
	page := c.page(r, "Admin port", "", body)
	page.Every = updateEvery
	c.pages.Render(w, http.StatusOK, "start", page)
}
