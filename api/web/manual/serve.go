package manual

import (
	"bytes"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"

	"vertebra/api/web"
)

//go:embed templates assets
var own embed.FS

// The paths of the manual and of the API's forms.
const (
	Path    = "/manual"
	APIPath = "/docs"
)

// filePolicy lets an SVG image style itself, and nothing else.
const filePolicy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'"

// Layout returns the navigation and other surroundings of a body. current is the URL of the link to highlight.
type Layout func(r *http.Request, title, current string, body any) web.Page

// navigation is the list of pages. Section and URL identify the current page, if any.
type navigation struct {
	Sections     []section
	Section, URL string
}

// pageBody is the data of the template "page".
type pageBody struct {
	navigation
	Page *page
}

// searchBody is the data of the template "search". If Problem is set, the query was rejected.
type searchBody struct {
	navigation
	results
	Query, Problem string
}

type server struct {
	files     fs.FS
	layout    Layout
	templates web.Templates
	book      func() (*book, error)

	indexOnce sync.Once
	index     *index
}

// Mount adds the manual in files, and the API's forms, to mux.
func Mount(mux *http.ServeMux, files fs.FS, layout Layout) {
	s := &server{files: files, layout: layout, templates: web.Parse(own)}
	s.book = sync.OnceValues(func() (*book, error) { return load(files) })
	mux.HandleFunc("GET "+Path, s.withBook(s.serveManual))
	mux.HandleFunc("GET "+Path+"/search", s.withBook(s.serveSearch))
	mux.HandleFunc("GET "+Path+"/{file...}", s.withBook(s.serveManual))
	mux.HandleFunc("GET "+APIPath, func(w http.ResponseWriter, r *http.Request) {
		s.templates.Render(w, http.StatusOK, "api", layout(r, "The API", APIPath, nil))
	})
	mux.HandleFunc("GET "+APIPath+"/{file}", func(w http.ResponseWriter, r *http.Request) {
		s.serveFile(w, r, own, "assets/"+r.PathValue("file"))
	})
}

// Serves reports whether a request belongs to the routes of Mount.
func Serves(r *http.Request) bool {
	path := r.URL.Path
	ours := path == Path || path == APIPath || strings.HasPrefix(path, Path+"/") || strings.HasPrefix(path, APIPath+"/")
	return ours && (r.Method == http.MethodGet || r.Method == http.MethodHead)
}

// withBook returns a handler that passes the rendered manual to serve.
func (s *server) withBook(serve func(http.ResponseWriter, *http.Request, *book)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		b, err := s.book()
		if err != nil {
			http.Error(w, "The manual cannot be rendered: "+err.Error(), http.StatusInternalServerError)
			return
		}
		serve(w, r, b)
	}
}

// serveSearch serves the results for the parameter q. The title omits the query, which could be a patient's name that
// was typed into the wrong field.
func (s *server) serveSearch(w http.ResponseWriter, r *http.Request, b *book) {
	s.indexOnce.Do(func() { s.index = newIndex(b) })
	status, body := http.StatusOK, searchBody{navigation: navigation{Sections: b.sections}}
	text := strings.TrimSpace(strings.ToValidUTF8(r.URL.Query().Get("q"), " "))
	if q, ok := s.index.parseQuery(text); ok {
		body.Query, body.results = text, s.index.search(q)
	} else {
		status = http.StatusBadRequest
		body.Problem = fmt.Sprintf("Use at most %d words and %d characters.", maxTerms, maxQueryLength)
	}
	s.templates.Render(w, status, "search", s.layout(r, "Search the manual", Path, body))
}

// serveManual serves a page, with or without its extension, or another file of the manual.
func (s *server) serveManual(w http.ResponseWriter, r *http.Request, b *book) {
	url := urlOf(r.PathValue("file"))
	p := b.pages[url]
	if p == nil {
		s.serveFile(w, r, s.files, r.PathValue("file"))
		return
	}
	body := pageBody{navigation{Sections: b.sections, Section: p.section(), URL: url}, p}
	s.templates.Render(w, http.StatusOK, "page", s.layout(r, p.title, Path, body))
}

func (s *server) serveFile(w http.ResponseWriter, r *http.Request, files fs.FS, name string) {
	content, err := fs.ReadFile(files, name)
	if err != nil {
		n := web.Notice{
			Heading: "There is no such page", Text: "The manual's index lists all pages.",
			Next: web.Link{Text: "Manual", URL: Path},
		}
		s.templates.Render(w, http.StatusNotFound, "notice", s.layout(r, n.Heading, "", n))
		return
	}
	w.Header().Set("Content-Security-Policy", filePolicy)
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}
