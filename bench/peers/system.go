package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"google.golang.org/grpc"
)

// system is one of those that are compared. start and stop are called once, by one
// goroutine; clients are made between them.
type system interface {
	name() string
	// start returns when the system answers; errMissing when this machine does not have it.
	// It may listen at the addresses, of which there are [freeport.Most].
	start(ctx context.Context, dir string, addresses []string) error
	// connect makes clients, each used by one goroutine, and returns what closes them.
	connect(ctx context.Context, kind clientKind, clients int) ([]client, func(), error)
	// processes are the servers' process ids.
	processes() []int
	stop() error
}

// tracer is a system that finds people by name and birth date.
type tracer interface {
	// tracers makes clients as connect does.
	tracers(ctx context.Context, clients int, t through) ([]traceClient, func(), error)
}

// through is what a search goes through.
type through string

const (
	// throughAPI: the whole of it, and the records of those found come back. PostgreSQL
	// gives its rows with their records.
	throughAPI through = "api"
	// throughBounded: the same, by a search that lets the node answer from what it has when
	// that is no older than five seconds, without asking the others.
	throughBounded through = "bounded"
	// throughIndex: index and store alone, within this process, and numbers come back.
	// PostgreSQL, which has no such way, gives the numbers over its protocol.
	throughIndex through = "index"
)

// client asks for one value at a time.
type client interface {
	read(ctx context.Context, key string) ([]byte, error)
	write(ctx context.Context, key string, value []byte) error
}

// traceClient finds people; the answer is their NHS numbers in any order, or errTooMany.
// The query is that of the FHIR search.
type traceClient interface {
	trace(ctx context.Context, query url.Values) ([]string, error)
}

// windowBytes is what a server may have on its way to a client.
const windowBytes = 1 << 20

// dialOptions are those of all gRPC clients, whatever the system: with windows that are set gRPC does
// not look for the right ones, which is a ping for each answer that comes alone.
func dialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithInitialWindowSize(windowBytes), grpc.WithInitialConnWindowSize(windowBytes)}
}

// clientKind is how clients of Vertebra speak to it; the others have one way each.
type clientKind string

const (
	// unary is one call an operation, a connection a client.
	unary clientKind = "unary"
	// streamed shares a stream a node among the clients, each with one operation under way.
	streamed clientKind = "stream"
)

// errTooMany: more people fit than a search may answer with.
var errTooMany = errors.New("too many matches")

// errMissing: this machine does not have the system.
var errMissing = errors.New("not on this machine")

// systems returns Vertebra and the peers of the names, in the order in which they take turns.
func systems(names []string, s settings) ([]system, error) {
	all := []system{newVertebra(s)}
	for _, name := range names {
		switch name {
		case "defaults":
			if s.Workload != workloadTrace {
				all = append(all, &vertebra{binary: s.binary, leads: s.leads, isServed: true, defaults: true})
			}
		case "etcd":
			all = append(all, &etcd{leads: s.leads})
		case "postgres":
			all = append(all, &postgres{})
		case "redis":
			all = append(all, &redis{})
		case "bare":
			all = append(all, &bare{})
		case "vertebra":
		default:
			return nil, fmt.Errorf("there is no peer %q; there are defaults, etcd, postgres, redis and bare", name)
		}
	}
	return all, nil
}
