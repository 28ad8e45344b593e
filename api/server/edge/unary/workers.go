package unary

import "sync"

// idleWorkers limits the idle goroutines. Reuse avoids stack growth, which is about a tenth of the cost of a read.
const idleWorkers = 256

// workers is a worker pool without a queue. The worker that finished last is used first: its stack is in the cache.
type workers struct {
	mu     sync.Mutex
	idle   []chan func()
	closed bool
}

// run starts the work and does not wait.
func (w *workers) run(work func()) {
	w.mu.Lock()
	last := len(w.idle) - 1
	if last < 0 {
		w.mu.Unlock()
		go w.serve(work)
		return
	}
	next := w.idle[last]
	w.idle = w.idle[:last]
	w.mu.Unlock()
	next <- work
}

func (w *workers) serve(work func()) {
	for next := make(chan func(), 1); work != nil; work = <-next {
		work()
		w.mu.Lock()
		if w.closed || len(w.idle) == idleWorkers {
			w.mu.Unlock()
			return
		}
		w.idle = append(w.idle, next)
		w.mu.Unlock()
	}
}

// close ends the idle workers, and the others when they have finished.
func (w *workers) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, next := range w.idle {
		close(next)
	}
	w.idle, w.closed = nil, true
}
