package pauses

import (
	"context"
	"slices"
	"sync"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
)

// Check holds the look-ups on which one request relies. It is also the request's context, which saves an allocation. It
// is safe for concurrent use after Open.
type Check struct {
	context.Context
	writes bool

	mu   sync.Mutex
	open bool
	// proposed means that the request may have changed something, so it cannot be repeated.
	proposed bool
	reliance
}

// reliance holds the look-ups that a request has taken on trust.
type reliance struct {
	// If cluster is set, its outside clock must rule out a pause since watched.
	cluster backend.Cluster
	watched base.PauseMark
	// verdicts has one for each look-up that was made under suspicion, and index is the lowest of their marks' indexes.
	verdicts []*verdict
	index    uint64
}

// verdict is the result of a look-up's repetition. The other fields are set once done is closed.
type verdict struct {
	done   chan struct{}
	agrees bool
	err    error
}

type checkKey struct{}

// Open returns the context in which a request is authenticated and served.
func (c *Check) Open(ctx context.Context, writes bool) context.Context {
	c.Context, c.writes, c.open = ctx, writes, true
	return c
}

// Value implements [context.Context].
func (c *Check) Value(key any) any {
	switch {
	case key == checkKey{}:
		return c
	case key == base.PremiseKey{} && c.writes:
		return (*premise)(c)
	}
	return c.Context.Value(key)
}

// Postponing returns the check to which a look-up after a mark may leave the question of a pause, or nil if it must be
// settled first.
func Postponing(ctx context.Context, mark base.PauseMark) *Check {
	c, found := ctx.Value(checkKey{}).(*Check)
	if !found || c.writes && mark.Index == 0 { // a write cannot be taken back, and no leader could judge this one
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.open || c.proposed {
		return nil
	}
	return c
}

// IsWrite reports whether the request writes. Its look-ups must then see the index of their mark, and so use no cache.
func (c *Check) IsWrite() bool { return c.writes }

// Watch records a look-up after a mark that is watched.
func (c *Check) Watch(of backend.Cluster, mark base.PauseMark) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster == nil { // the first mark covers later ones
		c.cluster, c.watched = of, mark
	}
}

// repeatTimeout limits the repetition of a look-up. It is longer than a view takes to fail.
const repeatTimeout = 5 * time.Second

// Verify records a look-up after a mark that is suspected. It starts agrees, which must repeat the look-up linearizably and
// report whether the result is the same.
func (c *Check) Verify(mark base.PauseMark, agrees func(context.Context) (bool, error)) {
	v := &verdict{done: make(chan struct{})}
	go func() {
		defer close(v.done)
		// The request may fail and end first, so its context cannot be used.
		ctx, cancel := context.WithTimeout(context.Background(), repeatTimeout)
		defer cancel()
		v.err = service.RecoverPanic(func() (err error) {
			v.agrees, err = agrees(ctx)
			return err
		})
	}()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.verdicts) == 0 || mark.Index < c.index {
		c.index = mark.Index
	}
	c.verdicts = append(c.verdicts, v)
}

// Close reports whether the request's look-ups were right. It must be called before anything is disclosed. If it returns
// false, the request has changed nothing, and must be authenticated and served again.
func (c *Check) Close(ctx context.Context) (passes bool, err error) {
	c.mu.Lock()
	on, proposed := c.reliance, c.proposed
	c.open, c.reliance = false, reliance{}
	c.mu.Unlock()
	if proposed {
		return true, nil // a leader or Confirm has judged them
	}
	if on.cluster != nil && on.cluster.PausedSince(ctx, on.watched) {
		return false, nil
	}
	return allAgree(ctx, on.verdicts)
}

// allAgree waits for verdicts, until the first that does not agree.
func allAgree(ctx context.Context, verdicts []*verdict) (bool, error) {
	for _, v := range verdicts {
		select {
		case <-v.done:
		case <-ctx.Done():
			return false, ctx.Err()
		}
		if v.err != nil || !v.agrees {
			return false, v.err
		}
	}
	return true, nil
}

// premise is the Check of a write, as a [base.Premise].
type premise Check

// Index implements [base.Premise].
func (p *premise) Index() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.ContainsFunc(p.verdicts, (*verdict).mayDisagree) {
		return 0
	}
	return p.index
}

func (v *verdict) mayDisagree() bool {
	select {
	case <-v.done:
		return v.err != nil || !v.agrees
	default:
		return true
	}
}

// Confirm implements [base.Premise].
func (p *premise) Confirm(ctx context.Context) error {
	p.mu.Lock()
	verdicts := p.verdicts
	p.mu.Unlock()
	agree, err := allAgree(ctx, verdicts)
	if err != nil {
		return err
	}
	if !agree {
		return &base.RetryError{Err: base.ErrUnavailable, After: time.Second}
	}
	return nil
}

// NoteProposal implements [base.Premise].
func (p *premise) NoteProposal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.proposed = true
}
