package edge

import (
	"io"
	"net/http"

	"vertebra/cluster/base"
)

// ServeUnavailable responds as the request's service does while the cluster is unavailable. The sandbox uses it to
// inject that fault.
func (e *Edge) ServeUnavailable(w http.ResponseWriter, r *http.Request) {
	// A client that is still sending might miss the response. The server's read timeout bounds the copy.
	_, _ = io.Copy(io.Discard, r.Body)
	g := &gateway{edge: e}
	ctx, x := g.begin(w, r)
	g.reject(ctx, w, x, base.ErrUnavailable)
}
