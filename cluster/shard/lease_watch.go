package shard

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/consensus/pacing"
)

// holdersTimeout is the timeout of CallHolders, which bounds the calls in flight to a silent voter.
const holdersTimeout = time.Second

// holdersQuery gives a voter the objections of a shard's leader, and asks for its holders.
type holdersQuery struct {
	Shard      base.ShardID            `json:"shard"`
	Term       uint64                  `json:"term"`
	Objections []leasepolicy.Objection `json:"objections,omitempty"`
	// replica is the leader, and match the voter's match index before the query was sent.
	replica *Replica
	match   uint64
}

// holderWatch reviews the leaders that wait for a holder, and sends their queries in one message to each voter. A
// blocked shard sends no entries, so no acknowledgement would report that a promise has ended.
type holderWatch struct {
	host *Host

	mu  sync.Mutex
	due []*Replica // if it is not empty, a goroutine is waiting to take it
}

// add reviews a leader once, within [leasepolicy.ObjectionInterval].
func (w *holderWatch) add(r *Replica) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.due = append(w.due, r)
	if len(w.due) == 1 {
		w.host.Background.Run(w.run)
	}
}

func (w *holderWatch) run() {
	h := w.host
	if !pacing.SleepOn(h.Background.Ctx, h.Clock.Base, leasepolicy.ObjectionInterval) {
		return
	}
	w.mu.Lock()
	leaders := w.due
	w.due = nil
	w.mu.Unlock()
	byVoter := map[raft.ServerID][]holdersQuery{}
	for _, r := range leaders {
		query, needed := r.AsLeader.Gate.review()
		if !needed {
			continue
		}
		h.voter.heed(r.ID, query.Objections)
		voters, _ := r.Group().Membership.Voters()
		for _, voter := range voters {
			query.replica, query.match = r, r.AsLeader.Matches.In(query.Term, voter)
			if query.match > 0 { // neither the leader, nor a voter that it has never reached
				byVoter[voter] = append(byVoter[voter], query)
			}
		}
	}
	for voter, queries := range byVoter {
		h.Background.Run(func() { w.ask(voter, queries) })
	}
}

// ask sends queries to a voter.
func (w *holderWatch) ask(voter raft.ServerID, queries []holdersQuery) {
	ctx, cancel := context.WithTimeout(w.host.Background.Ctx, holdersTimeout)
	defer cancel()
	var lists []lease.Holders
	err := w.host.CallJSON(ctx, string(voter), rpc.CallHolders, queries, &lists)
	if err != nil {
		return // the next review asks again
	}
	for i, q := range queries[:min(len(queries), len(lists))] {
		q.replica.AsLeader.Gate.noteHolders(voter, q.Term, q.match, lists[i])
		q.replica.AdvanceVisible()
	}
}

// HandleHolders handles CallHolders. It ignores a leader that has been deposed.
func (t *Table) HandleHolders(body []byte) ([]byte, error) {
	return rpc.HandleJSON(body, func(queries []holdersQuery) ([]lease.Holders, error) {
		lists := make([]lease.Holders, len(queries))
		for i, q := range queries {
			r := t.ShardByID(q.Shard).Running()
			if r == nil || r.Group().Term() != q.Term {
				lists[i].Unknown = true
				continue
			}
			t.Host.voter.heed(q.Shard, q.Objections)
			lists[i] = t.Host.voter.holders(q.Shard)
		}
		return lists, nil
	})
}
