package control

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// deposedGroup is a control group whose leader changes during each transaction, just after the commit.
type deposedGroup struct{ memoryGroup }

func (g deposedGroup) Update(
	ctx context.Context, subject record.Subject, request record.RequestID, run base.TxnFunc,
) (base.TxnResult, error) {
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
		return res, base.ErrOutcomeUnknown
	}
	return g.memoryGroup.Update(ctx, subject, request, run)
}

// noPeers knows of no running process.
type noPeers struct{}

func (noPeers) members() []membership.Member { return nil }
func (noPeers) Alive(placement.Server) bool  { return false }

func TestCommandsOutlastTheControlLeader(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	directory := threeVoters()
	directory.update(func(e *ClusterState) {
		e.Placement.Shards = []placement.Shard{{ID: 1, High: record.Slots - 1}}
	})
	stored := func(key record.Key) func([]byte, error) record.Record {
		return func(body []byte, err error) record.Record {
			if err != nil {
				t.Fatal(err)
			}
			return record.Record{Key: key, Version: 1, Body: body}
		}
	}
	records := []record.Record{
		stored(placementKey())(placement.EncodePlacement(directory.Load().Placement)),
		stored(settingsKey())(placement.EncodeSettings(placement.Settings{Voters: 3})),
	}
	joining := placement.Node{ID: "n4", Incarnation: "a", DataCentre: "dc", State: placement.Joining}
	for _, n := range append([]placement.Node{joining}, directory.Load().Nodes...) {
		records = append(records, stored(nodeKey(n.ID))(placement.EncodeNode(n)))
	}
	group := deposedGroup{memoryGroup{recordtest.New(records...)}}
	alive := func(placement.Server) bool { return true }
	transfer := func(context.Context, base.ShardID, placement.Server, uint64) error { return nil }
	o := newOperator(recordStore{group}, directory, time.Now, alive, transfer)
	sizing := newSizing(recordStore{group}, directory, time.Now, nil, nil)
	centres := newCentres(recordStore{group}, directory, time.Now)
	_, finaliseErr := newVersions(recordStore{group}, directory, noPeers{}, nil, 0, false).Finalise(ctx)
	for command, err := range map[string]error{
		"finalise": finaliseErr,
		"replicas": sizing.SetReplicas(ctx, 1, true),
		"centre":   centres.ChangeCentres(ctx, placement.Intent{Verb: "drain", DataCentre: "dc-n3"}),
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
	if _, err := o.MoveReplica(ctx, 1, "n3", ""); !errors.Is(err, base.ErrOutcomeUnknown) {
		t.Errorf("move: got %v, want an unknown outcome", err)
	}
}
