package main

import (
	"strings"

	"vertebra/bench/outcome"
)

// centres returns the tables of bench/centres: the latencies in each data centre, and the capacity of the cluster.
func (r *results) centres() string {
	latencies := newTable("read leases", "client in", "reads", "read p50 ms", "read p99 ms", "patient search p50 ms",
		"write p50 ms", "write p99 ms", "failed")
	for _, leases := range []string{"auto", "true"} {
		for _, centre := range []string{"dc1", "dc2", "dc3"} {
			phases := decode[outcome.Run](r, "run-centres-"+leases+"-"+centre).Phases
			reads, writes := latencyOf(phases, outcome.KindRead), latencyOf(phases, outcome.KindWrite)
			all := total(phases, anyOperation)
			latencies.row(leases, centre, float64(reads.Count()), reads.At(50), p99Of(reads),
				total(phases, isPatientSearch).Latency().At(50), writes.At(50), p99Of(writes), all.Wrong()+all.Unsent)
		}
	}
	phases := decode[outcome.Run](r, "run-centres-capacity").Phases
	all := total(phases, anyOperation)
	capacity := newTable("capacity, requests/s", "CPU µs", "failed")
	capacity.row(throughput(all), outcome.CPUPerOperation(phases...), all.Wrong())
	return latencies.String() + "\n" + capacity.String()
}

// isPatientSearch excludes the searches within one patient's records, which are as fast as reads.
func isPatientSearch(o outcome.Operation) bool { return strings.HasPrefix(o.Name, "trace-") }
