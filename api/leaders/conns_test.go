package leaders

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// node is a server with a fixed Leaders response.
type node struct {
	vertebrav1.UnimplementedLocatorServer
	says *vertebrav1.LeadersResponse
}

func (n *node) Leaders(context.Context, *vertebrav1.LeadersRequest) (*vertebrav1.LeadersResponse, error) {
	return n.says, nil
}

// serve runs a node until the test ends, or stop is called.
func serve(t *testing.T, n vertebrav1.LocatorServer) (address string, stop func()) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	vertebrav1.RegisterLocatorServer(server, n)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return listener.Addr().String(), server.Stop
}

const half = record.Slots / 2

// numbers returns an NHS number of each half of the slots.
func numbers() (low, high string) {
	for _, n := range []string{"9000000009", "9000000017", "9000000025", "9000000033", "9000000041", "9000000068", "9000000076", "9000000084"} {
		if record.Subject(n).Slot() < half {
			low = n
		} else {
			high = n
		}
	}
	return low, high
}

func TestOf(t *testing.T) {
	t.Parallel()
	near := &node{}
	nearAt, _ := serve(t, near)
	farAt, stop := serve(t, &node{})
	near.says = &vertebrav1.LeadersResponse{Leaders: []*vertebrav1.Leader{{FirstSlot: half, LastSlot: record.Slots - 1, Address: farAt}}}
	c, err := Dial(t.Context(), nearAt, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	low, high := numbers()
	becomes(t, c.leaders[farAt], connectivity.Ready)
	if c.Of(low) != c.node || c.Of(high).Target() != farAt {
		t.Errorf("asks %s and %s, want %s and %s", c.Of(low).Target(), c.Of(high).Target(), nearAt, farAt)
	}
	leader := c.Of(high)
	stop()
	becomes(t, leader, connectivity.Idle)
	if c.Of(high) != c.node {
		t.Error("a leader is asked that has gone")
	}
	becomes(t, leader, connectivity.TransientFailure)
	if c.Of(high) != c.node {
		t.Error("a leader is asked that does not answer")
	}
	near.says = &vertebrav1.LeadersResponse{Leaders: []*vertebrav1.Leader{{LastSlot: half - 1, Address: farAt}}}
	if err := c.ask(t.Context()); err != nil || c.Of(high) != c.node || len(c.leaders) != 1 {
		t.Error(err, "an answer did not take the place of the one before")
	}
	near.says = &vertebrav1.LeadersResponse{}
	if err := c.ask(t.Context()); err != nil || len(c.leaders) != 0 {
		t.Error(err, "a node that has gone for good is still called")
	}
}

// becomes waits for a connection's state.
func becomes(t *testing.T, c *grpc.ClientConn, want connectivity.State) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for s := c.GetState(); s != want; s = c.GetState() {
		if !c.WaitForStateChange(ctx, s) {
			t.Fatalf("is %v, not %v", s, want)
		}
	}
}

// An unreachable machine does not reject connections, so calls routed to it would hang until their deadline.
func TestNobodyWaitsForALeader(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	address, _ := serve(t, &node{says: &vertebrav1.LeadersResponse{Leaders: []*vertebrav1.Leader{
		{LastSlot: record.Slots - 1, Address: silent.Addr().String()}}}})
	c, err := Dial(t.Context(), address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if low, _ := numbers(); c.Of(low) != c.node {
		t.Error("a leader is waited for")
	}
}

func TestDialWithoutAnswer(t *testing.T) {
	t.Parallel()
	address, _ := serve(t, vertebrav1.UnimplementedLocatorServer{}) // an older release
	if c, err := Dial(t.Context(), address, grpc.WithTransportCredentials(insecure.NewCredentials())); err == nil {
		_ = c.Close()
		t.Error("no error")
	}
}

// Calls to a machine that has lost power fail long before TCP's timeout of about 15 minutes.
func TestCallsDoNotWaitForADeadMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := bufconn.Listen(1 << 16)
		server := grpc.NewServer()
		vertebrav1.RegisterLocatorServer(server, &node{says: &vertebrav1.LeadersResponse{}})
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		var dead atomic.Bool
		c, err := Dial(t.Context(), "passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				conn, err := listener.DialContext(ctx)
				return mortal{conn, &dead}, err
			}))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		dead.Store(true)
		began := time.Now()
		_, err = vertebrav1.NewLocatorClient(c.Node()).Leaders(t.Context(), &vertebrav1.LeadersRequest{})
		if waited := time.Since(began); status.Code(err) != codes.Unavailable || waited > 30*time.Second {
			t.Errorf("after %v: %v", waited, err)
		}
	})
}

// mortal is a connection over which nothing arrives once the machine is dead.
type mortal struct {
	net.Conn
	dead *atomic.Bool
}

// Write implements net.Conn.
func (m mortal) Write(b []byte) (int, error) {
	if m.dead.Load() {
		return len(b), nil
	}
	return m.Conn.Write(b)
}
