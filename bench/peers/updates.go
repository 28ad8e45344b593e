package main

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/bench/drive"
)

// updater changes people while others are looked for.
type updater interface {
	// updaters makes clients that change people, as tracers makes those that find them.
	updaters(ctx context.Context, clients int, t through) ([]updateClient, func(), error)
}

// updateClient gives a person another family name.
type updateClient interface {
	update(ctx context.Context, change change) error
}

// updateClients limits the updates in flight. It is ample for a few thousand per second.
const updateClients = 64

// updates tracks an open loop of background updates.
type updates struct {
	done   atomic.Int64
	failed error
	began  time.Time
	end    func()
}

// beginUpdates starts background updates, which run until end is called.
func (c *comparison) beginUpdates(ctx context.Context, s system) (*updates, error) {
	clients, closeAll, err := s.(updater).updaters(ctx, updateClients, c.settings.through)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	u := &updates{began: time.Now()}
	due := make(chan change, c.settings.Updates)
	var working sync.WaitGroup
	var once sync.Once
	for _, one := range clients {
		working.Go(func() {
			for change := range due {
				if err := one.update(context.WithoutCancel(ctx), change); err != nil {
					once.Do(func() { u.failed = err })
					continue
				}
				u.done.Add(1)
			}
		})
	}
	working.Go(func() {
		defer close(due)
		c.arrive(ctx, due)
	})
	u.end = func() {
		cancel()
		working.Wait()
		closeAll()
	}
	return u, nil
}

// arrive enqueues updates on schedule, catching up after delays. It drops them when the queue holds a second's worth,
// so the report shows the achieved rate.
func (c *comparison) arrive(ctx context.Context, due chan<- change) {
	interval := time.Second / time.Duration(c.settings.Updates)
	for next := time.Now(); ctx.Err() == nil && drive.WaitUntil(ctx, next) == nil; next = next.Add(interval) {
		select {
		case due <- c.data.change(c.write.Add(1)):
		default:
		}
	}
}
