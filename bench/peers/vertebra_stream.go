package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"google.golang.org/grpc"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// streams are a client's: one for each node that it writes to or reads from.
type streams struct {
	conns connections
	ctx   context.Context // the lifetime of all streams
	sizes *batchSizes
	// writes holds the streams for writes. If every node leads, all clients share them. Each would otherwise fill a queue
	// for each leader, and the batches would be a third of the size of the other systems'.
	writes *streams

	mu   sync.Mutex
	open map[*grpc.ClientConn]*sharedStream
}

// at returns the stream of a connection.
func (s *streams) at(conn *grpc.ClientConn) (*sharedStream, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if has := s.open[conn]; has != nil {
		return has, nil
	}
	made, err := openStream(s.ctx, conn, s.sizes)
	if err == nil {
		s.open[conn] = made
	}
	return made, err
}

func (s *streams) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, open := range s.open {
		open.close()
	}
}

func (s *streams) read(ctx context.Context, key string) ([]byte, error) {
	stream, err := s.at(s.conns.Node())
	if err != nil {
		return nil, err
	}
	held, err := stream.do(ctx, &vertebrav1.Operation{Operation: &vertebrav1.Operation_Get{Get: patientOf(key)}})
	return patientIn(held), err
}

func (s *streams) write(ctx context.Context, key string, value []byte) error {
	stream, err := s.writes.at(s.writes.conns.Of(key))
	if err != nil {
		return err
	}
	_, err = stream.do(ctx, &vertebrav1.Operation{Operation: &vertebrav1.Operation_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: value}}})
	return err
}

// sharedStream multiplexes many clients over one stream. Operations that arrive during a send form the next batch.
type sharedStream struct {
	stream vertebrav1.Locator_StreamClient
	asked  chan *asked
	// window is a semaphore for the batches in flight.
	window chan struct{}
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu      sync.Mutex
	flights map[uint64][]*asked
	err     error
}

// asked is an operation in flight. result is closed if no response can arrive.
type asked struct {
	operation *vertebrav1.Operation
	result    chan *vertebrav1.Result
}

func openStream(ctx context.Context, conn *grpc.ClientConn, sizes *batchSizes) (*sharedStream, error) {
	ctx, cancel := context.WithCancel(caller(context.WithoutCancel(ctx)))
	stream, err := vertebrav1.NewLocatorClient(conn).Stream(ctx)
	if err != nil {
		cancel()
		return nil, err
	}
	s := &sharedStream{stream: stream, asked: make(chan *asked, batchOperations), window: make(chan struct{}, batchesInFlight), cancel: cancel, flights: map[uint64][]*asked{}}
	s.done.Go(func() { s.send(ctx, sizes) })
	s.done.Go(s.receive)
	return s, nil
}

func (s *sharedStream) close() {
	s.cancel()
	s.done.Wait()
}

// send batches and sends the queued operations.
func (s *sharedStream) send(ctx context.Context, sizes *batchSizes) {
	for id := uint64(1); ; id++ {
		select {
		case <-ctx.Done():
			return
		case s.window <- struct{}{}:
		}
		batch := nextBatch(ctx, s.asked)
		if batch == nil {
			return
		}
		sizes.addBatch(len(batch))
		request := &vertebrav1.StreamRequest{Id: id, Operations: make([]*vertebrav1.Operation, len(batch))}
		for i, a := range batch {
			request.Operations[i] = a.operation
		}
		s.mu.Lock()
		s.flights[id] = batch
		s.mu.Unlock()
		if err := s.stream.Send(request); err != nil {
			return // receive has the reason
		}
	}
}

func (s *sharedStream) receive() {
	for {
		response, err := s.stream.Recv()
		if err != nil {
			s.fail(err)
			return
		}
		s.mu.Lock()
		batch := s.flights[response.GetId()]
		delete(s.flights, response.GetId())
		s.mu.Unlock()
		<-s.window
		for i, a := range batch {
			if i < len(response.GetResults()) {
				a.result <- response.GetResults()[i]
			} else {
				close(a.result)
			}
		}
	}
}

func (s *sharedStream) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	for id, batch := range s.flights {
		for _, a := range batch {
			close(a.result)
		}
		delete(s.flights, id)
	}
}

func (s *sharedStream) do(ctx context.Context, o *vertebrav1.Operation) (*vertebrav1.Held, error) {
	a := &asked{o, make(chan *vertebrav1.Result, 1)}
	select {
	case s.asked <- a:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case result, ok := <-a.result:
		if !ok {
			return nil, errors.New("the stream has ended")
		}
		if problem := result.GetError(); problem != nil {
			return nil, fmt.Errorf("status %d", problem.GetHttpStatus())
		}
		return result.GetHeld(), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
