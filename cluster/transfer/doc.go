// Package transfer copies a shard's state between nodes, from a storage.Layers or a storage.Snapshot to a
// storage.Importer. Where the difference does not matter, both are called snapshots.
//
//   - A [Source] serves snapshots. [Pull] returns an importer that holds every part of one snapshot, for the caller to
//     commit.
//   - A broken connection loses only the parts in flight. The source keeps its snapshot open for a while and the
//     receiver stores parts on disk, so a pull resumes after a disconnection or a crash.
//   - A transfer never blocks log application at either end. All pulls from a source share its limit on the bytes that
//     are sent, and its scans are limited by their CPU time.
//   - Both sides send keepalives, so that the peer and the transport can distinguish slow from dead.
//   - Open snapshots, pulls, buffered parts, frames and messages are all bounded.
//   - Errors and logs contain shard IDs, counts and sizes, but never keys or values.
//
// The package depends only on storage and a net.Conn. The caller chooses the source and decides when to commit.
// DESIGN.md describes the protocol.
package transfer
