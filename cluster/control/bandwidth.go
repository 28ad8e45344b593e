package control

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"vertebra/cluster/health"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// measureTimeout is the timeout of shard.CallMeasure.
const measureTimeout = health.MeasureTimeout + pollTimeout

// measureRequest lists the peers to which a node should measure its links.
type measureRequest struct {
	Peers []placement.Server `json:"peers"`
}

// measureResponse holds those of the links that are narrow.
type measureResponse struct {
	Narrow map[placement.Server]placement.Link `json:"narrow,omitempty"`
}

// measureLinks has each node measure its working links to the nodes with which it votes, and marks the narrow ones in
// its report. If a node does not respond, they all count as narrow.
func (g *Control) measureLinks(ctx context.Context, s placement.Status, reports map[string]*placement.Health) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, n := range s.Nodes {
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
			for _, peer := range req.Peers {
				if link, narrow := resp.Narrow[peer]; narrow || err != nil {
					link.State = placement.LinkNarrow
					report.Links[peer] = link
				}
			}
		})
	}
	wg.Wait()
}

// measureAt runs a request on a server, which may be this node.
func (g *Control) measureAt(ctx context.Context, server string, req measureRequest) (resp measureResponse, err error) {
	if server == g.Host.Server {
		resp.Narrow, err = g.Monitor.bandwidths.Measure(ctx, req.Peers)
	} else {
		err = g.Host.CallJSON(ctx, server, shard.CallMeasure, req, &resp)
	}
	return resp, err
}

// Probe implements health.Prober.
func (w *Connections) Probe(ctx context.Context, server string, size int) (health.ProbeResult, error) {
	result, err := w.Transport.Probe(ctx, raft.ServerID(server), size)
	return health.ProbeResult(result), err
}

// BusiestLink implements health.Prober.
func (w *Connections) BusiestLink() int64 { return w.Transport.BusiestLink() }
