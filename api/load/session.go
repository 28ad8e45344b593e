package load

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

const maxResponseBytes = 16 << 20

// errStreamEnded means that the server closed the stream early.
var errStreamEnded = status.Error(codes.Unavailable, "stream ended")

// session is one stream with the goroutines that send and receive on it, so that the
// loader itself never blocks on the network.
type session struct {
	outbox    chan *vertebrav1.StreamRequest
	responses chan *vertebrav1.StreamResponse
	// broken yields why the stream ended, once.
	broken chan error
	// cancel ends the session; ended is closed when its goroutines are gone.
	cancel context.CancelFunc
	ended  chan struct{}
}

// openSession opens a stream. Its channels hold window batches, so sends by the loader never block.
func openSession(ctx context.Context, client vertebrav1.LocatorClient, window int) *session {
	ctx, cancel := context.WithCancel(ctx)
	s := &session{
		outbox:    make(chan *vertebrav1.StreamRequest, window),
		responses: make(chan *vertebrav1.StreamResponse, window),
		broken:    make(chan error, 1),
		cancel:    cancel,
		ended:     make(chan struct{}),
	}
	go func() {
		defer close(s.ended)
		defer cancel()
		s.broken <- s.converse(ctx, client)
	}()
	return s
}

// converse opens the stream, then sends and receives until it breaks.
func (s *session) converse(ctx context.Context, client vertebrav1.LocatorClient) error {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := client.Stream(ctx, grpc.MaxCallRecvMsgSize(maxResponseBytes))
	if err != nil {
		cancel()
		return err
	}
	sent := make(chan struct{})
	defer func() { cancel(); <-sent }()
	go func() {
		defer close(sent)
		for {
			select {
			case request := <-s.outbox:
				if stream.Send(request) != nil {
					return // Recv reports the error
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return errStreamEnded
		}
		if err != nil {
			return err
		}
		select {
		case s.responses <- resp:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// RejectedError means that the server rejected the whole load, so retrying cannot help.
type RejectedError struct{ Err error }

// Error implements error.
func (e *RejectedError) Error() string { return fmt.Sprintf("load: refused: %v", e.Err) }

// Unwrap returns the server's status.
func (e *RejectedError) Unwrap() error { return e.Err }

// verdict is the action to take for a status code.
type verdict int

const (
	skipLine   verdict = iota // skip the line
	tryAgain                  // retry indefinitely
	tryFewMore                // retry a few times; the line may be the cause
	abortLoad                 // abort the load
)

func verdictOf(code codes.Code) verdict {
	switch code {
	case codes.Unavailable, codes.ResourceExhausted, codes.Aborted, codes.DeadlineExceeded, codes.Canceled:
		return tryAgain
	case codes.Internal, codes.Unknown, codes.DataLoss:
		return tryFewMore
	case codes.Unauthenticated, codes.PermissionDenied, codes.Unimplemented:
		return abortLoad
	}
	return skipLine
}
