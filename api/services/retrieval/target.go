package retrieval

import (
	"net"
	"net/http"
	"slices"
	"strings"

	"vertebra/api/framework/directory"
)

// callsRecordOperation reports whether a request is a POST to the structured record operation that its interaction
// names. Its body then selects the patient, so a pointer to that URL describes no document. Such a pointer would
// otherwise let its producer block the operation.
func (q *request) callsRecordOperation() bool {
	path := directory.Unescape(q.url.Opaque)
	return q.method == http.MethodPost && (q.interaction == getRecord && strings.HasSuffix(path, "/$"+getOperation) ||
		q.interaction == migrateRecord && strings.HasSuffix(path, "/$"+migrateOperation))
}

// spellings returns the URLs that a pointer to the request's target is likely to have. Pointers are indexed by their
// exact URL, and a provider ignores differences that a sender could add, such as a query or a needless escape.
func (q *request) spellings() []string {
	host := strings.ToLower(net.JoinHostPort(q.url.Hostname(), directory.Port(q.url)))
	urls := []string{directory.CanonicalURL(q.target)}
	for _, host := range []string{q.url.Host, host, strings.TrimSuffix(host, ":443")} {
		for _, path := range []string{q.url.Opaque, "/" + strings.Join(plainSegments(q.url.Opaque), "/")} {
			url := q.url.Scheme + "://" + host + path
			urls = append(urls, url)
			if q.url.RawQuery != "" {
				urls = append(urls, url+"?"+q.url.RawQuery)
			}
		}
	}
	slices.Sort(urls)
	return slices.Compact(urls)
}

// posesAsOtherInteraction reports whether a request that does not name the document interaction is for a document.
func (q *request) posesAsOtherInteraction() bool {
	documents, _ := q.receiver.Interaction(directory.DocumentInteraction)
	if !mayBeUnder(documents.Address, q.target) {
		return false
	}
	if named, _ := q.receiver.Interaction(q.interaction); !mayBeUnder(documents.Address, named.Address) {
		return true
	}
	// Every target of this interaction is under the document address, so only the method can distinguish the two.
	return (q.interaction == getRecord || q.interaction == migrateRecord) && q.method != http.MethodPost
}

// mayBeUnder reports whether a lenient server could take a target to be at or under an address.
func mayBeUnder(address, target string) bool {
	base, valid := directory.ResolveTarget(address, address)
	if !valid {
		return false
	}
	u, sameOrigin := directory.ResolveTarget(base.Scheme+"://"+base.Host, target)
	return sameOrigin && strings.HasPrefix(lenientPath(u.Opaque), lenientPath(base.Opaque))
}

// lenientPath returns the plain segments of a path in lower case, each followed by a slash.
func lenientPath(path string) string {
	return strings.ToLower(strings.Join(append(plainSegments(path), ""), "/"))
}

// plainSegments returns the segments of a path without escapes, parameters or empty ones. The path must come from
// ResolveTarget, which limits the layers of escapes.
func plainSegments(path string) (names []string) {
	for previous := ""; path != previous; {
		previous, path = path, directory.Unescape(path)
	}
	for segment := range strings.SplitSeq(path, "/") {
		name, _, _ := strings.Cut(segment, ";")
		if name = strings.Trim(name, " ."); name != "" {
			names = append(names, name)
		}
	}
	return names
}
