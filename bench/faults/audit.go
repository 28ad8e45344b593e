package faults

import (
	"bytes"
	"context"
	"sync"
	"time"

	"vertebra/bench/call"
)

// AuditTimeout is how long a healed cluster may take to respond for one patient.
const AuditTimeout = 20 * time.Second

// Audit heals the cluster, compares the replicas and reads every patient through every node. The reads join the
// histories, so a lost acknowledged write makes its history non-linearizable.
func (l *Workload) Audit(ctx context.Context) {
	err := l.Lab.Recover(ctx)
	for _, crash := range l.Lab.Crashes() {
		l.AddFinding(nodeCrashed, nil, "%v", crash)
	}
	if err != nil {
		l.AddFinding(notHealed, nil, "%v", err)
		return
	}
	differ, err := l.Lab.CompareReplicas(ctx)
	if err != nil {
		l.AddFinding(notHealed, nil, "%v", err)
	}
	for _, d := range differ {
		l.AddFinding(replicasDiffer, nil, "%s", d)
	}
	l.readAll(ctx)
}

// readAll reads every patient through every node, and compares the results.
func (l *Workload) readAll(ctx context.Context) {
	everybody := l.subjects.list()
	bodies := make([][][]byte, len(l.Lab.Nodes))
	var auditing sync.WaitGroup
	for i, n := range l.Lab.Nodes {
		auditing.Go(func() { bodies[i] = l.auditThrough(ctx, i, n, everybody) })
	}
	auditing.Wait()
	for i, s := range everybody {
		if s.unsettled() {
			continue // an open write may still take effect
		}
		for n := 1; n < len(bodies); n++ {
			if !bytes.Equal(bodies[n][i], bodies[0][i]) {
				l.AddFinding(replicasDiffer, s, "%s and %s have different records", l.Lab.Nodes[0].ID, l.Lab.Nodes[n].ID)
			}
		}
	}
}

// auditThrough reads every patient through one node, and returns that node's copy of each record.
func (l *Workload) auditThrough(ctx context.Context, number int, n *Node, everybody []*Subject) (bodies [][]byte) {
	w := l.NewWorker(l.Config.Clients*len(l.Lab.Nodes) + 1 + number)
	defer w.Close()
	w.Home = n
	for _, s := range everybody {
		shown := l.retry(ctx, s, func() (call.Response, bool) { return w.read(ctx, s) })
		if shown.Version() < s.Newest().Version {
			l.AddFinding(acknowledgedLost, s, "%s has version %d, and %d was shown", n.ID, shown.Version(), s.Newest().Version)
		}
		if family := FamilyOf(shown.Body); family != "" {
			l.retry(ctx, s, func() (a call.Response, ok bool) { return a, w.searchFor(ctx, s, family) })
			l.retry(ctx, s, func() (a call.Response, ok bool) { return a, w.searchFor(ctx, s, withWildcard(family)) })
		}
		// A read at a position is served by the node's own replica, if it has one.
		own := l.retry(ctx, s, func() (call.Response, bool) { return w.readPositioned(ctx, s) })
		bodies = append(bodies, own.Body)
	}
	return bodies
}

// retry retries ask until it succeeds. A timeout is a finding.
func (l *Workload) retry(ctx context.Context, s *Subject, ask func() (call.Response, bool)) call.Response {
	limit := l.now() + AuditTimeout
	for {
		a, ok := ask()
		if ok {
			return a
		}
		if l.now() > limit || Sleep(ctx, RetryDelay) != nil {
			l.AddFinding(notHealed, s, "no response within %v of healing", AuditTimeout)
			return a
		}
	}
}

func (s *Subject) unsettled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open > 0
}
