// Package storage manages a node's data on disk. A [Store] holds the state of each local replica ([Shard]) and the log
// of each raft group ([Log]).
//
// The package contains no policy. Mutations arrive already validated, and applying one only compares versions and
// writes a batch. The result depends on the state and the command alone, never on a clock, randomness or configuration,
// so replicas that apply the same log are equal even if they run different releases.
//
// The package guarantees the following:
//
//   - An entry is applied atomically, together with the applied index. The state has no write-ahead log. After a power
//     loss it reflects some entry at or after DurableIndex, and the caller replays the rest.
//   - Changes to a Log are durable when Append, DeleteRange or SetStable returns.
//   - Records are versioned by log index. A [View] sees the newest version of each record at or below its index,
//     regardless of later entries. Opening a view below the garbage collection floor fails with [record.ErrCollected].
//   - A [Snapshot] holds a shard's records at its applied index, and [Layers] hold the tables in which they are stored.
//     An [Importer] verifies the parts of either and installs them atomically. DropShard removes a replica together
//     with its log and vote.
//   - Only one goroutine may apply entries to a shard. All other operations are safe for concurrent use.
//   - Errors can be tested with errors.Is and never contain a subject.
//
// Pebble is hidden from the rest of the project. The key layout is confined to keys.go and the value layout to
// value.go. See DESIGN.md for the rationale.
package storage
