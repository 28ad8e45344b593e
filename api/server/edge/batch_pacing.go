package edge

import (
	"context"
	"slices"
	"time"

	"vertebra/cluster/admission"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

const (
	// loadCost estimates the CPU time to propose, replicate and audit a record that is loaded as part of a group, and
	// singleLoadCost the whole cost of a record that needs a transaction of its own.
	loadCost, singleLoadCost = 30 * time.Microsecond, 500 * time.Microsecond
	// maxRuleWait bounds the wait after a load's rule, during which other writes to the group's patients wait too.
	maxRuleWait = 10 * time.Millisecond
)

// classify marks the tasks of a batch as background work if all of them load records. Any other batch is a request.
func (s *batches) classify(tasks []task) {
	if slices.ContainsFunc(tasks, func(t task) bool { return t.Load == nil && t.Err == nil }) {
		s.edge.scheduler.NoteRequest()
		return
	}
	for i := range tasks {
		tasks[i].background = true
	}
}

// admitBatch waits until a stream's batch of writes may be parsed. The caller's session may end during the wait, so it
// then authenticates the caller again. The place must be left even after an error.
func (s *batches) admitBatch(ctx context.Context, application string, f base.Freshness) (*admission.Place, error) {
	place, err := s.edge.writes.batches.Wait(ctx, application, 1)
	if err == nil && place.Waited() {
		err = s.identifyAgain(ctx, f)
	}
	return place, err
}

// admitLoad waits until a group of loaded records may begin, or ctx ends. The caller calls done after the group.
func (s *batches) admitLoad(ctx context.Context, records int) (done func()) {
	select {
	case s.edge.loadGroups <- struct{}{}:
		_ = s.edge.scheduler.Spend(ctx, background.Load, time.Duration(records)*loadCost) // the group checks ctx itself
		return func() { <-s.edge.loadGroups }
	case <-ctx.Done():
		return func() {}
	}
}

// pacedAsk returns the transaction of a task. If the task is background work, its rule draws on the scheduler.
func (s *batches) pacedAsk(ctx context.Context, t *task) Transaction {
	ask := t.decision.Transaction
	rule := ask.Rule
	if t.background && s.edge.scheduler.Pacing() {
		ask.Rule = func(r record.Reader) (record.Mutation, error) {
			began := time.Now()
			m, err := rule(r)
			_ = s.edge.scheduler.SpendWithin(ctx, background.Load, time.Since(began), maxRuleWait)
			return m, err
		}
	}
	return ask
}
