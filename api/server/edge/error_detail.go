package edge

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/capability"
	"vertebra/api/framework/access"
)

const (
	// HeaderErrorDetail tells the client how to correct a rejected request.
	HeaderErrorDetail = "Vertebra-Error-Detail"
	// maxDetailBytes keeps a response's headers within 4 KiB, the default limit of some proxies.
	maxDetailBytes = 3000
)

// setErrorDetail sends the rights that a denied caller lacks under the access policy, and the service's own detail.
func (e *Edge) setErrorDetail(x *Exchange, op operation, f *Failure) {
	var details []string
	// Some national APIs respond with 401 to a valid token of the wrong access mode.
	denied := f.Status == http.StatusForbidden || f.Status == http.StatusUnauthorized
	if denied && x.caller != nil {
		rule := e.rules[op.service].Rule(op.name)
		if _, strict := e.access.(access.Strict); !strict {
			rule.APIs = nil // see Edge.allows
		}
		details = rule.Missing(*x.caller)
	}
	issue := f.Issue
	errors.As(f.Cause, &issue) // a translated issue may have lost the detail
	if issue.Detail != "" && !slices.Contains(details, issue.Detail) {
		details = append(details, issue.Detail)
	}
	if details == nil && f.Status == http.StatusBadRequest {
		if limit := exceededLimit(x, issue); limit != 0 {
			details = append(details, "the body has "+limit.String())
		}
	}
	if details != nil {
		text := HeaderText(strings.Join(details, "; "))
		x.setHeader(HeaderErrorDetail, text)
		f.detailBytes = len(text)
	}
}

// exceededLimit returns the parser's limit that the body of a rejected request exceeds, or 0. The national texts either
// omit the limit, or only call the body malformed.
func exceededLimit(x *Exchange, issue *fhir.Issue) fhir.Limit {
	if limit := fhir.LimitNamedIn(issue.Diagnostics); limit != 0 || x.sent == nil {
		return limit
	}
	_, err := fhir.ParseJSON(x.sent.GetData())
	return fhir.ExceededLimit(err)
}

// HeaderText returns text as a header value of printable ASCII and limited length.
func HeaderText(text string) string {
	text = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, text)
	if len(text) > maxDetailBytes {
		return text[:maxDetailBytes] + "..."
	}
	return text
}

// pathHints maps the first element of a FHIR route, such as Patient, to the paths at which the services have it.
type pathHints map[string][]string

// pathHints collects the routes of the FHIR services.
func (all Services) pathHints() pathHints {
	hints := pathHints{}
	for _, s := range all {
		if capability.VersionOf(s.API.Prefix) == "" {
			continue
		}
		routes := capability.ProtoRoutes(s.API.Prefix)
		if s.statement != nil {
			routes = s.statement().Routes
		}
		for _, route := range slices.Concat(routes, []capability.Route{{Path: metadataPath[1:]}}) {
			first, _, _ := strings.Cut(route.Path, "/")
			path := s.API.Prefix + "/" + first
			if first != "" && !slices.Contains(hints[first], path) {
				hints[first] = append(hints[first], path)
			}
		}
	}
	return hints
}

// notFound returns the error for a path outside all services. It does not quote the path, which may have an NHS number.
func (h pathHints) notFound(path string) *fhir.Issue {
	const advice = "each service has its own prefix: "
	for element := range strings.SplitSeq(path, "/") {
		if paths := h[element]; paths != nil {
			return noSuchPath().WithDetail(advice + "try " + strings.Join(paths, ", "))
		}
	}
	return noSuchPath().WithDetail(advice + "see /manual/services")
}
