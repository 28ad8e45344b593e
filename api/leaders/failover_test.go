package leaders

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// numberedNode responds to a stream with its number.
type numberedNode struct {
	node
	number uint64
}

func (n *numberedNode) Stream(stream vertebrav1.Locator_StreamServer) error {
	return stream.Send(&vertebrav1.StreamResponse{Id: n.number})
}

func TestCallsSurviveTheLossOfTheFirstNode(t *testing.T) {
	for name, listing := range map[string]*vertebrav1.LeadersResponse{
		"another data centre": {Nodes: []string{"passthrough:///n1", "passthrough:///n2"}},
		"an older release":    {Leaders: []*vertebrav1.Leader{{Address: "passthrough:///n2"}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkFailover(t, listing) })
		})
	}
}

func checkFailover(t *testing.T, listing *vertebrav1.LeadersResponse) {
	var listeners sync.Map
	start := func(address string, number uint64) *grpc.Server {
		listener, server := bufconn.Listen(1<<16), grpc.NewServer()
		listeners.Store(address, listener)
		vertebrav1.RegisterLocatorServer(server, &numberedNode{node{says: listing}, number})
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(server.Stop)
		return server
	}
	first := start("n1", 1)
	start("n2", 2)
	c, err := Dial(t.Context(), "passthrough:///n1", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			listener, _ := listeners.Load(address)
			return listener.(*bufconn.Listener).DialContext(ctx)
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	locator := vertebrav1.NewLocatorClient(c.Node())
	expectNode := func(want uint64) {
		t.Helper()
		synctest.Wait()
		if _, err := locator.Leaders(t.Context(), &vertebrav1.LeadersRequest{}); err != nil {
			t.Fatal(err)
		}
		stream, err := locator.Stream(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if resp, err := stream.Recv(); resp.GetId() != want {
			t.Fatalf("node %d responded, want %d: %v", resp.GetId(), want, err)
		}
	}
	expectNode(1)
	first.Stop()
	expectNode(2)
	start("n1", 1)
	time.Sleep(askedEvery)
	expectNode(1)
}
