// Package requests serves a node's views, transactions and searches. A [Router] chooses a replica, asks it, retries, and
// merges the results. The package has both ends of a remote read.
//
// It decides whom to ask and what to return. Package shard decides whether a replica may show an entry, so this package
// reads a replica only once [shard.Replica.Await] has returned or a precondition will check the result. It never touches
// raft, a term or a lease.
//
// Start at [Txn] for a transaction, view_open.go for a view, search.go for a search, and race.go for the choice of a
// replica.
package requests
