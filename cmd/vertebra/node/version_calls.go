package node

import (
	"context"
	"fmt"
	"net/http"

	"vertebra/api/server/release"
	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
)

func finaliseCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	if err := readCall(r, &struct{}{}); err != nil {
		return nil, err
	}
	version, err := o.Finalise(ctx)
	return adminapi.CallDone{Done: fmt.Sprintf("the upgrade is finalised: the cluster version is %d", version)}, err
}

// ownVersion adds this node's version to its status. Nodes register their versions over the network, so the stored
// record of a standalone node has none, or an outdated one.
type ownVersion struct{ nodeOperator }

// Status implements [ClusterOperator].
func (o ownVersion) Status(ctx context.Context) (placement.Status, error) {
	status, err := o.nodeOperator.Status(ctx)
	for i, n := range status.Nodes {
		if n.ID == status.From {
			status.Nodes[i].Version = release.Current().Short()
		}
	}
	return status, err
}
