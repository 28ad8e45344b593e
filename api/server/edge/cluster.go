package edge

import "vertebra/api/server/backend"

// Aliases for the types of package backend.
type (
	// Cluster is backend.Cluster.
	Cluster = backend.Cluster
	// View is backend.View.
	View = backend.View
	// SearchResult is backend.SearchResult.
	SearchResult = backend.SearchResult
	// Transaction is a transaction to run.
	Transaction = backend.Transaction
	// TransactionResult is its result or error.
	TransactionResult = backend.TransactionResult
	// Commit is the result of a successful transaction.
	Commit = backend.Commit
)
