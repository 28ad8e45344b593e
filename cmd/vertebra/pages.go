package main

import (
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/web"
	"vertebra/api/web/console"
	"vertebra/api/web/recordview"
	"vertebra/cluster/placement"
)

// recordView puts the start page and the record view in front of a node's HTTP API.
func (s settings) recordView(api, operator http.Handler, with nodeDeps, now func() time.Time) http.Handler {
	c := recordview.Config{API: api, Access: recordview.Access(s.Access), Node: s.NodeID, DataCentre: s.DataCentre, Ready: with.ready, Now: now}
	if s.Sandbox { // a production node does not reveal its admin address to clients
		c.Console = "http://" + with.admin
		if _, port, _ := net.SplitHostPort(with.admin); placement.IsWildcardAddress(with.admin) {
			c.Console = "http://localhost:" + port
		}
	}
	if s.Sandbox && s.Access == accessSandbox { // a user's token does not authorise admin requests
		c.Operator = operator
	}
	return recordview.Handler(c)
}

// mountConsole adds the start page and the console to the admin port. During startup, they show why the node is not
// ready.
func (s settings) mountConsole(admin *adminServer, metrics prometheus.Gatherer) *console.Console {
	c := console.New(console.Config{
		Admin: admin.mux, Metrics: metrics, Ready: admin.cluster.ready,
		Node: s.NodeID, Sandbox: s.Access == accessSandbox, Gateway: s.Access == accessGateway,
		Preview: func(intent placement.Intent) (placement.Forecast, error) {
			operator, err := admin.cluster.attached()
			if err != nil {
				return placement.Forecast{}, err
			}
			return operator.Preview(intent)
		},
	})
	for _, pattern := range []string{"GET /{$}", console.Path, web.AssetsPath} {
		admin.mux.Handle(pattern, c)
	}
	return c
}
