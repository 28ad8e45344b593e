package transport

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// window limits the bytes of log entries in flight. One goroutine acquires from it, and any may release.
type window struct {
	limit int
	used  atomic.Int64
	freed chan struct{} // capacity 1; signalled on release
}

func newWindow(l Limits) *window { return &window{limit: l.WindowBytes, freed: make(chan struct{}, 1)} }

// acquire blocks until size bytes fit in the window. An oversized request is admitted when the window is empty. It returns
// false if either channel is closed first.
func (w *window) acquire(size int, done, closed <-chan struct{}) bool {
	for {
		used := w.used.Load()
		if used == 0 || used+int64(size) <= int64(w.limit) {
			w.used.Add(int64(size))
			return true
		}
		select {
		case <-w.freed:
		case <-done:
			return false
		case <-closed:
			return false
		}
	}
}

func (w *window) release(size int) {
	w.used.Add(-int64(size))
	select {
	case w.freed <- struct{}{}:
	default:
	}
}

// appendFuture is an AppendEntries call in flight. It implements raft.AppendFuture. Raft limits an append only by entry
// count, so a large one is sent as several consecutive parts, each a valid append. The call succeeds if all parts do,
// and otherwise has the response of the first that failed.
type appendFuture struct {
	group   *Group
	session *session
	request *raft.AppendEntriesRequest
	start   time.Time
	done    chan struct{} // closed when err and response are final

	mu       sync.Mutex
	left     int // outstanding responses, plus one while sending
	failedAt int // first rejected part, or -1
	response *raft.AppendEntriesResponse
	err      error
}

func newAppendFuture(g *Group, s *session, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) *appendFuture {
	return &appendFuture{group: g, session: s, request: args, response: resp, start: time.Now(),
		done: make(chan struct{}), left: 1, failedAt: -1}
}

// Error implements raft.Future.
func (a *appendFuture) Error() error {
	<-a.done
	return a.err
}

// Start implements raft.AppendFuture.
func (a *appendFuture) Start() time.Time { return a.start }

// Request implements raft.AppendFuture.
func (a *appendFuture) Request() *raft.AppendEntriesRequest { return a.request }

// Response implements raft.AppendFuture.
func (a *appendFuture) Response() *raft.AppendEntriesResponse { return a.response }

// send sends the parts as the window allows, stopping at the first error.
func (a *appendFuture) send(w *window, closed <-chan struct{}) error {
	prevIndex, prevTerm, rest := a.request.PrevLogEntry, a.request.PrevLogTerm, a.request.Entries
	var err error
	for part := 0; err == nil && (part == 0 || len(rest) > 0); part++ {
		entries, size := cutPart(rest, a.group.node.config.Limits.PartBytes)
		rest = rest[len(entries):]
		err = a.sendPart(part, w, closed, prevIndex, prevTerm, entries, size)
		if len(entries) > 0 {
			last := entries[len(entries)-1]
			prevIndex, prevTerm = last.Index, last.Term
		}
	}
	a.arrived(-1, raft.AppendEntriesResponse{Success: err == nil}, err)
	return err
}

// cutPart returns the entries of the next part, at least one if there is any.
func cutPart(entries []*raft.Log, limit int) (part []*raft.Log, size int) {
	size = entryOverhead
	for i, l := range entries {
		s := len(l.Data) + len(l.Extensions) + entryOverhead
		if i > 0 && size+s > limit {
			return entries[:i], size
		}
		size += s
	}
	return entries, size
}

func (a *appendFuture) sendPart(part int, w *window, closed <-chan struct{}, prevIndex, prevTerm uint64, entries []*raft.Log, size int) error {
	s := a.session
	if !w.acquire(size, s.done, closed) {
		return ErrPeerLost
	}
	a.mu.Lock()
	a.left++
	a.mu.Unlock()
	through := prevIndex + uint64(len(entries))
	// An empty append only carries the commit index and is already up to half a second late, so it can linger. It must
	// stay in order with earlier entries.
	p := bulk
	if len(entries) == 0 {
		p = lingering
	}
	_, err := s.request(p, kindAppend, a.group.id, a.group.node.config.Timing.Append,
		func(b []byte) []byte {
			return encodeAppend(slices.Grow(b, size), a.request, prevIndex, prevTerm, entries)
		},
		func(f frame, err error) {
			w.release(size)
			var r raft.AppendEntriesResponse
			b := body{rest: f.body}
			err = f.checkResponse(kindAppendResponse, err)
			if err == nil {
				b.appendResponse(s.from, &r)
				err = b.err
			}
			if err == nil && r.Success && r.Term == a.request.Term {
				if on := s.node.config.OnNote; on != nil {
					on(a.group.id, s.peer.id, r.Term, through, b.rest)
				}
				a.group.matched(s.peer.id, a.request.Term, through)
			}
			a.arrived(part, r, err)
		})
	if err != nil {
		w.release(size)
		a.mu.Lock()
		a.left--
		a.mu.Unlock()
	}
	return err
}

// arrived records the response to one part. Part -1 marks the end of sending.
func (a *appendFuture) arrived(part int, r raft.AppendEntriesResponse, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err != nil:
		if a.err == nil {
			a.err = err
		}
	case part < 0:
	case !r.Success && (a.failedAt < 0 || part < a.failedAt):
		a.failedAt = part
		*a.response = r
	case r.Success && a.failedAt < 0 && r.LastLog >= a.response.LastLog:
		*a.response = r
	}
	a.left--
	if a.left > 0 {
		return
	}
	close(a.done)
}
