package cluster

import (
	"context"
	"sync"
	"time"
)

const (
	// maxDeferred limits the deferred tasks that run at once.
	maxDeferred = 1024
	// deferredTimeout limits one deferred task, and so the time for which Close waits for all.
	deferredTimeout = time.Second
)

// Defer runs a short task that a response need not wait for. Its context has none of the request's values, and ends after
// a second. [Node.Close] waits for the task, but a crash loses it, so it must only speed up what would happen anyway.
//
// If the node is closing or has too many tasks, Defer runs the task before it returns.
func (n *Node) Defer(task func(context.Context)) {
	run := func() {
		ctx, cancel := context.WithTimeout(n.host.Background.Ctx, deferredTimeout)
		defer cancel()
		task(ctx)
	}
	if !n.deferred.start(run) {
		run()
	}
}

// deferredTasks tracks the goroutines of [Node.Defer]. The zero value is ready to use.
type deferredTasks struct {
	all sync.WaitGroup

	mu      sync.Mutex
	running int
	closed  bool
}

// start runs task in a goroutine, unless there are too many or close has been called.
func (d *deferredTasks) start(task func()) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || d.running == maxDeferred {
		return false
	}
	d.running++
	d.all.Go(func() {
		task()
		d.mu.Lock()
		defer d.mu.Unlock()
		d.running--
	})
	return true
}

// close waits for the running tasks, and lets no more start.
func (d *deferredTasks) close() {
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
	d.all.Wait()
}
