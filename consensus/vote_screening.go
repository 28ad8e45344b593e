package consensus

import "github.com/hashicorp/raft"

// ScreenVoteRequest adjusts a vote request before raft receives it. The transport must call it for every vote and pre-vote request.
// It makes two corrections.
//
// First, it allows a vote for an unknown candidate with a more up-to-date log, which may contain the entry that made it
// a voter. Unlike the Raft paper, the library rejects candidates outside its latest configuration, so a group that grew
// from two voters to three could not elect a leader after losing the only server that knew of the third. Only the ID
// used for that check is changed; raft still compares logs and records its vote by address. Other unknown candidates
// are still rejected, so that a removed server cannot disrupt the group.
//
// Second, it denies a pre-vote to a candidate that lacks or contradicts locally committed entries. After a disk
// rollback such a candidate can have the newest log, and as leader it would force the majority to rebuild, leaving too
// few voters. The function tail fetches the candidate's log up to an index, once per election. If it is nil, this check
// is skipped.
func (h *history) ScreenVoteRequest(request any, tail func(candidate string, upTo uint64) (Tail, error)) {
	switch q := request.(type) {
	case *raft.RequestVoteRequest:
		h.allowUnknownCandidate(&q.RPCHeader, electionState{LastTerm: q.LastLogTerm, Last: q.LastLogIndex})
	case *raft.RequestPreVoteRequest:
		if tail != nil && !h.follows(string(q.ID), electionState{LastTerm: q.LastLogTerm, Last: q.LastLogIndex}, tail) {
			q.LastLogTerm, q.LastLogIndex = 0, 0
		}
		h.allowUnknownCandidate(&q.RPCHeader, electionState{LastTerm: q.LastLogTerm, Last: q.LastLogIndex})
	}
}

// follows reports whether the candidate's log is compatible with the locally committed entries. It skips the check and
// returns true if raft will reject the candidate anyway.
func (h *history) follows(candidate string, has electionState, tail func(candidate string, upTo uint64) (Tail, error)) bool {
	committed := h.committed()
	own := electionState{}
	var err error
	if own.LastTerm, own.Last, err = lastEntry(h.config.Log); err != nil {
		return false
	}
	if leader, _ := h.Leader(); leader != "" && leader != candidate || has.isBehind(own) || committed == 0 {
		return true
	}
	theirs, err := tail(candidate, committed)
	if err != nil || theirs.Last < committed {
		return false
	}
	differs, err := h.differs(theirs, committed)
	return err == nil && !differs
}

func (h *history) allowUnknownCandidate(candidate *raft.RPCHeader, has electionState) {
	now := h.servers.load()
	if !now.self {
		return
	}
	for _, id := range now.voterIDs {
		if string(id) == string(candidate.ID) {
			return
		}
	}
	var own electionState
	var err error
	if own.LastTerm, own.Last, err = lastEntry(h.config.Log); err == nil && own.isBehind(has) {
		candidate.ID = []byte(h.config.ServerID)
	}
}
