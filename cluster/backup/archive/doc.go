// Package archive is the folder or bucket that backups are in. It knows no cluster: nodes write to it, and commands list,
// verify, delete and read what is there.
//
// Each cluster has a folder of its own, named by its id:
//
//	CLUSTER/shards/CHAIN/part-000017     a part of a shard's snapshot
//	CLUSTER/shards/CHAIN/base            the snapshot's manifest; written after all parts
//	CLUSTER/shards/CHAIN/log-FIRST-LAST  a segment: entries of the shard's log behind the snapshot
//	CLUSTER/backups/ID                   a backup: a cut, which names a chain and a log index for each shard; written last
//	CLUSTER/cuts/ID/TIME                 later cuts on the chains of that backup
//	CLUSTER/jobs/ID                      a backup that is being taken
//
// Every object is written whole or not at all, holds its own name and a checksum, and is encrypted where there are keys.
// cluster/backup/DESIGN.md has the invariants.
package archive
