package sandbox

import (
	_ "embed"
	"io"
	"net/http"
	"strings"
)

// ProviderPath is the path of a provider for trying out the retrieval proxy.
const ProviderPath = Prefix + "provider"

//go:embed care_plan.html
var carePlan string

// withProvider serves the provider in front of next, whose mux would redirect paths that the provider must echo.
func withProvider(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !strings.HasPrefix(r.URL.Path+"/", ProviderPath+"/"):
			next.ServeHTTP(w, r)
		case r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/sample-care-plan.html"):
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			_, _ = io.WriteString(w, carePlan) // the client may have disconnected
		default:
			echo(w, r)
		}
	})
}

// echo responds with a description of the request.
func echo(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	if err != nil {
		err = fieldError("", "the body is too large or incomplete")
	}
	headers := map[string]string{"host": r.Host}
	for name, values := range r.Header {
		headers[strings.ToLower(name)] = strings.Join(values, ", ")
	}
	write(w, map[string]any{
		"method": r.Method, "path": r.URL.EscapedPath(), "query": r.URL.RawQuery, "headers": headers, "body": string(body),
	}, err)
}
