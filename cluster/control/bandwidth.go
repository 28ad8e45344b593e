package control

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"vertebra/cluster/health"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
)

// measureTimeout is the timeout of shard.CallMeasure.
const measureTimeout = health.MeasureTimeout + pollTimeout

// measureRequest lists the peers to which a node should measure its links.
type measureRequest struct {
	Peers []placement.Server `json:"peers"`
}

// measureResponse holds those of the links that are narrow, and the peers to which a new connection fails.
type measureResponse struct {
	Narrow    map[placement.Server]placement.Link `json:"narrow,omitempty"`
	Undialled []placement.Server                  `json:"undialled,omitempty"`
}

// measureLinks has each node measure its working links to the nodes with which it votes, and marks the narrow ones in
// its report. If a node does not respond, they all count as narrow. It also records in the status which of them the
// node could not open again.
func (g *Control) measureLinks(ctx context.Context, s *placement.Status, reports map[string]*placement.Health) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	var wg sync.WaitGroup
	undialled := make([][]placement.Server, len(s.Nodes))
	for i, n := range s.Nodes {
		report := reports[n.ID]
		if report == nil {
			continue
		}
		var req measureRequest
		for _, peer := range s.FellowVoters(n.ID) {
			if report.Reaches(peer) {
				req.Peers = append(req.Peers, peer)
			}
		}
		if len(req.Peers) == 0 {
			continue
		}
		wg.Go(func() {
			resp, err := g.measureAt(ctx, n.Server().String(), req)
			undialled[i] = resp.Undialled
			for _, peer := range req.Peers {
				if link, narrow := resp.Narrow[peer]; narrow || err != nil {
					link.State = placement.LinkNarrow
					report.Links[peer] = link
				}
			}
		})
	}
	wg.Wait()
	s.AddFailedDials(undialled)
}

// measureAt runs a request on a server, which may be this node.
func (g *Control) measureAt(ctx context.Context, server string, req measureRequest) (resp measureResponse, err error) {
	if server != g.Host.Server {
		err = g.Host.CallJSON(ctx, server, rpc.CallMeasure, req, &resp)
		return resp, err
	}
	undialled := make(chan []placement.Server, 1)
	go func() { undialled <- g.Monitor.trials.Failing(ctx, req.Peers) }()
	resp.Narrow, err = g.Monitor.bandwidths.Measure(ctx, req.Peers)
	resp.Undialled = <-undialled
	return resp, err
}

// tryConnection opens a new connection to a server, and closes it.
func (w *Connections) tryConnection(ctx context.Context, server string) error {
	return w.Transport.TryConnection(ctx, raft.ServerID(server))
}

// Probe implements health.Prober.
func (w *Connections) Probe(ctx context.Context, server string, size int) (health.ProbeResult, error) {
	result, err := w.Transport.Probe(ctx, raft.ServerID(server), size)
	return health.ProbeResult(result), err
}

// BusiestLink implements health.Prober.
func (w *Connections) BusiestLink() int64 { return w.Transport.BusiestLink() }
