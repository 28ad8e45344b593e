package node

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"
)

// The stages of a shutdown. The rest of StopTimeout is for the raft groups and the stores.
const (
	// drainTime is how long requests in progress may take to finish.
	drainTime = 2 * time.Second
	// abortTime is how long the servers may take to stop after their connections are closed.
	abortTime = 500 * time.Millisecond
)

// stop stops the HTTP and gRPC servers, sends the last trace spans and closes the node.
func (p *ports) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainTime+abortTime)
	defer cancel()
	if !stopServers(ctx, p.servers()) {
		p.log.Warn("a server did not stop in time; closing the node anyway")
	}
	for _, l := range []io.Closer{p.http, p.grpc} {
		if l != nil {
			_ = l.Close() // already closed, unless its server never started
		}
	}
	if p.endTracing != nil {
		_ = p.endTracing(ctx) // an unreachable collector must not fail the shutdown
	}
	if p.node == nil {
		return nil // it did not start
	}
	return closeInTime(func() error {
		p.endWork()
		p.background.Wait()
		p.health.stop()
		return errors.Join(p.accesses.close(ctx), p.node.Close())
	})
}

// stopper holds the two ways to stop a server. Either function may hang.
type stopper struct {
	// drain rejects new requests and returns when those in progress have finished.
	drain func(context.Context)
	// abort closes all connections, which makes drain return.
	abort func()
}

// servers returns a stopper for each server that has started.
func (p *ports) servers() []stopper {
	var servers []stopper
	if p.httpServer != nil {
		servers = append(servers, stopper{
			drain: func(ctx context.Context) { _ = p.httpServer.Shutdown(ctx) },
			abort: func() { _ = p.httpServer.Close() },
		})
	}
	if p.grpcServer != nil {
		servers = append(servers, stopper{
			drain: func(context.Context) {
				p.handshakes.abort()
				p.grpcServer.GracefulStop()
			},
			abort: p.grpcServer.Stop,
		})
	}
	return servers
}

// stopServers drains all servers concurrently for up to drainTime, and then aborts them. It returns when ctx ends at the
// latest, and reports whether every server stopped.
func stopServers(ctx context.Context, servers []stopper) bool {
	draining, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	var running sync.WaitGroup
	for _, s := range servers {
		running.Go(func() {
			drained := make(chan struct{})
			go func() { s.drain(draining); close(drained) }()
			select {
			case <-drained:
			case <-draining.Done():
			}
			s.abort()
			<-drained
		})
	}
	stopped := make(chan struct{})
	go func() { running.Wait(); close(stopped) }()
	select {
	case <-stopped:
		return true
	case <-ctx.Done():
		return false
	}
}

// closeTimeout is how long a node may take to flush its memory to disk. It is longer than a slow disk needs, and
// shorter than a supervisor waits.
const closeTimeout = 10 * time.Second

// ErrNotClosed means that the node could not flush its memory to disk. The raft log or other nodes have the data.
var ErrNotClosed = errors.New("cannot write to the data directory: check that it exists and that its disk is healthy")

// closeInTime calls closeNode and waits at most closeTimeout for it. The store retries a failed disk for ever, and a
// sync on a hung disk never returns.
func closeInTime(closeNode func() error) error {
	done := make(chan error, 1)
	go func() { done <- closeNode() }()
	select {
	case err := <-done:
		return err
	case <-time.After(closeTimeout):
		return ErrNotClosed
	}
}
