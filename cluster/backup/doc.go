// Package backup takes backups of a cluster while it serves, and ships its logs to an archive.
//
// A backup is the state of each shard at some log index, each shard's log from there on, and a cut: a log index for each shard
// that are together one moment. A full backup, an incremental one and a point in time are this one mechanism.
//
// What operators have asked for is one record of the control group ([Plan]). The node that leads the control group carries it
// out (run.go): it makes cuts (cut.go), and has followers write bases and segments (source.go). All that it knows beyond the
// record it reads from the archive, so another node can go on at any time. Package archive has the format; restoring is in
// package cluster. DESIGN.md has the invariants.
package backup
