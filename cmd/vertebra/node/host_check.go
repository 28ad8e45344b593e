package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// checkHostHeader protects a port that trusts local clients against DNS rebinding, in which a web page points its own host
// name at loopback to gain same-origin access. It accepts a request only if the Host header is an IP address,
// localhost, or a name that known accepts. known may be nil.
func checkHostHeader(next http.Handler, known func(r *http.Request, name string) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.ToLower((&url.URL{Host: r.Host}).Hostname()) // empty in HTTP/1.0, which browsers do not use
		switch {
		case name == "", name == "localhost", strings.HasSuffix(name, ".localhost"), net.ParseIP(name) != nil, known != nil && known(r, name):
			next.ServeHTTP(w, r)
		case known == nil:
			http.Error(w, "the admin port is asked by an IP address or as localhost", http.StatusMisdirectedRequest)
		default:
			http.Error(w, "this port is asked by an IP address, as localhost, or by a name of --public-url", http.StatusMisdirectedRequest)
		}
	})
}

// isAllowedHost reports whether a host name is acceptable on the client port; see checkHostHeader. A gateway may forward any
// Host header. A rebinding page cannot imitate that, because its browser sends either this port instead of the
// gateway's, or a matching Origin header.
func (s Settings) isAllowedHost(r *http.Request, name string) bool {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if local == nil || !local.IP.IsLoopback() {
		return true // remote connections are protected by certificates
	}
	port := cmp.Or((&url.URL{Host: r.Host}).Port(), "80")
	if port != strconv.Itoa(local.Port) && !strings.EqualFold(r.Header.Get("Origin"), "http://"+r.Host) {
		return true
	}
	return slices.ContainsFunc(s.PublicURLs, func(public string) bool {
		u, err := url.Parse(public)
		return err == nil && strings.EqualFold(u.Hostname(), name)
	}) || inHostsFile(r.Context(), name)
}

// inHostsFile reports whether the name is in the local hosts file, which a web page cannot change.
func inHostsFile(ctx context.Context, name string) bool {
	noDNS := func(context.Context, string, string) (net.Conn, error) { return nil, errNoDNS }
	found, err := (&net.Resolver{PreferGo: true, Dial: noDNS}).LookupHost(ctx, name)
	return err == nil && len(found) > 0
}

var errNoDNS = errors.New("DNS lookups are disabled")
