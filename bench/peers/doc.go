// Command peers compares Vertebra with other stores, using the same data, clients and durability. The systems take
// turns within one run, so background load affects them equally.
//
//	cd bench/peers && go run . --peers etcd,postgres --workload read --client unary \
//	    --clients 64 --turns 5 --seconds 5 --json FILE
//
// It is a separate module, so the product does not depend on those stores. Each runs as real processes on loopback:
// Vertebra and etcd as three voters, PostgreSQL with a synchronous standby, and, as a baseline ("bare"), a Pebble store
// behind net/http. Systems that are not installed are reported and skipped.
//
// With --client stream, the operations of Vertebra, etcd and PostgreSQL are batched by the same rules.
//
// The workloads fhir-read and trace can also measure three imitations of Vertebra's HTTP API. "postgres-http" is a
// handler in front of PostgreSQL that commits an audit entry on both servers before it responds, and
// "postgres-http-async" does not wait for the disks. Vertebra lies between them: it writes the entry to the operating
// system before it responds, and syncs it within 100 ms. "floor" returns Vertebra's response bodies from memory.
//
// The workload patch sends the same requests to Vertebra and "postgres-http". The other systems store opaque bytes.
//
// Every read is checked. Clients share CPUs with the servers, so server CPU time per operation is the most reliable
// figure.
//
// # Three data centres
//
//	cd bench/peers && go run . centres [--quick] [--systems vertebra,etcd] [--json FILE]
//
// The command centres runs one system at a time, with a member and clients in each of three simulated data centres. It
// prints its method, the latencies in each data centre, and the pauses after the loss of one, as Markdown. The type
// centresRun outlines the measurement. The system "postgres-standbys-http" has a handler in each data centre, which
// reads locally and sends its audit entries to the primary afterwards.
package main
