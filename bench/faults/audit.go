package faults

import (
	"bytes"
	"context"
	"sync"
	"time"

	"vertebra/bench/call"
)

// auditPatience is how long a healed cluster may take to respond for one patient.
const auditPatience = 20 * time.Second

// audit heals the cluster, compares the replicas and reads every patient through every node. The reads join the
// histories, so a lost acknowledged write makes its history non-linearizable.
func (l *load) audit(ctx context.Context) {
	err := l.lab.comeBack(ctx)
	for _, crash := range l.lab.crashes() {
		l.find(nodeEnded, nil, "%v", crash)
	}
	if err != nil {
		l.find(notHealed, nil, "%v", err)
		return
	}
	if l.lab.can.operator {
		differ, err := l.lab.compareReplicas(ctx)
		if err != nil {
			l.find(notHealed, nil, "%v", err)
		}
		for _, d := range differ {
			l.find(replicasDiffer, nil, "%s", d)
		}
	}
	l.readAll(ctx)
}

// readAll reads every patient through every node, and compares the results.
func (l *load) readAll(ctx context.Context) {
	everybody := l.subjects.everybody()
	bodies := make([][][]byte, len(l.lab.nodes))
	var auditing sync.WaitGroup
	for i, n := range l.lab.nodes {
		auditing.Go(func() { bodies[i] = l.auditThrough(ctx, i, n, everybody) })
	}
	auditing.Wait()
	for i, s := range everybody {
		if s.unsettled() {
			continue // an open write may still take effect
		}
		for n := 1; n < len(bodies); n++ {
			if !bytes.Equal(bodies[n][i], bodies[0][i]) {
				l.find(replicasDiffer, s, "%s and %s have different records", l.lab.nodes[0].id, l.lab.nodes[n].id)
			}
		}
	}
}

// auditThrough reads every patient through one node, and returns that node's copy of each record.
func (l *load) auditThrough(ctx context.Context, number int, n *node, everybody []*subject) (bodies [][]byte) {
	w := l.newWorker(l.config.Clients*len(l.lab.nodes) + 1 + number)
	defer w.Close()
	w.home = n
	for _, s := range everybody {
		shown := l.insist(ctx, s, func() (call.Answer, bool) { return w.read(ctx, s) })
		if shown.Version() < s.newest().version {
			l.find(acknowledgedLost, s, "%s has version %d, and %d was shown", n.id, shown.Version(), s.newest().version)
		}
		if family := familyOf(shown.Body); family != "" {
			l.insist(ctx, s, func() (a call.Answer, ok bool) { return a, w.searchFor(ctx, s, family) })
			l.insist(ctx, s, func() (a call.Answer, ok bool) { return a, w.searchFor(ctx, s, withWildcard(family)) })
		}
		// A read at a position is served by the node's own replica, if it has one.
		own := l.insist(ctx, s, func() (call.Answer, bool) { return w.readPositioned(ctx, s) })
		bodies = append(bodies, own.Body)
	}
	return bodies
}

// insist retries ask until it succeeds. A timeout is a finding.
func (l *load) insist(ctx context.Context, s *subject, ask func() (call.Answer, bool)) call.Answer {
	limit := l.now() + auditPatience
	for {
		a, ok := ask()
		if ok {
			return a
		}
		if l.now() > limit || wait(ctx, retryPause) != nil {
			l.find(notHealed, s, "no answer within %v of healing", auditPatience)
			return a
		}
	}
}

func (s *subject) unsettled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open > 0
}
