// Package prescriptions is the rules of the electronic prescription service: from
// the order over its release, dispensing and claim to its deletion (contract
// services.md, section 2).
//
// Contract: rules over values. What a message may do is the table of machine.go, in
// the codes of the contract, and nothing changes an issue but by a row of it. A rule is
// given a Reader, one shard at one position, a checked message (command.go) and the
// time; it returns a Decision or a Refusal. A prescription is one record with its
// person, log included (Prescription); what was sent is kept beside it. Service runs
// the rules over a cluster, which it knows as Shards: who owns an id is found out in
// the shard of the id, everything else is decided in that of the person. Due is what
// happens without a message. Audit holds a log against the table.
//
// Nothing here knows FHIR, but where a Patient says that somebody has died: messages are
// read and answered by package message. Nothing has a clock, a goroutine or a socket;
// everything is safe for concurrent use but a Prescription, which is used by one
// goroutine. No error names anybody.
package prescriptions
