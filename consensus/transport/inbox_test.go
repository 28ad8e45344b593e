package transport

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestWaitingAppendsAreJoined(t *testing.T) {
	// after returns an append that commits prev, and continues the log from there.
	after := func(term, prev, entries uint64) *raft.AppendEntriesRequest {
		req := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: prev, PrevLogTerm: 1, LeaderCommitIndex: prev}
		for i := range entries {
			req.Entries = append(req.Entries, &raft.Log{Index: prev + 1 + i, Term: term, Data: make([]byte, 50<<10)})
		}
		return req
	}
	for name, test := range map[string]struct {
		waiting []any
		want    string // each append as previous index+entries/commit index
	}{
		"consecutive":       {[]any{after(1, 1, 1), after(1, 2, 2), after(1, 4, 1)}, " 1+4/4"},
		"commits between":   {[]any{after(1, 1, 2), after(1, 2, 0), after(1, 3, 1), after(1, 4, 0)}, " 1+3/4"},
		"a commit too far":  {[]any{after(1, 1, 1), after(1, 3, 0)}, " 1+1/1 3+0/3"},
		"a gap":             {[]any{after(1, 1, 1), after(1, 3, 1), after(1, 4, 1)}, " 1+1/1 3+2/4"},
		"sent again":        {[]any{after(1, 1, 2), after(1, 1, 2)}, " 1+2/1 1+2/1"},
		"another term":      {[]any{after(1, 1, 1), after(2, 2, 1)}, " 1+1/1 2+1/2"},
		"too large":         {[]any{after(1, 1, 3), after(1, 4, 3)}, " 1+3/1 4+3/4"},
		"a vote in between": {[]any{after(1, 1, 1), &raft.RequestVoteRequest{}, after(1, 2, 1)}, " 1+1/1 vote 2+1/2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestCluster(t, "a")
			defer c.close()
			g, _ := c.open("a").node.Group(1)
			responses := make(chan raft.RPCResponse, len(test.waiting))
			for _, command := range test.waiting {
				g.deliver(raft.RPC{Command: command, RespChan: responses})
			}
			got := ""
			for synctest.Wait(); len(responses) < len(test.waiting); synctest.Wait() {
				rpc := <-g.Consumer()
				if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
					got += fmt.Sprintf(" %d+%d/%d", req.PrevLogEntry, len(req.Entries), req.LeaderCommitIndex)
				} else {
					got += " vote"
				}
				rpc.Respond(nil, nil)
			}
			if got != test.want {
				t.Errorf("%s: raft receives%s, want%s", name, got, test.want)
			}
		})
	}
}
