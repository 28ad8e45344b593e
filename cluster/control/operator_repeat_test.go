package control

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// deposedGroup is a control group whose leader changes during each transaction, just after the commit.
type deposedGroup struct{ memoryGroup }

func (g deposedGroup) Update(
	ctx context.Context, subject record.Subject, request record.RequestID, run shard.TxnFunc,
) (shard.TxnResult, error) {
	repeatable := false
	res, err := g.memoryGroup.Update(ctx, subject, request, func(v record.Reader) (record.Mutation, error) {
		m, err := run(v)
		repeatable = m.Repeatable
		return m, err
	})
	if err != nil {
		return res, err
	}
	if !repeatable {
		return res, shard.ErrOutcomeUnknown
	}
	return g.memoryGroup.Update(ctx, subject, request, run)
}

func TestCommandsOutlastTheControlLeader(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	directory := threeVoters()
	directory.update(func(e *ClusterState) {
		e.Placement.Shards = []placement.Shard{{ID: 1, High: record.Slots - 1}}
	})
	held, placementErr := placement.EncodePlacement(directory.Load().Placement)
	joining := placement.Node{ID: "n4", Incarnation: "a", DataCentre: "dc", State: placement.Joining}
	spare, nodeErr := placement.EncodeNode(joining)
	if err := errors.Join(placementErr, nodeErr); err != nil {
		t.Fatal(err)
	}
	group := deposedGroup{memoryGroup{recordtest.New(
		record.Record{Key: placementKey(), Version: 1, Body: held},
		record.Record{Key: nodeKey("n4"), Version: 1, Body: spare},
	)}}
	alive := func(placement.Server) bool { return true }
	transfer := func(context.Context, shard.ShardID, placement.Server) error { return nil }
	o := newOperator(recordStore{group}, directory, time.Now, alive, transfer)
	for command, err := range map[string]error{
		"transfer": o.TransferLeader(ctx, 1, "n2"),
		"add":      o.AddNode(ctx, "n4"),
		"drain":    o.DrainNode(ctx, "n4"),
		"remove":   o.RemoveNode(ctx, "n4", false),
	} {
		if err != nil {
			t.Errorf("%s: %v", command, err)
		}
	}
	// A second run would reject the move that the first has begun.
	if _, err := o.MoveReplica(ctx, 1, "n3", ""); !errors.Is(err, shard.ErrOutcomeUnknown) {
		t.Errorf("move: got %v, want an unknown outcome", err)
	}
}
