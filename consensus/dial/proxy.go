package dial

import (
	"net/http"
	"net/url"
)

// IsProxied reports whether HTTPS_PROXY applies to a host:port, or is invalid. A proxy looks the host up itself.
func IsProxied(address string) bool {
	proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}})
	if err != nil {
		return true // the caller's library reports the error
	}
	return proxy != nil
}
