package load

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// slowLocator accepts each batch after a delay. It has no connection, so it works in a synctest bubble.
type slowLocator struct {
	vertebrav1.LocatorClient
	takes time.Duration
}

// Stream implements vertebrav1.LocatorClient.
func (s slowLocator) Stream(ctx context.Context, _ ...grpc.CallOption) (vertebrav1.Locator_StreamClient, error) {
	return &slowStream{ctx: ctx, takes: s.takes, asked: make(chan *vertebrav1.StreamRequest, 100)}, nil
}

type slowStream struct {
	grpc.ClientStream
	ctx   context.Context
	takes time.Duration
	asked chan *vertebrav1.StreamRequest
}

// Send implements the stream.
func (s *slowStream) Send(r *vertebrav1.StreamRequest) error { s.asked <- r; return nil }

// Recv implements the stream.
func (s *slowStream) Recv() (*vertebrav1.StreamResponse, error) {
	select {
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	case r := <-s.asked:
		time.Sleep(s.takes)
		return &vertebrav1.StreamResponse{Id: r.Id, Results: make([]*vertebrav1.Result, len(r.Operations))}, nil
	}
}

// lateInput has nothing for a while, and then all.
type lateInput struct {
	after time.Duration
	io.Reader
}

// Read implements io.Reader.
func (l *lateInput) Read(p []byte) (int, error) {
	time.Sleep(l.after)
	l.after = 0
	return l.Reader.Read(p)
}

// Time spent waiting for input does not count as a stall.
func TestSlowInputIsNotAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := strings.NewReader(people(1) + strings.Repeat("\n", headBytes)) // the hashed prefix is available immediately
		input := io.MultiReader(first, &lateInput{5*time.Minute + 2*time.Second, strings.NewReader(person(2))})
		summary, err := Run(t.Context(), slowLocator{takes: 3 * time.Second}, input, Options{})
		if err != nil || summary.Loaded != 2 {
			t.Errorf("%+v, %v", summary, err)
		}
	})
}

// unreachableLocator is a client that gets no connection.
type unreachableLocator struct{ vertebrav1.LocatorClient }

// Stream implements vertebrav1.LocatorClient.
func (unreachableLocator) Stream(context.Context, ...grpc.CallOption) (vertebrav1.Locator_StreamClient, error) {
	return nil, status.Error(codes.Unavailable, "wrong certificate")
}

// The error includes the reason why the connection failed.
func TestWithoutAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := Run(t.Context(), unreachableLocator{}, strings.NewReader(people(5)), Options{})
		if !errors.Is(err, ErrStalled) || !strings.Contains(err.Error(), "wrong certificate") {
			t.Errorf("got %v", err)
		}
	})
}
