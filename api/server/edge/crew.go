package edge

import "sync/atomic"

// crew runs pieces of work on goroutines that stay for the next ones. A goroutine of its
// own for each operation of a stream grew a stack for each, a twentieth of what a write
// costs. It is for one stream: close lets everybody go who is done.
type crew struct {
	work chan func()
	idle *atomic.Int64 // how many wait for work, of all crews of a node
	done chan struct{}
}

// crewIdle is how many wait for work at most; more are let go. Each keeps a stack of some KiB for as long as the
// client of its stream pauses, so all streams have them together.
const crewIdle = 4096

// newCrew makes a crew of which nobody is there yet.
func newCrew(idle *atomic.Int64) *crew { return &crew{make(chan func()), idle, make(chan struct{})} }

// run has work done by somebody who waits for some, or else by somebody new. It does not wait.
func (c *crew) run(work func()) {
	select {
	case c.work <- work:
	default:
		go func() {
			growStack(0)
			for ; work != nil; work = c.next() {
				work()
			}
		}()
	}
}

// next waits for work. It returns nil to who is to go.
func (c *crew) next() (work func()) {
	defer c.idle.Add(-1)
	if c.idle.Add(1) <= crewIdle {
		select {
		case work = <-c.work:
		case <-c.done:
		}
	}
	return work
}

// close ends the crew; work that was begun is finished. Nothing may be run after.
func (c *crew) close() { close(c.done) }

// growStack makes the stack as large as a write needs it, while there is hardly anything to move. Growing it deep in the work, in
// several steps, is what a client pays that opens a stream for each batch.
//
//go:noinline
func growStack(at int) byte {
	var room [24 << 10]byte
	return room[at]
}
