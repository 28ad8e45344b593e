package edge

import (
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"vertebra/api/framework/access"
)

// preflight reports whether a request is a browser's question before a call (CORS); any other OPTIONS is an unsupported
// method.
func preflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != ""
}

// share lets a page of any origin read an answer, with the headers that a caller needs.
// No origin is trusted with credentials: calls are authorised by a header that only the
// calling program knows.
func share(h http.Header) {
	h.Set("Access-Control-Allow-Origin", "*")
	h.Set("Access-Control-Expose-Headers", exposed)
}

// exposed are the headers that pages may read, beside those that browsers always show them. The last are a mailbox
// message's.
const exposed = "age, e-tag, etag, location, notification-id, retry-after, vertebra-position, x-correlation-id, x-request-id, " +
	"mex-addresstype, mex-chunk-range, mex-content-checksum, mex-content-compressed, mex-content-encrypted, mex-content-type, mex-filename, " +
	"mex-from, mex-linkedmsgid, mex-localid, mex-messageid, mex-messagetype, mex-partnerid, mex-statuscode, mex-statusdescription, " +
	"mex-statusevent, mex-statussuccess, mex-statustimestamp, mex-subject, mex-to, mex-total-chunks, mex-version, mex-workflowid"

// allowed are the headers that pages may send without asking for them by name.
var allowed = []string{"authorization", "content-type", "if-match", "cache-control", "vertebra-position", "x-request-id", "x-correlation-id",
	"x-sync-wait", "nhsd-session-urid", "nhsd-end-user-organisation-ods"}

// allow is the answer to a preflight, which share has opened: a page may send every header that it asks for, since none
// of them counts without a token. Where a gateway in front says in headers who calls, no page may say it in its place.
func allow(h http.Header, asked []string, behindGateway bool) {
	names := slices.Clone(allowed)
	for _, name := range strings.Split(strings.ToLower(strings.Join(asked, ",")), ",") {
		if name = strings.Trim(name, " \t"); httpguts.ValidHeaderFieldName(name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if behindGateway {
		names = slices.DeleteFunc(names, access.SaysWhoCalls)
	}
	h.Set("Access-Control-Allow-Methods", "GET, POST, PUT, PATCH, DELETE")
	h.Set("Access-Control-Allow-Headers", strings.Join(names, ", "))
	h.Set("Access-Control-Max-Age", "3600")
}
