package node

import (
	"context"
	"fmt"
	"net/http"

	"vertebra/cmd/vertebra/adminapi"
)

func finaliseCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	if err := readCall(r, &struct{}{}); err != nil {
		return nil, err
	}
	version, err := o.Finalise(ctx)
	return adminapi.CallDone{Done: fmt.Sprintf("the upgrade is finalised: the cluster version is %d", version)}, err
}
