package edge

import (
	"context"
	"slices"

	"vertebra/api/framework/service"
	"vertebra/api/server/tokens"
	"vertebra/cluster/base"
)

// forAuthentication returns the context in which the caller of a request is authenticated. Only a read that accepts
// stale data may rely on revocations that are out of date.
func forAuthentication(ctx context.Context, of class) context.Context {
	if of == classBounded {
		return tokens.ForStaleRead(ctx)
	}
	return ctx
}

// admitAfterPause admits a request again if a permission may have ended during a pause. It reports whether the request
// must then be repeated, because it may have had rights that the caller has lost.
func (s *serviceHost) admitAfterPause(ctx context.Context, c *call, o service.Operation) (again bool, err error) {
	passes, err := c.pauses.Close(ctx)
	if err != nil {
		return false, err
	}
	if passes {
		return false, nil
	}
	return true, s.admit(ctx, c, o)
}

// identifyWrites authenticates the caller again if a batch that accepts stale data contains writes, and rejects the
// writes if that fails.
func (s *batches) identifyWrites(ctx context.Context, f base.Freshness, tasks []task) {
	isWrite := func(t task) bool { return t.Writes && t.Err == nil }
	if f.Level == base.Linearizable || !slices.ContainsFunc(tasks, isWrite) {
		return
	}
	if err := s.identifyAgain(ctx, base.Freshness{}); err != nil {
		for i := range tasks {
			if isWrite(tasks[i]) {
				tasks[i].reject(err)
			}
		}
	}
}

// freshnessOfAll returns the freshness that some tasks of one batch need together. There must be at least one index.
func freshnessOfAll(tasks []task, indexes []int) base.Freshness {
	if slices.ContainsFunc(indexes, func(i int) bool { return tasks[i].Writes }) {
		return base.Freshness{}
	}
	return tasks[indexes[0]].call.freshness
}
