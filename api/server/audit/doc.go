// Package audit implements the tamper-evident log of accesses to patient data. Each node appends to its own [Log],
// which [Verify] checks. Entries are then stored in the patients' shards in a [Block], and presented as FHIR
// AuditEvents by [AppendEvent].
//
// A log is a directory of segments, each a sequence of frames. The frames form a SHA-256 hash chain, so a removed,
// changed, moved or inserted frame can be located. Checkpoints signed with the node's key prevent an attacker from
// rebuilding the chain. Entries are encrypted with AES-256-GCM, using a cluster secret that is not in the directory.
// Outside the ciphertext, patients appear only as keyed hashes.
//
// The replicated entries have a chain of their own. Old blocks are packed into a [Volume], and a signed [Link] adds
// each volume to the chain of its home.
//
// The package does not use the network, and reaches files only through [FS].
package audit
