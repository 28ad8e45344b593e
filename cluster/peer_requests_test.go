package cluster

import (
	"log/slog"
	"testing"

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

// A panic in a peer request is recovered. For a proposal, the response must report an unknown outcome.
func TestPeerRequestPanicIsRecovered(t *testing.T) {
	n := &Node{holder: &holder{opened: make(chan struct{})}, Host: shard.Host{Log: slog.New(slog.DiscardHandler), Places: panicking{}}}
	close(n.opened)
	n.InitRoutes(&n.Host, 1)
	command, err := (&record.Command{Kind: record.KindWipe}).AppendBinary(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		kind byte
		body []byte
		want error
	}{
		{shard.CallPropose, record.AppendBytes(nil, command), errPanicked},
		{shard.CallProposeAll, nil, shard.ErrPeerCodec},
		{shard.CallProposeAll, record.AppendBytes(nil, command), nil},
	} {
		answer, err := n.handlePeer(t.Context(), transport.Peer{Node: string(c.body)}, c.kind, append([]byte{0}, c.body...))
		if err != c.want || err == nil && shard.RPCStatus(answer[0]) != shard.StatusOutcomeUnknown {
			t.Errorf("%s with %d bytes is answered with %v, %v", shard.CallName(c.kind), len(c.body), answer, err)
		}
	}
}
