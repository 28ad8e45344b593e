package edge

import (
	"net/http"
	"path"
	"slices"

	"vertebra/api/fhir"
)

// isFormSearch reports whether r is a POST to one of the service's API.FormSearches, with a form or without a body.
// rest is the path relative to the service's prefix.
func isFormSearch(r *http.Request, s *Mounted, rest string) bool {
	if r.Method != http.MethodPost || !slices.Contains(s.API.FormSearches, rest) {
		return false
	}
	return !hasBody(r) || fhir.MediaType(r.Header.Get(headerContentType)) == "application/x-www-form-urlencoded"
}

// convertFormSearch turns a form search into the GET that it stands for. From here on the two are the same request, so
// they cannot differ in their permissions, limits or audit entries.
func (g *gateway) convertFormSearch(r *http.Request, x *Exchange, s *Mounted) error {
	if x.query != "" && len(x.body) > 0 {
		x.query += "&"
	}
	x.query += string(x.body)
	x.body = nil
	target := *r.URL
	target.Path, target.RawQuery = path.Dir(target.Path), x.query
	r.Method, r.URL, r.Body = http.MethodGet, &target, http.NoBody
	return g.prepare(r, s)
}
