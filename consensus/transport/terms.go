package transport

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"
)

// termResult is the result of a term query for one group.
type termResult struct {
	term uint64
	err  error
}

// CurrentTerm implements consensus.TermPeers. It returns the term of a remote replica, read after the call began. All
// queries waiting when a round starts share one message. A query that arrives while the maximum number of rounds is in
// flight joins the next round. [ErrUnknownGroup] means that the node responded but has no such replica.
func (n *Node) CurrentTerm(ctx context.Context, group uint32, id, address string) (uint64, error) {
	p, err := n.peer(raft.ServerID(id))
	if err != nil {
		return 0, err
	}
	p.hint(raft.ServerAddress(address))
	s, err := p.connect(ctx)
	if err != nil {
		return 0, err
	}
	answer := make(chan termResult, 1)
	if err := s.queue.ask(group, answer); err != nil {
		return 0, err
	}
	select {
	case a := <-answer:
		return a.term, a.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func failTerms(round map[uint32][]chan<- termResult, err error) {
	for _, waiting := range round {
		for _, w := range waiting {
			w <- termResult{err: err}
		}
	}
}

// appendTermRound appends the frame that asks for the groups of a round.
func (s *session) appendTermRound(buf []byte, round map[uint32][]chan<- termResult) []byte {
	groups := make([]uint32, 0, len(round))
	for g := range round {
		groups = append(groups, g)
	}
	id, err := s.calls.add(s.deadline(), func(f frame, err error) {
		s.queue.roundOver()
		var answers []termResult
		if err = f.checkResponse(kindTermsResponse, err); err == nil {
			answers, err = decodeTermResults(f.body, len(groups))
		}
		if err != nil {
			failTerms(round, err)
			return
		}
		for i, g := range groups {
			for _, w := range round[g] {
				w <- answers[i]
			}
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
	answers := make([]termResult, count)
	for i := range answers {
		known, term := b.bool(), b.uint()
		answers[i].term = term
		if !known {
			answers[i] = termResult{err: ErrUnknownGroup}
		}
	}
	return answers, b.end()
}
