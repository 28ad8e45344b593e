package edge

import (
	"sync/atomic"

	"vertebra/cluster/background"
)

// workerPool is the worker pool of one stream. Reusing goroutines avoids growing a new stack for each operation, which costs
// a twentieth of a write.
type workerPool struct {
	work chan func()
	idle *atomic.Int64 // idle workers in all pools of the node
	done chan struct{}
}

// maxIdleWorkers limits the idle workers across all streams, because each keeps its stack for as long as its client pauses.
const maxIdleWorkers = 4096

func newWorkerPool(idle *atomic.Int64) *workerPool {
	return &workerPool{make(chan func()), idle, make(chan struct{})}
}

// run hands work to an idle worker, or starts a new one. It does not block.
func (c *workerPool) run(work func()) {
	select {
	case c.work <- work:
	default:
		go func() {
			background.GrowStack() // a client may open a stream for each batch
			for ; work != nil; work = c.next() {
				work()
			}
		}()
	}
}

// next waits for work. It returns nil if the worker should exit.
func (c *workerPool) next() (work func()) {
	defer c.idle.Add(-1)
	if c.idle.Add(1) <= maxIdleWorkers {
		select {
		case work = <-c.work:
		case <-c.done:
		}
	}
	return work
}

// close stops the workers once they finish their current work. run must not be called afterwards.
func (c *workerPool) close() { close(c.done) }
