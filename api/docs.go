package api

import (
	"net/http"
	"sync"
	"time"

	"github.com/klauspost/compress/gzhttp"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/openapi"
)

// Pages serves the OpenAPI descriptions at /openapi.json and /openapi3.json, and the probes /livez and /readyz.
// The latter returns 503 while ready fails. now dates the examples. All other requests go to others.
func Pages(others http.Handler, ready func() error, now func() time.Time) http.Handler {
	mux := http.NewServeMux()
	describe := sync.OnceValues(func() (openapi.Documents, error) { return openapi.Describe(vertebrav1.OpenAPI()) })
	description := gzhttp.GzipHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Access-Control-Allow-Origin", "*")
		documents, err := describe()
		switch {
		case err != nil:
			http.Error(w, "this build cannot describe its interface: "+err.Error(), http.StatusInternalServerError)
		case r.URL.Path == "/openapi.json":
			writePage(w, "application/json", documents.Swagger.On(now()))
		default:
			writePage(w, "application/json", documents.OpenAPI3.On(now()))
		}
	}))
	for _, path := range []string{"/openapi.json", "/openapi3.json"} {
		mux.HandleFunc("GET "+path, description)
		mux.HandleFunc("OPTIONS "+path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Access-Control-Allow-Origin", "*")
			w.Header().Set("Access-Control-Allow-Headers", "authorization, *")
		})
	}
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { writePage(w, "text/plain", "ok\n") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := ready(); err != nil {
			w.Header().Set("Retry-After", "1")
			http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		writePage(w, "text/plain", "ok\n")
	})
	known := Declared()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Bypass the mux for services, because it would redirect paths that they must see unchanged.
		if s, _ := known.At(r.URL.Path); s == nil {
			if h, pattern := mux.Handler(r); pattern != "" {
				h.ServeHTTP(w, r)
				return
			}
		}
		others.ServeHTTP(w, r)
	})
}

func writePage(w http.ResponseWriter, contentType, page string) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-cache")
	_, _ = w.Write([]byte(page))
}
