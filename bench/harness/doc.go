// Package harness runs a benchmark: it starts or connects to a cluster, loads patients, drives a mix and returns an
// outcome.Run.
//
//   - [Prepare] returns a [Stage], which runs phases. It is not safe for concurrent use, and the caller must close it.
//   - A phase starts with an unmeasured warm-up. No requests are sent between phases.
//   - Server CPU time covers only the server processes, during the phase.
//   - Anything that casts doubt on a run appears in its Findings, never only in a log.
package harness
