package edge

import (
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"vertebra/api/framework/access"
)

// preflight reports whether r is a CORS preflight request. Other OPTIONS requests are unsupported.
func preflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != ""
}

// setCORSHeaders lets pages from any origin read the response. It does not allow browser credentials: requests are authorised by
// an explicit header.
func setCORSHeaders(h http.Header) {
	h.Set("Access-Control-Allow-Origin", "*")
	h.Set("Access-Control-Expose-Headers", exposed)
}

// exposed lets pages read every response header. The names serve clients that do not know the wildcard.
const exposed = "age, e-tag, etag, link, location, notification-id, retry-after, vertebra-position, x-correlation-id, x-request-id, " +
	"vertebra-error-detail, vertebra-ignored-fields, vertebra-validation-warning, " +
	"mex-addresstype, mex-chunk-range, mex-content-checksum, mex-content-compressed, mex-content-encrypted, mex-content-type, mex-filename, " +
	"mex-from, mex-linkedmsgid, mex-localid, mex-messageid, mex-messagetype, mex-partnerid, mex-statuscode, mex-statusdescription, " +
	"mex-statusevent, mex-statussuccess, mex-statustimestamp, mex-subject, mex-to, mex-total-chunks, mex-version, mex-workflowid, *"

// allowed lists the request headers that every preflight response permits.
var allowed = []string{"authorization", "content-type", "if-match", "cache-control", "vertebra-position", "x-request-id", "x-correlation-id",
	"vertebra-max-age", "x-sync-wait", "nhsd-session-urid", "nhsd-end-user-organisation-ods"}

// setPreflightHeaders sets the headers of a preflight response. It permits any requested header, since none has an effect without a
// token. Behind a gateway it excludes the identity headers, which only the gateway may set.
func setPreflightHeaders(h http.Header, asked []string, behindGateway bool) {
	names := slices.Clone(allowed)
	for _, name := range strings.Split(strings.ToLower(strings.Join(asked, ",")), ",") {
		if name = strings.Trim(name, " \t"); httpguts.ValidHeaderFieldName(name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if behindGateway {
		names = slices.DeleteFunc(names, access.IsIdentityHeader)
	}
	h.Set("Access-Control-Allow-Methods", "GET, POST, PUT, PATCH, DELETE")
	h.Set("Access-Control-Allow-Headers", strings.Join(names, ", "))
	h.Set("Access-Control-Max-Age", "3600")
}
