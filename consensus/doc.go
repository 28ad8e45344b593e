// Package consensus replicates a shard's log using hashicorp/raft. The caller supplies the log storage and the state
// machine.
//
// The package guarantees the following:
//
//   - Propose returns once the payload is committed and applied locally. After [ErrOutcomeUnknown] the payload may or
//     may not be applied; after any other error it will not be.
//   - ConfirmLeadership confirms that this node was the leader at some instant during the call. DESIGN.md explains how reads
//     use it. Raft's lease and VerifyLeader give weaker guarantees and are not used.
//   - Entries are synced before they are acknowledged, and compacted only once the resulting state is durable. After a
//     crash, the state machine resumes from its own applied index.
//   - The state machine receives only commands, in log order, exactly once.
//   - The proposal queue, entries, the cache and the log are all bounded.
//   - A failed log write or apply stops the group, because the contents of the disk are unknown until a restart.
//
// Payloads are opaque to the package and are never logged.
package consensus
