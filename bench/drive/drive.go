package drive

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/bench/outcome"
	"vertebra/consensus/pacing"
	"vertebra/lab/alarm"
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
	// If set, Until ends an open loop early when it is done. Earlier arrivals still count.
	Until context.Context
}

// Stats reports how well an open loop kept to its schedule.
type Stats struct {
	// Lateness records how late idle clients started their operations.
	Lateness outcome.Histogram
	// Unsent counts the arrivals that were not started before the end.
	Unsent int64
	// UnsentWait records how long they had waited when a client became free, which is a lower bound of their latency.
	UnsentWait outcome.Histogram
}

// faultPause keeps a closed loop from spinning while no node responds.
const faultPause = 10 * time.Millisecond

// Run runs the clients for d and waits for operations in flight. An error comes from [Client.Prepare] or ctx.
func Run(ctx context.Context, clients []Client, p Pacing, d time.Duration) (Stats, error) {
	if p.Rate == nil {
		return Stats{Lateness: outcome.NewHistogram()}, closed(ctx, clients, d)
	}
	began := time.Now()
	a := &arrivals{
		schedule: NewSchedule(p, d), began: began, end: began.Add(d), grace: min(d/50, time.Second),
		stats: Stats{Lateness: outcome.NewHistogram(), UnsentWait: outcome.NewHistogram()},
	}
	if p.Until != nil {
		defer context.AfterFunc(p.Until, a.stop)()
	}
	return open(ctx, clients, a)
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
	respondedAt := time.Now()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	c.Record(respondedAt, respondedAt.Sub(began), err)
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
			var wake alarm.Alarm
			defer wake.Close()
			for {
				if err := c.Prepare(ctx); err != nil {
					return unlessDone(err)
				}
				due, ok := a.next()
				if !ok {
					return nil
				}
				if time.Now().Before(due) {
					if err := waitUntil(ctx, &wake, due); err != nil {
						return err
					}
					a.late(time.Since(due))
				}
				err := c.Send(ctx)
				respondedAt := time.Now()
				if ctx.Err() != nil {
					return ctx.Err()
				}
				c.Record(respondedAt, respondedAt.Sub(due), err)
			}
		})
	}
	err := group.Wait()
	return a.stats, err
}

func wait(ctx context.Context, d time.Duration) error {
	if !pacing.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}

// arrivals shares a schedule between concurrent clients.
type arrivals struct {
	mu         sync.Mutex
	schedule   *Schedule
	began, end time.Time
	// grace is how long after the end a waiting arrival may still start. A short queue is normal at any rate.
	grace time.Duration
	stats Stats
}

// next returns the next arrival, or false at the end. Once time is up, it counts the remaining arrivals as unsent.
func (a *arrivals) next() (due time.Time, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for now := time.Now(); ; {
		since, ok := a.schedule.Next()
		if due = a.began.Add(since); !ok || due.After(a.end) {
			return due, false
		}
		if now.Sub(a.end) < a.grace {
			return due, true
		}
		a.stats.Unsent++
		a.stats.UnsentWait.Record(now.Sub(due))
	}
}

// stop ends the schedule now, unless it has already ended.
func (a *arrivals) stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := time.Now(); now.Before(a.end) {
		a.end = now
	}
}

func (a *arrivals) late(d time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stats.Lateness.Record(d)
}
