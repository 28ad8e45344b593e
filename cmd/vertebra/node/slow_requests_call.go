package node

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/cluster/slowlog"
)

// slowRequestsCall handles GET /cluster/v1/slow-requests.
func slowRequestsCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	params := r.URL.Query()
	q := slowlog.Query{ID: params.Get("id")}
	if q.ID != "" && !fhir.IsUUID(q.ID) {
		return nil, badCall("the request ID must be a UUID")
	}
	if params.Has("limit") {
		var err error
		q.Limit, err = strconv.Atoi(params.Get("limit"))
		if err != nil || q.Limit < 1 || q.Limit > slowlog.MaxLimit {
			return nil, badCall(fmt.Sprintf("the limit must be between 1 and %d", slowlog.MaxLimit))
		}
	}
	return o.SlowRequests(ctx, q), nil
}
