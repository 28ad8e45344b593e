// Package backup backs up a running cluster, ships its logs to an archive, and keeps that archive restorable.
//
// A backup consists of each shard's state at some log index, each shard's log from there on, and a cut: one log index
// for each shard, which together form a consistent point in time. Full backups, incremental backups and point-in-time
// restores all use this one mechanism.
//
// Operators' requests are stored in one record of the control group, the [Plan]. The leader of the control group
// carries it out (run.go) and asks other replicas to write the bulk of the data (source.go). It reads all other state
// from the archive, so another node can take over at any time. Package archive defines the format, and package recovery
// restores it. DESIGN.md lists the invariants.
package backup
