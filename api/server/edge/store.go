package edge

import (
	"context"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/server/pauses"
	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/storage/record"
)

// store implements service.Store.
type store struct {
	edge *Edge
	// If set, call is the request whose position the store advances.
	call *call
}

func (s *store) observe(p base.Position) {
	if s.call != nil {
		s.call.observe(p, 0)
	}
}

// View implements service.Store.
func (s *store) View(ctx context.Context, subject record.Subject, fn func(record.Reader) error) error {
	view, err := s.edge.cluster.View(ctx, subject, base.Freshness{})
	if err != nil {
		return err
	}
	defer view.Close()
	if s.call != nil {
		s.observe(view.Position())
	}
	return fn(view)
}

// within returns the freshness of data that may be up to age old.
func within(age time.Duration) base.Freshness {
	if age > 0 {
		return base.Recent(age)
	}
	return base.Freshness{}
}

// Within implements service.Store.
func (s *store) Within(age time.Duration) people.ViewFunc {
	return backend.ViewFunc(s.edge.cluster, within(age))
}

// Permissions implements service.Store.
func (s *store) Permissions(age time.Duration) people.ViewFunc {
	return pauses.Permissions(s.edge.cluster, age)
}

// Since implements service.Store.
func (s *store) Since(r record.Reader) people.ViewFunc {
	view, ok := r.(View)
	if !ok {
		return s.Within(0)
	}
	return backend.ViewFunc(s.edge.cluster, base.Freshness{Level: base.Positioned, Position: view.Position()})
}

// Update implements service.Store.
func (s *store) Update(ctx context.Context, subject record.Subject, fn txn.Func) error {
	_, err := s.UpdateOnce(ctx, subject, record.RequestID{}, fn)
	return err
}

// UpdateOnce implements service.Store.
func (s *store) UpdateOnce(ctx context.Context, subject record.Subject, request record.RequestID,
	fn txn.Func) (*record.Outcome, error) {
	decided, err := s.edge.cluster.Update(ctx, subject, request, s.edge.Rule(subject, fn))
	if err != nil {
		return nil, err
	}
	s.observe(decided.Position)
	if _, isPatient := fhir.ParseNumber(string(subject)); isPatient && decided.Replay != nil {
		err := s.View(ctx, subject, func(r record.Reader) error { return rejectErased(r, subject) })
		if service.Is[*base.RetryError](err) {
			return nil, base.ErrOutcomeUnknown // that error would imply that nothing has changed
		}
		if err != nil {
			return nil, err
		}
	}
	return decided.Replay, nil
}

// UpdateMany implements service.Store.
func (s *store) UpdateMany(ctx context.Context, updates []service.Update) error {
	asks := make([]Transaction, len(updates))
	for i, u := range updates {
		asks[i] = Transaction{Subject: u.Subject, Rule: s.edge.Rule(u.Subject, u.Func)}
	}
	for _, resp := range s.edge.cluster.UpdateAll(ctx, asks) {
		if resp.Err != nil {
			return resp.Err
		}
	}
	return nil
}

// RunProcedure implements service.Store.
func (s *store) RunProcedure(ctx context.Context, p alias.Procedure) error {
	for {
		step, more := p.Next(s.edge.cluster.Now())
		if !more {
			return nil
		}
		if step.Wait > 0 {
			if err := service.Pause(ctx, step.Wait); err != nil {
				return err
			}
		}
		stepCtx := ctx
		if step.Prepares {
			stepCtx = service.Preparing(ctx)
		}
		p.OnResult(s.UpdateOnce(stepCtx, step.Subject, step.Request, step.Func))
	}
}

// Search implements service.Store.
func (s *store) Search(ctx context.Context, q *index.Query) (service.SearchResult, error) {
	found, err := s.edge.cluster.Search(ctx, q, base.Freshness{})
	return searchResult(found), err
}

// SearchWithin implements service.Store.
func (s *store) SearchWithin(ctx context.Context, age time.Duration, q *index.Query) (service.SearchResult, error) {
	found, err := s.edge.cluster.Search(ctx, q, within(age))
	if errors.Is(err, base.ErrTooBroad) {
		return service.SearchResult{TooMany: true}, nil
	}
	return searchResult(found), err
}

func searchResult(found SearchResult) service.SearchResult {
	return service.SearchResult{
		Matches: found.Matches, TooMany: found.TooMany, Remote: found.Remote, Age: found.Age, Omitted: found.Omitted,
		View: func(ctx context.Context, subject record.Subject, fn func(record.Reader) error) error {
			view, err := found.View(ctx, subject)
			if err != nil {
				return err
			}
			defer view.Close()
			return fn(view)
		},
	}
}

// Rule is like txn.Rule, but also runs the hooks of all services. It converts a panic to an error, because the cluster
// may run the rule in a goroutine of its own.
func (e *Edge) Rule(subject record.Subject, fn txn.Func) func(record.Reader) (record.Mutation, error) {
	now := e.cluster.Now()
	return func(r record.Reader) (record.Mutation, error) {
		tx := txn.Begin(r, subject)
		return tx.End(service.RecoverPanic(func() error {
			if err := fn(tx); err != nil {
				return err
			}
			return e.runHooks(tx, now)
		}))
	}
}

// runHooks runs the Guard hooks of all services, and then their OnMutation hooks.
func (e *Edge) runHooks(tx *txn.Tx, now time.Time) error {
	for i := range e.services {
		if guard := e.services[i].Hooks.Guard; guard != nil {
			if err := guard(tx); err != nil {
				return err
			}
		}
	}
	return e.services.OnMutation(tx, now)
}

// OnMutation runs the OnMutation hooks of all services.
func (all Services) OnMutation(tx *txn.Tx, now time.Time) error {
	patients, err := people.Changes(tx)
	if err != nil {
		return err
	}
	for i := range all {
		if s := &all[i]; s.Hooks.OnMutation != nil {
			if err := s.Hooks.OnMutation(tx, patients, now); err != nil {
				return err
			}
		}
	}
	return nil
}
