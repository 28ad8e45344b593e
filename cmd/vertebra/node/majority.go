package node

import "net/http"

// withMajority makes /readyz?majority fail while check does. Otherwise next treats it as /readyz.
func withMajority(check func() error, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" && r.URL.Query().Has("majority") {
			if err := check(); err != nil {
				writeHealth(w, err)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// checkMajority returns an error while the node is cut off. Until one is attached, /readyz fails with a better reason.
func (c *ClusterAPI) checkMajority() error {
	operator, err := c.attached()
	if err != nil {
		return nil
	}
	return operator.CheckMajority()
}
