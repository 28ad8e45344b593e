package consensus

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// askVote opens one of three replicas, requests its vote and closes it. It returns the log after a power loss, and
// whether the vote was granted.
func askVote(t *testing.T, log *memoryLog, candidate string, term uint64) (after *memoryLog, given bool) {
	t.Helper()
	servers := []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c"}}
	_, voter := raft.NewInmemTransport("a")
	g, err := Open(Config{Group: 1, ServerID: "a", Address: "a", Log: log, Machine: &ledger{}, Transport: voter, Bootstrap: servers})
	must(t, err)
	address, asker := raft.NewInmemTransport(raft.ServerAddress(candidate))
	asker.Connect("a", voter)
	request := &raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(candidate), Addr: asker.EncodePeer(raft.ServerID(candidate), address)},
		Term:      term, LastLogIndex: 100, LastLogTerm: term - 1,
	}
	var resp raft.RequestVoteResponse
	must(t, asker.RequestVote("a", "a", request, &resp))
	after = log.crash()
	closeGroup(t, g)
	return after, resp.Granted
}

// A node that persists its term but not its vote could vote twice and elect two leaders. The second case injects that
// bug.
func TestAVoteOutlivesALossOfPower(t *testing.T) {
	for forgets, twice := range map[string]bool{"": false, "raft/LastVote": true} {
		synctest.Test(t, func(t *testing.T) {
			log := newMemoryLog()
			log.forgets = forgets
			log, given := askVote(t, log, "b", 7)
			if !given {
				t.Fatal("the vote was not given at all")
			}
			if term, err := (stableStore{log}).GetUint64([]byte(raftCurrentTerm)); err != nil || term != 7 {
				t.Fatalf("term %d is on disk: %v", term, err)
			}
			if log, given = askVote(t, log, "c", 7); given != twice {
				t.Errorf("forgets %q: the other candidate of the term got a vote: %v", forgets, given)
			}
			if _, given = askVote(t, log, "c", 8); !given {
				t.Errorf("forgets %q: no vote in the next term", forgets)
			}
		})
	}
}
