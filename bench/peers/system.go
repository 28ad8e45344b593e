package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc"
)

// system is a store under comparison. One goroutine calls start and stop once each, and creates clients in between.
type system interface {
	name() string
	// start returns once the system is ready, or errMissing if it is not installed. It may listen on any of the
	// [freeport.Most] addresses.
	start(ctx context.Context, dir string, addresses []string) error
	// connect returns clients, each for one goroutine, and a function that closes them.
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

// through is the path that a search takes.
type through string

const (
	// throughAPI uses the full API and returns the matching records.
	throughAPI through = "api"
	// throughBounded is like throughAPI, but allows local results up to five seconds stale.
	throughBounded through = "bounded"
	// throughIndex uses the in-process node and returns only NHS numbers. PostgreSQL returns them over its usual
	// protocol.
	throughIndex through = "index"
)

// client asks for one value at a time.
type client interface {
	read(ctx context.Context, key string) ([]byte, error)
	write(ctx context.Context, key string, value []byte) error
}

// traceClient runs a FHIR search, and returns NHS numbers in any order or errTooMany.
type traceClient interface {
	trace(ctx context.Context, query url.Values) ([]string, error)
}

// windowBytes is the gRPC flow-control window.
const windowBytes = 1 << 20

// dialOptions returns the options of all gRPC clients. Fixed windows disable gRPC's bandwidth estimation, which sends a
// ping for each isolated response.
func dialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithInitialWindowSize(windowBytes), grpc.WithInitialConnWindowSize(windowBytes)}
}

// clientKind selects how clients send their operations. The bare server has only unary clients.
type clientKind string

const (
	// unary makes one call per operation, with one connection per client.
	unary clientKind = "unary"
	// streamed batches the operations of many clients, each with one operation in flight. A batch is a message of
	// Vertebra's stream, a transaction in etcd, and a pipeline in PostgreSQL.
	streamed clientKind = "stream"
)

var errTooMany = errors.New("too many matches")

// errMissing means that a system is not installed.
var errMissing = errors.New("not on this machine")

// systems returns Vertebra and the peers of the names, in the order in which they take turns.
func systems(names []string, s settings) ([]system, error) {
	all := []system{newVertebra(s)}
	if s.running.dir != "" {
		all[0] = &s.running
	}
	for _, name := range names {
		if s.running.dir != "" && !strings.HasPrefix(name, "postgres-http") {
			return nil, fmt.Errorf("the peer %s cannot be measured with --running", name)
		}
		switch name {
		case "defaults":
			if s.Workload != workloadTrace {
				all = append(all, &vertebra{
					binary: s.binary, leads: s.leads, isServed: true, defaults: true,
				})
			}
		case "etcd":
			all = append(all, &etcd{leads: s.leads})
		case "postgres":
			all = append(all, &postgres{})
		case "postgres-http", "postgres-http-async", "floor":
			patches := name == "postgres-http" && s.Workload == workloadPatch
			if !patches && s.Workload != workloadFHIRRead && !slices.Contains(s.Through, throughAPI) {
				return nil, fmt.Errorf("the peer %s needs --workload fhir-read, or a trace with --through api", name)
			}
			if name == "floor" {
				all = append(all, &floor{})
			} else {
				all = append(all, &postgresHTTP{
					async: name == "postgres-http-async", pool: min(s.pool, s.Clients), security: s.running.security,
				})
			}
		case "bare":
			all = append(all, &bare{})
		case "vertebra":
		default:
			return nil, fmt.Errorf("there is no peer %q; there are defaults, etcd, postgres, postgres-http, "+
				"postgres-http-async, floor and bare", name)
		}
	}
	return all, nil
}
