package consensus

import "github.com/hashicorp/raft"

// ScreenAppend removes from an append the entries that the local snapshot covers, if the log no longer has the entry
// before them. The transport must call it for every append. It does not block.
//
// A leader repeats entries whose acknowledgement was lost. Raft rejects them once the follower has compacted them, so
// the leader would go back ever further, and then offer a snapshot that is older than the follower's.
func (h *history) ScreenAppend(request *raft.AppendEntriesRequest) {
	index, term := h.snapshots.last()
	last := request.PrevLogEntry + uint64(len(request.Entries))
	if request.PrevLogEntry >= index || last == 0 { // last is 0 in a heartbeat
		return
	}
	if first, _ := h.logs.FirstIndex(); max(request.PrevLogEntry, 1) >= first {
		return
	}
	if last >= index {
		// Raft compares the term of the last covered entry, and that vouches for those before it.
		covered := index - request.PrevLogEntry
		request.PrevLogEntry, request.PrevLogTerm = index, request.Entries[covered-1].Term
		request.Entries = request.Entries[covered:]
		return
	}
	lastTerm := request.PrevLogTerm
	if len(request.Entries) > 0 {
		lastTerm = request.Entries[len(request.Entries)-1].Term
	}
	// Entries of the snapshot's term are the same everywhere, and a leader commits none by a match in an earlier term.
	if lastTerm <= term {
		request.PrevLogEntry, request.PrevLogTerm, request.Entries = index, term, nil
	}
}
