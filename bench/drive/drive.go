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

// Client is one concurrent client. A single goroutine calls its methods repeatedly, in the order listed.
type Client interface {
	// Prepare prepares the next operation. io.EOF stops this client, and any other error stops the run.
	Prepare(ctx context.Context) error
	// Send performs the operation. It must apply its own timeout.
	Send(ctx context.Context) error
	// Record checks and records the result of Send. at is the completion time, and took counts from the scheduled
	// start.
	Record(at time.Time, took time.Duration, err error)
}

// Pacing sets the arrival rate of a run.
type Pacing struct {
	// Rate returns the operations per second at a time since the start. Nil selects a closed loop.
	Rate func(since time.Duration) float64
	// Seed draws the arrivals.
	Seed uint64
}

// Stats reports how well an open loop kept to its schedule.
type Stats struct {
	// Lateness records how late idle clients started their operations.
	Lateness outcome.Histogram
	// Unsent counts the arrivals that were not started before the end.
	Unsent int64
}

// faultPause keeps a closed loop from spinning while no node responds.
const faultPause = 10 * time.Millisecond

// Run runs the clients for d and waits for operations in flight. An error comes from [Prepare] or ctx.
func Run(ctx context.Context, clients []Client, p Pacing, d time.Duration) (Stats, error) {
	if p.Rate == nil {
		return Stats{Lateness: outcome.NewHistogram()}, closed(ctx, clients, d)
	}
	began := time.Now()
	return open(ctx, clients, &arrivals{schedule: NewSchedule(p, d), began: began, end: began.Add(d), lateness: outcome.NewHistogram()})
}

// closed runs a closed loop, in which each client sends at least one request.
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
	if err := c.Prepare(ctx); err != nil {
		return err
	}
	began := time.Now()
	err := c.Send(ctx)
	answered := time.Now()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	c.Record(answered, answered.Sub(began), err)
	if err != nil {
		return wait(ctx, faultPause)
	}
	return nil
}

// open gives each arrival to the next free client.
func open(ctx context.Context, clients []Client, a *arrivals) (Stats, error) {
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range clients {
		group.Go(func() error {
			for {
				if err := c.Prepare(ctx); err != nil {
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
				c.Record(answered, answered.Sub(due), err)
			}
		})
	}
	err := group.Wait()
	return Stats{Lateness: a.lateness, Unsent: a.unsent}, err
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

// arrivals shares a schedule between concurrent clients.
type arrivals struct {
	mu         sync.Mutex
	schedule   *Schedule
	began, end time.Time
	lateness   outcome.Histogram
	unsent     int64
}

// next returns the next arrival, or false at the end. Once time is up, it counts the remaining arrivals as unsent.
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
