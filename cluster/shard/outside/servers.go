package outside

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"time"

	"vertebra/cluster/shard/readtrace"
)

const (
	// probeInterval is the least time between queries while they fail.
	probeInterval = 100 * time.Millisecond
	// maxStrikes is the number of consecutive queries that fail or are slow before the next server is tried.
	maxStrikes = 3
	// rejectionRest is how long a server is left alone after it has rejected a query.
	rejectionRest = 16 * time.Second
	// stepTolerance allows for the precision of a server's clock.
	stepTolerance = 5 * time.Millisecond
)

var (
	errSlow   = errors.New("the clock server is too slow")
	errUnread = errors.New("no clock server has responded yet")
)

// Servers is the clock of one of several NTP servers. It keeps these rules:
//
//   - One query is in flight at a time. A reader joins the next one, because the response to an earlier one may have
//     waited through a pause.
//   - After a query has failed, readers fail at once. They still cause a query every probeInterval, and a prompt
//     response ends the failure.
//   - One server is used for as long as it works. Its successor begins a new series, so the servers need not agree.
//     So does a step backwards.
type Servers struct {
	// If set before the first use, Log receives a warning when one server has replaced another.
	Log *slog.Logger

	now func() time.Time
	// The goroutine that sends the queries owns these fields.
	links   []*link
	current int
	strikes int

	mu sync.Mutex
	// If set, next has not been sent yet.
	next *query
	// sending means that a goroutine is running, and began is when it took its latest query.
	sending bool
	began   time.Time
	// failure is nil while the server works.
	failure error
	last    sample
}

var _ Clock = (*Servers)(nil)

// query is one exchange with a server, which its readers share.
type query struct {
	// patience is that of the most patient reader.
	patience time.Duration
	// reading and err are valid once done is closed.
	done    chan struct{}
	reading Reading
	err     error
}

// sample is a server's response.
type sample struct {
	Reading
	// from is the server's IP address and port. received is by the machine's own clock.
	from     string
	received time.Time
}

// floorAt returns a time that the server's clock has reached at now. The machine's clock runs at most 1.5 times as
// fast.
func (s sample) floorAt(now time.Time) Reading {
	return Reading{Time: s.Time + max(now.Sub(s.received), 0)/3*2, Series: s.Series}
}

// Dialer opens a UDP socket to a server.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// NewServers returns the clock of the first server that works. There must be at least one address, each with a port.
// now reads the machine's own clock. A socket stays open for as long as the process runs.
func NewServers(addresses []string, dial Dialer, now func() time.Time) *Servers {
	s := &Servers{now: now}
	for _, address := range addresses {
		s.links = append(s.links, &link{address: address, dial: dial})
	}
	return s
}

// Floor implements Clock. It is the more precise the more often Read is called.
func (s *Servers) Floor() (Reading, error) {
	s.mu.Lock()
	last, failure := s.last, s.failure
	s.mu.Unlock()
	if failure != nil {
		return Reading{}, failure
	}
	if last.Time == 0 {
		return Reading{}, errUnread
	}
	return last.floorAt(s.now()), nil
}

// Read implements Clock.
func (s *Servers) Read(ctx context.Context, patience time.Duration) (Reading, error) {
	q, err := s.join(s.now(), patience)
	if err != nil {
		return Reading{}, err
	}
	defer readtrace.From(ctx).Since(readtrace.Confirmation, time.Now())
	select {
	case <-q.done:
		return q.reading, q.err
	case <-time.After(patience):
		return Reading{}, errSlow
	case <-ctx.Done():
		return Reading{}, ctx.Err()
	}
}

// join returns the next query, or an error if that is not worth waiting for.
func (s *Servers) join(now time.Time, patience time.Duration) (*query, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sinceLast := now.Sub(s.began)
	if s.failure != nil && (s.sending || sinceLast < probeInterval) {
		return nil, s.failure
	}
	if s.sending && sinceLast > patience {
		return nil, errSlow
	}
	if s.next == nil {
		s.next = &query{done: make(chan struct{})}
	}
	s.next.patience = max(s.next.patience, patience)
	if !s.sending {
		s.sending, s.began = true, now
		go s.send()
	}
	return s.next, s.failure
}

// send sends queries until no reader waits for one.
func (s *Servers) send() {
	for {
		runtime.Gosched() // let runnable readers join
		began := s.now()
		q := s.take(began)
		if q == nil {
			return
		}
		server := s.links[s.current]
		response, err := server.ask(began, q.patience)
		response.received = s.now()
		failure := s.judge(err, response.received.Sub(began) > q.patience)
		if failure != nil {
			failure = fmt.Errorf("%s: %w", server.address, failure)
		}
		previous := s.last.from // only this goroutine writes it
		s.finish(q, began, response, failure)
		if s.Log != nil && failure == nil && previous != "" && previous != response.from {
			s.Log.Warn("changed to another clock server, because the last one failed", "from", previous, "to", response.from)
		}
	}
}

// take closes the next query to new readers and returns it. If there is none, the goroutine must end.
func (s *Servers) take(now time.Time) *query {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.next
	s.next, s.sending = nil, q != nil
	if q != nil {
		s.began = now
	}
	return q
}

// judge returns why readers should stop waiting for the server after a query, or nil. It also chooses the next server.
// One slow response is no such reason, because the machine itself may have been busy.
func (s *Servers) judge(err error, slow bool) error {
	if err == nil && !slow {
		s.strikes = 0
		return nil
	}
	s.strikes++
	if s.strikes >= maxStrikes || errors.Is(err, errRejected) {
		s.links[s.current].close() // its name may have another address by the next time
		s.current = (s.current + 1) % len(s.links)
		if err == nil {
			return errSlow
		}
	}
	return err
}

// finish publishes the result of a query that was sent after began.
func (s *Servers) finish(q *query, began time.Time, response sample, failure error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer close(q.done)
	s.failure, q.err = failure, failure
	if failure != nil {
		if s.next != nil { // its readers would wait in vain
			s.next.err = failure
			close(s.next.done)
			s.next = nil
		}
		return
	}
	response.Series = s.last.Series
	steppedBack := response.Time < s.last.floorAt(began).Time-stepTolerance
	if response.from != s.last.from || steppedBack {
		response.Series++
	}
	s.last, q.reading = response, response.Reading
}
