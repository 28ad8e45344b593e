package recordview

import (
	"embed"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"vertebra/api/web"
	"vertebra/api/web/manual"
)

//go:embed templates
var templates embed.FS

// The paths of the pages.
const (
	findPath    = "/records/"
	foundPath   = "/records/found/"
	personPath  = "/records/person/"
	signInPath  = "/records/sign-in"
	signOutPath = "/records/sign-out"
)

// patientsPath is the API's Patient endpoint.
const patientsPath = "/personal-demographics/FHIR/R4/Patient"

// organisationHeader names the organisation that a caller acts for.
const organisationHeader = "NHSD-End-User-Organisation-ODS"

// Access is how callers are identified at a node.
type Access string

// The kinds of access.
const (
	// Sandbox gives a token to any caller that asks.
	Sandbox Access = "sandbox"
	// Strict takes only tokens that were issued to an application.
	Strict Access = "strict"
	// Gateway leaves tokens to a gateway. The node cannot check one, so it has no record view.
	Gateway Access = "gateway"
)

// Config configures the pages.
type Config struct {
	// API serves the pages' own requests, and every request that is not for a page.
	API      http.Handler
	Access   Access
	Sessions Sessions
	// Node and DataCentre identify this node.
	Node, DataCentre string
	// Console is the URL of the admin port. It is set only in a sandbox.
	Console string
	// Operator is the admin API's handler. It is set only in a sandbox.
	Operator http.Handler
	// Manual holds the manual's pages and images.
	Manual fs.FS
	// Ready returns an error if the node is not accepting requests.
	Ready func() error
	// Now is the cluster's time.
	Now func() time.Time
}

type view struct {
	Config
	pages web.Templates
	// making is held while the example is made.
	making sync.Mutex
}

// Handler returns the API with the pages in front of it.
func Handler(c Config) http.Handler {
	v := &view{Config: c, pages: web.Parse(templates)}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", v.start)
	manual.Mount(mux, c.Manual, v.page)
	if c.Access == Sandbox {
		mux.HandleFunc("POST "+findPath+"example", v.example)
	}
	if c.Access != Gateway {
		mux.HandleFunc("GET "+signInPath, v.signInPage)
		mux.HandleFunc("POST "+signInPath, v.signIn)
		mux.HandleFunc("POST "+signOutPath, func(w http.ResponseWriter, r *http.Request) { v.endSession(w, r, "/") })
		mux.HandleFunc("GET "+findPath+"{$}", v.findForm)
		mux.HandleFunc("POST "+findPath+"{$}", v.find)
		mux.HandleFunc("GET "+foundPath+"{sealed}", v.sealed(v.found))
		mux.HandleFunc("GET "+personPath+"{sealed}", v.sealed(v.personOrDownload))
		mux.HandleFunc("GET "+resultPath+"{sealed}", v.sealed(v.result))
		mux.HandleFunc("GET "+accessesPath+"{sealed}", v.sealed(v.earlierAccesses))
		mux.HandleFunc("GET "+documentPath+"{sealed}", v.sealed(v.document))
		mux.HandleFunc("POST "+personPath+"{sealed}", v.sealed(v.openSummary))
		mux.HandleFunc("GET "+alivePath+"{sealed}", v.sealed(func(w http.ResponseWriter, _ *http.Request, _ session, _ string) {
			w.WriteHeader(http.StatusNoContent)
		}))
		v.mountOffice(mux)
	}
	mux.HandleFunc("GET "+findPath, func(w http.ResponseWriter, r *http.Request) {
		v.notice(w, r, http.StatusNotFound, web.Notice{Heading: "There is no such page", Text: "The start page lists what this node has.", Next: web.Link{Text: "Start", URL: "/"}})
	})
	outer := http.NewServeMux() // the assets need no session
	outer.Handle("/", v.withSession(mux))
	pages := web.Secure(outer)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case path == "/" && (r.Method == http.MethodGet || r.Method == http.MethodHead),
			path == "/records", strings.HasPrefix(path, findPath), strings.HasPrefix(path, web.AssetsPath), manual.Serves(r):
			pages.ServeHTTP(w, r)
		default:
			c.API.ServeHTTP(w, r)
		}
	})
}

// page returns the layout data for a body.
func (v *view) page(r *http.Request, title, current string, body any) web.Page {
	p := web.Page{Title: title, Current: current, Body: body, Links: []web.Link{{Text: "Start", URL: "/"}},
		Foot: "Served by " + web.Join(" in ", v.Node, v.DataCentre) + ". Times are British."}
	s, signedIn := sessionOf(r)
	switch {
	case s.Patient:
		p.Links = append(p.Links, web.Link{Text: "My record", URL: findPath})
	case v.Access != Gateway:
		p.Links = append(p.Links, web.Link{Text: "Find a person", URL: findPath})
	}
	if s.BackOffice {
		p.Links = append(p.Links, web.Link{Text: "Back office", URL: officePath})
	}
	p.Links = append(p.Links, web.Link{Text: "Manual", URL: manual.Path}, web.Link{Text: "API", URL: manual.APIPath})
	if v.Console != "" {
		p.Links = append(p.Links, web.Link{Text: "Console", URL: v.Console + "/console/"})
	}
	if v.Access == Sandbox {
		p.Place = "Sandbox"
	}
	if signedIn {
		p.User, p.SignOut = s.User, signOutPath
	}
	if signedIn && strings.HasPrefix(r.URL.Path, findPath) && r.URL.Path != signInPath {
		p.Alive = s.seal(alivePath, "")
		if !s.Expires.IsZero() {
			p.Lasts, p.Ended = max(s.Expires.Sub(v.Now()), 0), endedURL
		}
	}
	return p
}

// notice responds with an error page. By default it links to the search.
func (v *view) notice(w http.ResponseWriter, r *http.Request, status int, n web.Notice) {
	if n.Next.URL == "" {
		n.Next = web.Link{Text: "Find a person", URL: findPath}
	}
	v.pages.Render(w, status, "notice", v.page(r, n.Heading, "", n))
}

// client calls the API as the session's user.
func (v *view) client(r *http.Request, s session) web.Client {
	header := map[string]string{"NHSD-Session-URID": s.Role}
	if s.Token != "" {
		header["Authorization"] = "Bearer " + s.Token
	}
	if isRefresh(r) { // lets auditors distinguish automatic refreshes
		header["Vertebra-Reason"] = "record view: update of an open page"
	}
	return web.Client{Handler: v.API, Browser: r, Header: header, ShowToken: v.Access == Sandbox}
}

// isRefresh reports whether the script has sent a request to update an open page.
func isRefresh(r *http.Request) bool { return r.Header.Get("Vertebra-Refresh") != "" }

// sealed returns a handler that decrypts the last segment of the URL and passes it to serve.
func (v *view) sealed(serve func(http.ResponseWriter, *http.Request, session, string)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s, signedIn := sessionOf(r)
		text, ok := s.open(r.URL.Path)
		if r.Method == http.MethodPost && (!ok || !signedIn) {
			v.notice(w, r, http.StatusForbidden, web.Notice{Heading: "Nothing was changed",
				Text: "The session in which you opened the form has ended. Sign in, and open it again.",
				Next: web.Link{Text: "Sign in", URL: signInPath}})
			return
		}
		if !signedIn && v.Access != Sandbox {
			http.Redirect(w, r, signInPath, http.StatusSeeOther)
			return
		}
		if !ok {
			v.notice(w, r, http.StatusNotFound, web.Notice{Heading: "This link is no longer valid",
				Text: "To protect the patient, a link to a record or a search works only in the session that opened it."})
			return
		}
		serve(w, r, s, text)
	}
}

// query builds a query string from alternating names and values. It leaves colons, slashes and commas unescaped, for
// readable commands.
func query(pairs ...string) string {
	var parts []string
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			parts = append(parts, pairs[i]+"="+url.QueryEscape(pairs[i+1]))
		}
	}
	return "?" + strings.NewReplacer("%3A", ":", "%2F", "/", "%2C", ",").Replace(strings.Join(parts, "&"))
}
