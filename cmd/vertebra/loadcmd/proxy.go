package loadcmd

import (
	"net/http"
	"net/url"
)

// isProxied reports whether HTTPS_PROXY applies to a host:port, or is invalid. A proxy looks the host up itself.
func isProxied(address string) bool {
	proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}})
	if err != nil {
		return true // gRPC reports the error
	}
	return proxy != nil
}
