package edge

import (
	"context"
	"encoding/json"
	"net/http"

	"vertebra/api/fhir"
)

// nodesPath is the path at which HTTP clients discover the cluster's nodes.
const nodesPath = "/locator/v1/nodes"

// serveNodes lists the nodes with their addresses and slots. It is the HTTP counterpart of Locator.Leaders, and is
// authorised and audited as that operation.
func (e *Edge) serveNodes(ctx context.Context, w http.ResponseWriter, r *http.Request, x *Exchange) {
	x.echoIDs()
	op := operation{"locator", "Leaders", reads}
	failure := e.guard(ctx, x, op, func(ctx context.Context) error {
		if r.Method != http.MethodGet {
			return ErrUnsupportedMethod
		}
		permit, err := e.enter(ctx, classRead, x)
		if err != nil {
			return err
		}
		defer permit.leave()
		caller, err := e.spineCaller(ctx, fhir.SpineCodes, x.lookup)
		if err != nil {
			return err
		}
		x.setCaller(&caller)
		if caller.IsProxy() || caller.Roleless {
			return ErrNoAccess
		}
		return e.allows(op, caller)
	})
	if failure != nil {
		failure.write(w)
		return
	}
	w.Header().Set(headerContentType, "application/json")
	w.Header().Set(headerCacheControl, "private, no-store")
	_ = json.NewEncoder(w).Encode(map[string]any{"nodes": e.members()}) // the client may have disconnected
}
