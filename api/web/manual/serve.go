package manual

import (
	"bytes"
	"embed"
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

// pageBody is the data of the template "page".
type pageBody struct {
	Page         *page
	Sections     []section
	Section, URL string
}

type server struct {
	files     fs.FS
	layout    Layout
	templates web.Templates
	book      func() (*book, error)
}

// Mount adds the manual in files, and the API's forms, to mux.
func Mount(mux *http.ServeMux, files fs.FS, layout Layout) {
	s := &server{files: files, layout: layout, templates: web.Parse(own)}
	s.book = sync.OnceValues(func() (*book, error) { return load(files) })
	mux.HandleFunc("GET "+Path, s.serveManual)
	mux.HandleFunc("GET "+Path+"/{file...}", s.serveManual)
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

// serveManual serves a page, with or without its extension, or another file of the manual.
func (s *server) serveManual(w http.ResponseWriter, r *http.Request) {
	b, err := s.book()
	if err != nil {
		http.Error(w, "The manual cannot be rendered: "+err.Error(), http.StatusInternalServerError)
		return
	}
	url := urlOf(r.PathValue("file"))
	p := b.pages[url]
	if p == nil {
		s.serveFile(w, r, s.files, r.PathValue("file"))
		return
	}
	body := pageBody{Page: p, Sections: b.sections, Section: p.section(), URL: url}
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
