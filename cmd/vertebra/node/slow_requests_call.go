package node

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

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
	if before := params.Get("before"); before != "" {
		var err error
		if q.Before, err = time.Parse(time.RFC3339, before); err != nil {
			return nil, badCall("before must be a time such as 2030-01-31T09:00:00Z")
		}
	}
	return o.SlowRequests(ctx, q), nil
}
