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
// The latter returns 503 while ready fails. All other requests go to others.
func Pages(others http.Handler, ready func() error) http.Handler {
	mux := http.NewServeMux()
	describe := sync.OnceValues(func() (openapi.Documents, error) { return openapi.Describe(vertebrav1.OpenAPI()) })
	description := gzhttp.GzipHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		documents, err := describe()
		switch {
		case err != nil:
			http.Error(w, "this build cannot describe its interface: "+err.Error(), http.StatusInternalServerError)
		case r.URL.Path == "/openapi.json":
			writePage(w, "application/json", documents.Swagger.On(time.Now()))
		default:
			writePage(w, "application/json", documents.OpenAPI3.On(time.Now()))
		}
	}))
	mux.HandleFunc("GET /openapi.json", description)
	mux.HandleFunc("GET /openapi3.json", description)
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { writePage(w, "text/plain", "ok\n") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := ready(); err != nil {
			w.Header().Set("Retry-After", "1")
			http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		writePage(w, "text/plain", "ok\n")
	})
	known := declared()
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
