package control

import (
	"context"
	"errors"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// admitNode handles a join request. A known node that returns with an empty disk supersedes its previous incarnation,
// whose replicas are replaced. A new or previously removed node stays in the joining state until an operator adds it.
func (g *Control) admitNode(ctx context.Context, request joinRequest) (joinResponse, error) {
	if err := g.Table.AwaitControl(ctx); err != nil {
		return joinResponse{}, err
	}
	e, candidate := g.Directory.Load(), request.Node
	if !e.Stored {
		return joinResponse{}, base.Retry(base.ErrUnavailable, time.Second)
	}
	resp := joinResponse{Shards: g.startup.formed.Shards, Settings: e.Settings, Parent: g.startup.formed.Parent}
	if len(e.Placement.ReplicasOn(candidate.Server())) > 0 { // a bootstrap node that crashed early, whose votes are needed
		resp.Settings = g.startup.formed.Settings // it must compute the initial placement from the original settings
		if resp.Founders = g.startup.formed.Founders; resp.Founders == nil {
			return joinResponse{}, base.Retry(base.ErrUnavailable, time.Second) // only a bootstrap node has the list
		}
	}
	admit := func(old []byte) ([]byte, error) {
		next, refused := candidate, ""
		if old != nil {
			was, err := placement.DecodeNode(old)
			if err != nil {
				return nil, err
			}
			next, refused = g.readmit(was, candidate)
		}
		resp.Refused = refused
		if refused != "" {
			return nil, nil
		}
		if next.State == placement.Joining || next.Since.IsZero() {
			next.Since = g.Now()
		}
		return placement.EncodeNode(next)
	}
	_, err := g.Router.Update(ctx, nodeKey(candidate.ID).Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		// Write the version first, because a node without one counts as the oldest release.
		err = errors.Join(
			g.Versions.changeVersion(&m, v, candidate.ID, request.Knows),
			changeRecord(&m, v, nodeKey(candidate.ID), admit),
		)
		if resp.Refused != "" {
			return record.Mutation{}, err
		}
		return m, err
	})
	if errors.Is(err, base.ErrTooOld) {
		return joinResponse{Refused: err.Error()}, nil
	}
	return resp, err
}

// readmit returns the new record for a known node that rejoins, or the reason for rejecting it.
func (g *Control) readmit(was, candidate placement.Node) (next placement.Node, refused string) {
	candidate.State, candidate.Since, candidate.Capacity = was.State, was.Since, was.Capacity
	switch {
	case was.Incarnation == candidate.Incarnation && was.State == placement.Removed:
		return was, refusedRemoved
	case was.Incarnation == candidate.Incarnation:
		return candidate, ""
	case g.Connections.Alive(was.Server()):
		return was, refusedTaken
	case was.State == placement.Removed || was.State == placement.Joining:
		candidate.State, candidate.Since = placement.Joining, g.Now()
	case was.State == placement.Lost:
		candidate.State, candidate.Since = placement.Active, g.Now()
	}
	return candidate, ""
}
