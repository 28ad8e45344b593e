package transport

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"
)

// termQuery asks a peer for the terms of some groups. Its results are valid once done is closed.
type termQuery struct {
	groups []uint32
	terms  []termResult // parallel to groups
	err    error
	done   chan struct{}
}

// termResult is the result of a term query for one group.
type termResult struct {
	term  uint64
	known bool
}

// CurrentTerm implements consensus.TermPeers. It returns the term of a remote replica, read after the call began. All
// queries waiting when a round starts share one message. A query that arrives while the maximum number of rounds is in
// flight joins the next round. [ErrUnknownGroup] means that the node responded but has no such replica.
func (n *Node) CurrentTerm(ctx context.Context, group uint32, id, address string) (uint64, error) {
	results, err := n.queryTerms(ctx, []uint32{group}, id, address)
	if err != nil {
		return 0, err
	}
	if !results[0].known {
		return 0, ErrUnknownGroup
	}
	return results[0].term, nil
}

// CurrentTerms is like CurrentTerm for several groups. The term is 0 for a group of which the node has no replica. The
// caller must not modify groups afterwards.
func (n *Node) CurrentTerms(ctx context.Context, groups []uint32, id string) ([]uint64, error) {
	results, err := n.queryTerms(ctx, groups, id, "")
	if err != nil {
		return nil, err
	}
	terms := make([]uint64, len(results))
	for i, r := range results {
		if r.known {
			terms[i] = r.term
		}
	}
	return terms, nil
}

func (n *Node) queryTerms(ctx context.Context, groups []uint32, id, address string) ([]termResult, error) {
	p, err := n.peer(raft.ServerID(id))
	if err != nil {
		return nil, err
	}
	p.hint(raft.ServerAddress(address))
	s, err := p.connect(ctx)
	if err != nil {
		return nil, err
	}
	q := &termQuery{groups: groups, done: make(chan struct{})}
	if err := s.queue.ask(q); err != nil {
		return nil, err
	}
	select {
	case <-q.done:
		return q.terms, q.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func failTerms(round []*termQuery, err error) {
	for _, q := range round {
		q.err = err
		close(q.done)
	}
}

// distinctGroups returns the groups of a round, each once, and the position of each in that list. The positions are nil
// for a round of one query, which lists its groups in its own order.
func distinctGroups(round []*termQuery) (groups []uint32, positions map[uint32]int) {
	if len(round) == 1 {
		return round[0].groups, nil
	}
	positions = make(map[uint32]int, len(round[0].groups))
	for _, q := range round {
		for _, g := range q.groups {
			if _, listed := positions[g]; !listed {
				positions[g], groups = len(groups), append(groups, g)
			}
		}
	}
	return groups, positions
}

// appendTermRound appends the frame that asks for the groups of a round.
func (s *session) appendTermRound(buf []byte, round []*termQuery) []byte {
	groups, positions := distinctGroups(round)
	id, err := s.calls.add(s.deadline(), func(f frame, err error) {
		s.queue.roundOver()
		var results []termResult
		if err = f.checkResponse(kindTermsResponse, err); err == nil {
			results, err = decodeTermResults(f.body, len(groups))
		}
		if err != nil {
			failTerms(round, err)
			return
		}
		for _, q := range round {
			q.terms = results
			if positions != nil {
				q.terms = make([]termResult, len(q.groups))
				for i, g := range q.groups {
					q.terms[i] = results[positions[g]]
				}
			}
			close(q.done)
		}
	})
	if err != nil {
		failTerms(round, err)
		return buf
	}
	s.node.count.framesOut.Add(1)
	s.node.count.termRounds.Add(1)
	s.node.count.termQuestions.Add(int64(len(groups)))
	from := len(buf)
	buf = appendUints(beginFrame(buf, kindTerms, 0, id), uint64(len(groups)))
	for _, g := range groups { // the response uses the same order
		buf = appendUints(buf, uint64(g))
	}
	return endFrame(buf, from)
}

func (s *session) deadline() time.Time { return time.Now().Add(s.node.config.Timing.Response) }

// receiveTerms responds to a term query inline. The response holds a (known, term) pair for each group, in request
// order.
func (s *session) receiveTerms(f frame) error {
	b := body{rest: f.body}
	count := b.count(1)
	buf := beginFrame(s.node.buffer(), kindTermsResponse, 0, f.id)
	for range count {
		group, term, ok := b.group(), uint64(0), false
		if s.node.config.Term != nil {
			term, ok = s.node.config.Term(group)
		}
		buf = binary.AppendUvarint(appendBool(buf, ok), term)
	}
	if err := b.end(); err != nil {
		return err
	}
	_ = s.push(endFrame(buf, 0), urgent)
	return nil
}

// decodeTermResults decodes the results for count groups.
func decodeTermResults(data []byte, count int) ([]termResult, error) {
	b := body{rest: data}
	results := make([]termResult, count)
	for i := range results {
		results[i].known = b.bool()
		results[i].term = b.uint()
	}
	return results, b.end()
}
