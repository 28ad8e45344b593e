// Package archive reads and writes the directory or S3 bucket that holds backups. It does not depend on a running
// cluster: nodes write to an archive, and commands list, verify, prune and restore from it.
//
// Each cluster has its own directory, named after the cluster ID:
//
//	CLUSTER/shards/CHAIN/part-000017     one part of a shard's snapshot
//	CLUSTER/shards/CHAIN/base            the snapshot's manifest, written after all parts
//	CLUSTER/shards/CHAIN/log-FIRST-LAST  a segment: log entries that follow the snapshot
//	CLUSTER/backups/ID                   a backup: a chain and a log index for each shard, written last
//	CLUSTER/cuts/ID/TIME                 the backup's journal: later cuts, and recent log entries of all shards
//	CLUSTER/jobs/ID                      marks a backup in progress
//	CLUSTER/erasures/TIME-ID             the erasure of a person, which a restore applies again
//	CLUSTER/writers/EPOCH                a leader's claim to be the only writer
//	CLUSTER/conflicts/ID                 records that a second copy of the cluster tried to write
//
// Every object is written atomically, is never overwritten, and contains its own name and a checksum. If the archive
// has keys, all objects except the writers' claims are encrypted. cluster/backup/DESIGN.md lists the invariants.
package archive
