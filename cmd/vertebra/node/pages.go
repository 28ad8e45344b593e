package node

import (
	"context"
	"encoding/json"
	"net"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/server/backend"
	"vertebra/api/server/tokens"
	"vertebra/api/web"
	"vertebra/api/web/console"
	"vertebra/api/web/recordview"
	"vertebra/cluster/placement"
	"vertebra/cluster/slowlog"
	"vertebra/docs"
)

// recordView puts the start page, the record view and the manual in front of a node's HTTP API.
func (s Settings) recordView(api, operator http.Handler, with Deps, over backend.Cluster) http.Handler {
	c := recordview.Config{
		API: api, Manual: docs.Manual, Access: recordview.Access(s.Access),
		Node: s.NodeID, DataCentre: s.DataCentre, Ready: with.Ready, Now: over.Now,
		Sessions: tokens.BrowserSessions{Cluster: over},
	}
	if s.Sandbox { // a production node does not reveal its admin address to clients
		c.Console = "http://" + with.admin
		_, port, _ := net.SplitHostPort(with.admin)
		if placement.IsWildcardAddress(with.admin) {
			c.Console = "http://localhost:" + port
		}
	}
	if s.Sandbox && s.Access == AccessSandbox { // a user's token does not authorise admin requests
		c.Operator = operator
	}
	return recordview.Handler(c)
}

// mountConsole adds the start page and the console to the admin port. During startup, they show why the node is not
// ready.
func (s Settings) mountConsole(admin *AdminServer, metrics prometheus.Gatherer) *console.Console {
	c := console.New(console.Config{
		Admin: admin.Mux, Metrics: metrics, Ready: admin.Cluster.ready,
		Node: s.NodeID, Address: admin.Address(), Sandbox: s.Access == AccessSandbox, Gateway: s.Access == AccessGateway,
		Preview: func(intent placement.Intent) (placement.Forecast, error) {
			operator, err := admin.Cluster.attached()
			if err != nil {
				return placement.Forecast{}, err
			}
			return operator.Preview(intent)
		},
		Summaries: func(ctx context.Context) map[string]json.RawMessage {
			operator, err := admin.Cluster.attached()
			if err != nil {
				return nil
			}
			return operator.SlowRequests(ctx, slowlog.Query{Traffic: true, Limit: 1}).Traffic
		},
	})
	for _, pattern := range []string{"GET /{$}", console.Path, web.AssetsPath} {
		admin.Mux.Handle(pattern, c)
	}
	return c
}
