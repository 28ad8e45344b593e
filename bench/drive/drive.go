package drive

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/bench/outcome"
)

// Client is one of those that ask at the same time. Its methods are called by one
// goroutine, in this order, again and again.
type Client interface {
	// Draw makes the next operation. io.EOF ends this client's part of the run, another error the run.
	Draw(ctx context.Context) error
	// Send carries the operation out and waits for the answer. It bounds its own time.
	Send(ctx context.Context) error
	// Settle judges the answer, or Send's error, and counts it: answered at a moment, after
	// a time that began when the operation was to.
	Settle(at time.Time, took time.Duration, err error)
}

// Paced says how fast a run goes.
type Paced struct {
	// Rate is the operations a second at a time since the beginning; nil is a closed loop.
	Rate func(since time.Duration) float64
	// Seed draws the arrivals.
	Seed uint64
}

// Driven is what a run tells of itself.
type Driven struct {
	// Lateness is how much later than they were to, operations began for which a client was
	// waiting; of an open loop.
	Lateness outcome.Histogram
	// Unsent arrived, and were not begun before the end.
	Unsent int64
}

// faultPause keeps clients of a closed loop from spinning while no node answers.
const faultPause = 10 * time.Millisecond

// Run has clients work for a time. What they began is finished. The error is of a Draw,
// or ctx's.
func Run(ctx context.Context, clients []Client, p Paced, d time.Duration) (Driven, error) {
	if p.Rate == nil {
		return Driven{Lateness: outcome.NewHistogram()}, closed(ctx, clients, d)
	}
	began := time.Now()
	return open(ctx, clients, &arrivals{schedule: NewSchedule(p, d), began: began, end: began.Add(d), lateness: outcome.NewHistogram()})
}

// closed lets all clients ask, to the end of what they ask last. Each asks once at least.
func closed(ctx context.Context, clients []Client, d time.Duration) error {
	deadline := time.Now().Add(d)
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range clients {
		group.Go(func() error {
			for {
				if err := once(ctx, c); err != nil || !time.Now().Before(deadline) {
					return unlessDone(err)
				}
			}
		})
	}
	return group.Wait()
}

func unlessDone(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func once(ctx context.Context, c Client) error {
	if err := c.Draw(ctx); err != nil {
		return err
	}
	began := time.Now()
	err := c.Send(ctx)
	answered := time.Now()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	c.Settle(answered, answered.Sub(began), err)
	if err != nil {
		return wait(ctx, faultPause)
	}
	return nil
}

// open gives each arrival to the next free client.
func open(ctx context.Context, clients []Client, a *arrivals) (Driven, error) {
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range clients {
		group.Go(func() error {
			for {
				if err := c.Draw(ctx); err != nil {
					return unlessDone(err)
				}
				due, ok := a.next()
				if !ok {
					return nil
				}
				if early := time.Until(due); early > 0 {
					if err := wait(ctx, early); err != nil {
						return err
					}
					a.late(time.Since(due))
				}
				err := c.Send(ctx)
				answered := time.Now()
				if ctx.Err() != nil {
					return ctx.Err()
				}
				c.Settle(answered, answered.Sub(due), err)
			}
		})
	}
	err := group.Wait()
	return Driven{Lateness: a.lateness, Unsent: a.unsent}, err
}

func wait(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// arrivals are the moments at which operations arrive. It is safe for concurrent use.
type arrivals struct {
	mu         sync.Mutex
	schedule   *Schedule
	began, end time.Time
	lateness   outcome.Histogram
	unsent     int64
}

// next is the next arrival, or false when there is none or time is up: what has arrived
// and is not begun by then stays undone.
func (a *arrivals) next() (due time.Time, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	since, ok := a.schedule.Next()
	if !ok {
		return due, false
	}
	if !time.Now().Before(a.end) {
		for ; ok; _, ok = a.schedule.Next() {
			a.unsent++
		}
		return due, false
	}
	return a.began.Add(since), true
}

func (a *arrivals) late(d time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lateness.Record(d)
}
