package cluster

import (
	"context"
	"sync"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/slowlog"
)

// slowRequestsTimeout is how long a node may take to list its slow requests.
const slowRequestsTimeout = 2 * time.Second

// SlowLog returns the log of the slow requests that this node has served.
func (n *Node) SlowLog() *slowlog.Log { return n.slow }

// StartSlowLog runs the slow log until the node closes. Call it once, before serving clients.
func (n *Node) StartSlowLog() {
	n.host.Background.Run(func() { n.slow.Run(n.host.Background.Ctx, n.host.Log) })
}

// SlowRequests searches the slow logs of all nodes. It needs no leader.
func (n *Node) SlowRequests(ctx context.Context, q slowlog.Query) slowlog.Report {
	ctx, cancel := context.WithTimeout(ctx, slowRequestsTimeout)
	defer cancel()
	nodes := n.control.Directory.Load().Nodes
	reports := make([]slowlog.Report, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		if node.State == placement.Removed || node.ID == n.config.NodeID {
			continue
		}
		wg.Go(func() {
			err := n.host.CallJSON(ctx, node.Server().String(), rpc.CallSlowRequests, q, &reports[i])
			if err != nil || !q.IsAnsweredBy(reports[i]) {
				reports[i] = slowlog.Report{Missing: []string{node.ID}}
			}
		})
	}
	wg.Wait()
	return q.Merge(append(reports, n.slow.Find(q)))
}
