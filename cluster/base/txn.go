package base

import "vertebra/storage/record"

// TxnFunc is a transaction function. It reads the view and returns the mutation to commit, or an error for the caller. It
// must be pure, because it may be called again with a later view. An empty mutation commits nothing.
type TxnFunc = func(record.Reader) (record.Mutation, error)

// TxnResult is the result of a transaction.
type TxnResult struct {
	// Replay is the stored outcome if the request is a duplicate. The caller must then discard anything that the
	// transaction function computed.
	Replay *record.Outcome
	// Position is at or after the change, so a read at Position sees it.
	Position Position
}

// BatchTxn holds the arguments of one transaction in a batch.
type BatchTxn struct {
	Subject record.Subject
	Request record.RequestID
	Rule    TxnFunc
}

// BatchResult holds the result of one transaction in a batch.
type BatchResult struct {
	TxnResult
	Err error
}
