package bench

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// requestTimeout is slightly longer than the server's default request timeout.
const requestTimeout = 12 * time.Second

// maxResponseBytes is enough for fifty patients or one stream batch.
const maxResponseBytes = 8 << 20

// session is a client's connection. It returns one response per requested patient, and is not safe for concurrent use.
type session interface {
	ask(ctx context.Context, q readRequest) ([]patientResponse, error)
	close()
}

var errClosed = errors.New("bench: the stream has ended")

// newSession returns a session, which connects on first use.
func newSession(t Target, p Protocol) (session, error) {
	if p == HTTP {
		return newHTTPSession(t), nil
	}
	conn, err := grpc.NewClient("passthrough:///"+t.GRPC,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)))
	if err != nil {
		return nil, fmt.Errorf("bench: %s: %w", t.GRPC, err)
	}
	switch p {
	case GRPC:
		return &fhirSession{conn, vertebrav1.NewDemographicsClient(conn), t}, nil
	case Unary:
		return &unarySession{conn, vertebrav1.NewLocatorClient(conn), t}, nil
	}
	return &streamSession{conn: conn, client: vertebrav1.NewLocatorClient(conn), target: t}, nil
}

// withCredentials adds the caller's token and headers, if there are any.
func (t Target) withCredentials(ctx context.Context) context.Context {
	var said []string
	if t.Token != "" {
		said = append(said, "authorization", "Bearer "+t.Token)
	}
	for name, values := range t.Header {
		said = append(said, strings.ToLower(name), values[0])
	}
	return metadata.AppendToOutgoingContext(ctx, said...)
}

// freshness returns the staleness bound for locator reads, or nil for linearizable reads.
func (t Target) freshness() *vertebrav1.Freshness {
	if t.MaxAge == 0 {
		return nil
	}
	return &vertebrav1.Freshness{MaxAge: durationpb.New(t.MaxAge)}
}
