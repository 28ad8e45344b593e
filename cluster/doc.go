// Package cluster assembles a node from the consensus, storage and index packages. It gives the services three main
// operations: [Node.View] reads a subject's records, [Node.Update] runs a transaction on them, and [Node.Search] finds
// matching subjects.
//
// Guarantees:
//
//   - Every result is at or below the visible index of its shard. That includes acknowledgements, views, search hits
//     and replayed responses.
//   - A [View] is a snapshot of one shard at one visible index.
//   - If the transaction function returns a mutation, Update returns once the mutation is visible. If it returns an
//     error, Update acts as a linearizable read.
//   - On each node, transactions on one subject run one at a time, in arrival order. Conflicting transactions from
//     different nodes queue at the leader from their second attempt.
//   - Every queue is bounded, and a full queue returns a [base.RetryError].
//
// The package is independent of FHIR. All commands and tests create nodes with [Start]. See DESIGN.md for the design.
package cluster
