// Package alias keeps record IDs unique across shards. A record is stored with its patient, but an ID that a client
// chose does not identify the patient. An alias, stored in the slot that the ID hashes to, points to the patient.
//
// The alias is written before the record, in a separate transaction unless both are in one shard. Despite crashes, lost
// responses and delayed proposals, an ID never has more than one record, and its alias always points to that record.
// DESIGN.md explains the protocol.
//
// A service describes the record in a [CreateSpec], and passes its [Placement] to service.Store.RunProcedure. The types of
// this package are not safe for concurrent use.
package alias
