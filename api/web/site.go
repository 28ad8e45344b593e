package web

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"
)

//go:embed assets frame.html notice.html
var shared embed.FS

// StyleSheet is the style sheet of all pages. A benchmark's report, which no node serves, includes a copy.
//
//go:embed assets/style.css
var StyleSheet string

// AssetsPath is where a port serves the style sheet, the script and the icon.
const AssetsPath = "/assets/"

// policy is the content security policy of every page.
const policy = "default-src 'none'; style-src 'self'; img-src 'self'; script-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// maxFormBytes bounds the body of a form.
const maxFormBytes = 16 << 10

// Link is a link to a page.
type Link struct{ Text, URL string }

// Page holds a page's body and the data for the surrounding layout.
type Page struct {
	// Title never names a person: browsers keep titles in their history.
	Title string
	// Links are the navigation, and Current is the URL of the one that this page belongs to.
	Links   []Link
	Current string
	// Place names the system, User names the signed-in user, and SignOut is the sign-out URL. Each may be empty.
	Place, User, SignOut string
	Foot                 string
	// Others lists the consoles of other nodes, which the script also offers when this node stops responding.
	Others []Link
	// Every is the refresh interval, or 0 for none. If Rest is set, refreshing pauses after that much inactivity.
	Every, Rest time.Duration
	// If set, Alive is a URL that fails once the session has ended. The script then takes the page off the screen.
	Alive string
	// If Ended is set, the script clears the page after Lasts, and goes to that URL.
	Ended string
	Lasts time.Duration
	// Body is the data of the page's template "main".
	Body any
}

// Notice is the body of the "notice" page, which explains an error.
type Notice struct {
	Heading, Text string
	Next          Link
	Calls         []Response
}

// Templates maps file names, without the extension, to page templates. It is safe for concurrent use.
type Templates map[string]*template.Template

// Parse parses each file in the templates directory as a page, with the shared definitions in parts.html. It panics on
// error, because the files are embedded.
func Parse(files fs.FS) Templates {
	frame := template.Must(template.New("").Funcs(template.FuncMap{
		"split": strings.SplitAfter, "join": strings.Join, "isOption": func(word string) bool { return strings.HasPrefix(word, "-") && len(word) < 24 },
		"number": Number, "date": Date, "day": day, "count": count, "latency": Latency, "figure": Figure, "sentence": Sentence, "capital": Capital,
		"newConfirmation": NewConfirmation, "list": func(items ...string) []string { return items },
	}).ParseFS(shared, "frame.html"))
	template.Must(frame.ParseFS(files, "templates/parts.html"))
	pages := Templates{"notice": template.Must(template.Must(frame.Clone()).ParseFS(shared, "notice.html"))}
	names, _ := fs.Glob(files, "templates/*.html") // fails only for a malformed pattern
	for _, name := range names {
		pages[strings.TrimSuffix(path.Base(name), ".html")] = template.Must(template.Must(frame.Clone()).ParseFS(files, name))
	}
	return pages
}

// Render writes a page. It renders to a buffer first, so that a failure cannot show a partial record as if it were
// complete.
func (t Templates) Render(w http.ResponseWriter, status int, name string, page Page) {
	var b bytes.Buffer
	if err := t[name].ExecuteTemplate(&b, "frame", page); err != nil {
		// The error is not shown, since it may quote the data.
		http.Error(w, "The page "+name+" could not be rendered. The API and the commands are not affected.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = b.WriteTo(w) // the browser may have disconnected
}

// Secure adds the static assets to mux, and wraps it with security headers, a form size limit and cross-origin
// protection.
func Secure(mux *http.ServeMux) http.Handler {
	entries, _ := shared.ReadDir("assets") // embedded
	for _, entry := range entries {
		content, _ := shared.ReadFile("assets/" + entry.Name())
		tag := fmt.Sprintf(`"%.8x"`, sha256.Sum256(content))
		mux.HandleFunc("GET "+AssetsPath+entry.Name(), func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Cache-Control", "no-cache")
			w.Header().Set("ETag", tag)
			http.ServeContent(w, r, entry.Name(), time.Time{}, bytes.NewReader(content))
		})
	}
	return http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cache-Control", "no-store")
		// With no-referrer, browsers send "Origin: null" with forms, which cross-origin protection rejects over plain
		// HTTP.
		h.Set("Referrer-Policy", "same-origin")
		r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
		if r.Method == http.MethodPost && r.ParseForm() != nil {
			http.Error(w, "The form is malformed, or has more than 16 KiB.", http.StatusBadRequest)
			return
		}
		mux.ServeHTTP(w, r)
	}))
}

// Origin returns the scheme and host that the browser used. Behind a TLS-terminating proxy, the scheme comes from the
// X-Forwarded-Proto or Origin header.
func Origin(r *http.Request) string {
	if r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" || strings.HasPrefix(r.Header.Get("Origin"), "https://") {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}
