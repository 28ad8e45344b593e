package edge

import "vertebra/api/server/backend"

// The cluster as the edge has it.
type (
	// Cluster is backend.Cluster.
	Cluster = backend.Cluster
	// View is backend.View.
	View = backend.View
	// Found is backend.Found.
	Found = backend.Found
	// Ask is a decision that is wanted.
	Ask = backend.Ask
	// Answer is what became of it.
	Answer = backend.Answer
	// Decided is how a decision ended.
	Decided = backend.Decided
	// NodeCluster is a running node.
	NodeCluster = backend.Node
)
