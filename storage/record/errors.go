package record

import "errors"

// Errors of the store that also travel between nodes.
var (
	// ErrCollected indicates that a view's index is below the garbage collection floor. Retry at a higher index.
	ErrCollected = errors.New("storage: below the collection floor")
	// ErrMisplaced indicates a key outside the shard's slots or in a table reserved for the store. It can only result
	// from a bug in the proposer, so the store applies nothing further.
	ErrMisplaced = errors.New("storage: key does not belong to the shard")
)
