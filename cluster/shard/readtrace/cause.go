package readtrace

// Cause is what a request waits for. The values are part of the wire format, so add new ones at the end. While waits
// overlap, the time counts for the greatest cause.
type Cause uint8

const (
	// Unaccounted is the time outside all waits, in which the request ran or could have run.
	Unaccounted Cause = iota
	// Peer is a call to another node, less the time that the node reports.
	Peer
	// Confirmation is the confirmation of the leader, for a read without a lease.
	Confirmation
	// Replication lasts until a majority has stored a write and the leader has applied it.
	Replication
	// LeaseHolders lasts from then until the write is visible, which needs every holder of a read lease.
	LeaseHolders
	// Conflict is another write to the same records.
	Conflict
	// CatchUp is a replica that is behind its leader.
	CatchUp
	// Resharding is a split or merge.
	Resharding
	// Election is a leader that does not respond, or the wait for a new one.
	Election
	// SearchIndex is a search index that is behind the records.
	SearchIndex
	// SearchSlot is the queue of expensive searches.
	SearchSlot
	// Store is the reading of blocks that are not cached.
	Store
	// Disk is a stalled write to the raft log.
	Disk
	// Admission is the queue in which a request waits before it starts.
	Admission
	// AuditLog is the writing of the request's audit entry.
	AuditLog

	// Causes is the number of causes.
	Causes
)

var causeNames = [Causes]string{
	Unaccounted: "unaccounted", Peer: "peer", Confirmation: "confirmation", Replication: "replication",
	LeaseHolders: "lease_holders", Conflict: "conflict", CatchUp: "catch_up", Resharding: "resharding",
	Election: "election", SearchIndex: "search_index", SearchSlot: "search_slot", Store: "store", Disk: "disk",
	Admission: "admission", AuditLog: "audit_log",
}

// String returns the name of the cause in logs and metrics.
func (c Cause) String() string { return causeNames[c] }
