package control

import (
	"context"

	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// unconnected returns a Control without stores, replicas or peers.
func unconnected() *Control {
	h := shard.NewHost(context.Background(), shard.HostConfig{})
	table := shard.NewTable(h)
	table.InitRoutes(1)
	return New(h, requests.NewRouter(table), nil, Config{Load: func() membership.Load { return membership.Load{} }})
}

// threeVoters returns a directory in which n1, n2 and n3 are active and vote in shard 1.
func threeVoters() *Directory {
	d := &Directory{}
	d.update(func(e *ClusterState) {
		for _, id := range []string{"n1", "n2", "n3"} {
			n := placement.Node{ID: id, Incarnation: "a", DataCentre: "dc-" + id, State: placement.Active}
			e.setNode(n)
			voter := placement.Replica{Shard: 1, Server: n.Server(), Role: placement.Voter}
			e.Placement.Replicas = append(e.Placement.Replicas, voter)
		}
	})
	return d
}

// memoryGroup is a control group in memory.
type memoryGroup struct{ *recordtest.FakeShard }

func (memoryGroup) AwaitControl(context.Context) error { return nil }

func (g memoryGroup) Update(
	_ context.Context, subject record.Subject, _ record.RequestID, rule base.TxnFunc,
) (base.TxnResult, error) {
	m, err := rule(g)
	if err != nil || m.IsZero() {
		return base.TxnResult{}, err
	}
	m.Subject = subject
	return base.TxnResult{}, g.Apply(m)
}
