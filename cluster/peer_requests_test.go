package cluster

import (
	"testing"

	"vertebra/cluster/requests"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// panicking is a shard.ClusterMap whose Centre method panics for any named node.
type panicking struct{ shard.ClusterMap }

func (panicking) Centre(node string) string {
	if node != "" {
		panic("no such node")
	}
	return ""
}

// A panic in a peer request is recovered, and the caller gets an error.
func TestPeerRequestPanicIsRecovered(t *testing.T) {
	host := shard.NewHost(t.Context(), shard.HostConfig{})
	host.Places = panicking{}
	table := shard.NewTable(host)
	table.InitRoutes(1)
	replicas := newReplicaSet(table, nil, replicaSetConfig{})
	replicas.markOpened()
	server := newPeerServer(requests.NewRouter(table), replicas, newForwardedQueue(table.Host, &Config{Cores: 1}), peerHandlers{})
	command, err := (&record.Command{Kind: record.KindWipe}).AppendBinary(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		kind byte
		body []byte
		want error
	}{
		{rpc.CallPropose, record.AppendBytes(nil, command), errPanicked},
		{rpc.CallProposeAll, nil, rpc.ErrPeerCodec},
		{rpc.CallProposeAll, record.AppendBytes(nil, command), errPanicked},
	} {
		resp, err := server.handle(t.Context(), transport.Peer{Node: string(c.body)}, c.kind, append([]byte{0}, c.body...))
		if err != c.want {
			t.Errorf("%s with %d bytes: got %v, %v", rpc.CallName(c.kind), len(c.body), resp, err)
		}
	}
}
