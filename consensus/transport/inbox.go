package transport

import (
	"bytes"
	"slices"

	"github.com/hashicorp/raft"
)

// feedRaft passes the messages in the inbox to raft, in order, until the group closes. While raft is busy, it joins
// consecutive appends. Raft syncs each append, so a follower with a slow disk would otherwise fall ever farther behind.
func (g *Group) feedRaft() {
	var next raft.RPC
	for g.ctx.Err() == nil {
		if next.Command != nil {
			next = g.offer(next)
			continue
		}
		select {
		case next = <-g.inbox:
		case <-g.closed:
		}
	}
}

// offer passes a message to raft, together with the appends that continue it and arrive before raft is ready. It
// returns the first message that it could not join, if any.
func (g *Group) offer(first raft.RPC) (next raft.RPC) {
	run := appendRun{rpc: first}
	var inbox <-chan raft.RPC
	if req, ok := first.Command.(*raft.AppendEntriesRequest); ok && len(req.Entries) > 0 {
		inbox = g.inbox
	}
	for {
		consumer := g.consumer
		if len(inbox) > 0 {
			consumer = nil // first join the messages that already wait
		}
		select {
		case rpc := <-inbox:
			if !run.join(rpc, g.node.config.Limits) {
				next, inbox = rpc, nil
			}
		case consumer <- run.rpc:
			run.respond(g.closed)
			return next
		case <-g.closed:
			return next
		}
	}
}

// appendRun is a sequence of appends from one leader in one term, which raft handles as one.
//
// Each gets the response to the whole. Success means that the log matches the leader's through the last entry, which
// covers them all. A failure only makes the leader send them again.
type appendRun struct {
	rpc raft.RPC
	// The remaining fields are set once a second append has joined.
	response chan raft.RPCResponse
	senders  []chan<- raft.RPCResponse
}

// join adds a message to a run that has entries, and reports whether it could.
func (r *appendRun) join(rpc raft.RPC, limits Limits) bool {
	whole := r.rpc.Command.(*raft.AppendEntriesRequest)
	req, isAppend := rpc.Command.(*raft.AppendEntriesRequest)
	if !isAppend || !continues(whole, req) || len(r.senders) >= limits.Inbox {
		return false
	}
	entries := slices.Concat(whole.Entries, req.Entries)
	if part, _ := cutPart(entries, limits.PartBytes); len(part) < len(entries) {
		return false
	}
	if r.response == nil {
		r.response = make(chan raft.RPCResponse, 1)
		r.senders = append(r.senders, r.rpc.RespChan)
		r.rpc.RespChan = r.response
	}
	r.senders = append(r.senders, rpc.RespChan)
	whole.Entries = entries
	whole.LeaderCommitIndex = max(whole.LeaderCommitIndex, req.LeaderCommitIndex)
	return true
}

// continues reports whether next has the entries that follow those of first, or only commits entries up to their end.
func continues(first, next *raft.AppendEntriesRequest) bool {
	if next.Term != first.Term || !bytes.Equal(next.ID, first.ID) || isHeartbeat(next) {
		return false
	}
	last := first.Entries[len(first.Entries)-1]
	if len(next.Entries) == 0 && next.PrevLogEntry < last.Index {
		return true
	}
	return next.PrevLogEntry == last.Index && next.PrevLogTerm == last.Term
}

// respond waits for raft's response to joined appends, and passes it to their senders, whose channels are buffered.
func (r *appendRun) respond(closed <-chan struct{}) {
	if r.response == nil {
		return
	}
	select {
	case resp := <-r.response:
		for _, sender := range r.senders {
			sender <- resp
		}
	case <-closed:
	}
}
