package edge

import "vertebra/api/server/backend"

// Aliases for the types of package backend.
type (
	// Cluster is backend.Cluster.
	Cluster = backend.Cluster
	// View is backend.View.
	View = backend.View
	// Found is backend.Found.
	Found = backend.Found
	// Ask is a transaction to run.
	Ask = backend.Ask
	// Answer is its result or error.
	Answer = backend.Answer
	// Decided is the result of a successful transaction.
	Decided = backend.Decided
	// NodeCluster is a running node.
	NodeCluster = backend.Node
)
