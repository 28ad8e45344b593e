package scenarios

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/drive"
	"vertebra/bench/faults"
	measured "vertebra/bench/outcome"
	"vertebra/bench/people"
)

const (
	// closedLoopClients is the number of clients that measure the normal throughput. No node rejects so few writes.
	closedLoopClients = 64
	// maxOffered bounds the requests that an open loop has in progress. Further arrivals count as failed.
	maxOffered = 8192
	// One in unwrittenShare of the patients is read, and the others are written.
	unwrittenShare = 4
	// rejectedPause is how long a closed-loop client waits after a rejection.
	rejectedPause = 250 * time.Millisecond
)

// offer calls send at a rate until ctx ends, however long earlier calls take, and waits for them. send receives the
// number of the request, and returns its HTTP status. Latency counts from when the request was due.
func offer(ctx context.Context, rate float64, seed uint64, send func(i int) int) measured.RequestSummary {
	requests := newRequestTally()
	offerInto(ctx, rate, seed, send, requests)
	return requests.summary()
}

// offerInto is like offer, but adds each request to the tallies.
func offerInto(ctx context.Context, rate float64, seed uint64, send func(i int) int, tallies ...*requestTally) {
	var inProgress atomic.Int64
	drive.Offer(ctx, rate, seed, func(i int, due time.Time) {
		status := 0
		if inProgress.Add(1) <= maxOffered {
			status = send(i)
		}
		inProgress.Add(-1)
		for _, tally := range tallies {
			tally.add(status, due)
		}
	})
}

// requestTally builds a RequestSummary. It is safe for concurrent use.
type requestTally struct {
	mu        sync.Mutex
	counts    measured.RequestSummary
	latencies measured.Histogram
}

func newRequestTally() *requestTally { return &requestTally{latencies: measured.NewHistogram()} }

// add records a request that has just ended with an HTTP status.
func (t *requestTally) add(status int, began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch status {
	case http.StatusOK:
		t.counts.Succeeded++
		t.latencies.Record(time.Since(began))
	case http.StatusTooManyRequests:
		t.counts.Rejected++
	default:
		t.counts.Failed++
	}
}

func (t *requestTally) summary() measured.RequestSummary {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.counts
	s.P50, s.P99, s.Max = t.latencies.At(50), t.latencies.At(99), t.latencies.Max()
	return s
}

// isolationClients reads and changes unrestricted patients through all nodes. It is safe for concurrent use.
type isolationClients struct {
	nodes []*faults.Node
	// If set, signedIn identifies the caller to nodes with TLS and strict access.
	signedIn http.Header
	// unwritten holds the patients that are read. No write changes them, so that reads meet no conflict.
	unwritten []readTarget
	// writable holds the patients that no write is in progress for.
	writable chan patientVersion

	mu   sync.Mutex
	idle map[*faults.Node][]faults.Client
}

// readTarget is a patient's number, and the query of an exact search for them.
type readTarget struct {
	Number string
	Query  url.Values
}

// patientVersion is a patient's current version, or 0 after a write whose outcome is unknown.
type patientVersion struct {
	number  string
	version uint64
	// hasOrder is set if the last write is known to have added a birth order.
	hasOrder bool
}

func newIsolationClients(nodes []*faults.Node, living []people.Person) *isolationClients {
	c := &isolationClients{nodes: nodes, writable: make(chan patientVersion, len(living)), idle: map[*faults.Node][]faults.Client{}}
	for i, p := range living {
		switch meta := gjson.GetBytes(p.Resource, "meta"); {
		case meta.Get("security.0.code").Str != "U":
		case i%unwrittenShare == 0:
			query := url.Values{"family": {p.Family}, "gender": {p.Gender}, "birthdate": {p.BirthDate}}
			c.unwritten = append(c.unwritten, readTarget{string(p.Number), query})
		default:
			c.writable <- patientVersion{number: string(p.Number), version: meta.Get("versionId").Uint()}
		}
	}
	return c
}

func (c *isolationClients) close() {
	for _, clients := range c.idle {
		for _, one := range clients {
			one.Close()
		}
	}
}

// send sends the i-th request over an idle connection, or a new one. The status is 0 if there is no valid response.
func (c *isolationClients) send(ctx context.Context, i int, r call.Request) (status int, version uint64) {
	n := c.nodes[i%len(c.nodes)]
	c.mu.Lock()
	if len(c.idle[n]) == 0 {
		one := faults.NewClient(15 * time.Second)
		if n.TLS != nil {
			one.Header = c.signedIn
			one.SetTLS(n.TLS)
		}
		c.idle[n] = append(c.idle[n], one)
	}
	last := len(c.idle[n]) - 1
	one := c.idle[n][last]
	c.idle[n] = c.idle[n][:last]
	c.mu.Unlock()
	one.Reuse = true
	a, err := one.SendTo(ctx, n, r)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle[n] = append(c.idle[n], one)
	if err != nil || a.Status == http.StatusTooManyRequests && a.Header.Get("Retry-After") == "" {
		return 0, 0
	}
	return a.Status, a.Version()
}

func (c *isolationClients) get(ctx context.Context, i int, number string) (status int, version uint64) {
	return c.send(ctx, i, call.New(http.MethodGet, call.Demographics+"/Patient/"+number))
}

func (c *isolationClients) read(ctx context.Context, i int) (status int) {
	status, _ = c.get(ctx, i, c.unwritten[i%len(c.unwritten)].Number)
	return status
}

func (c *isolationClients) search(ctx context.Context, i int) (status int) {
	last := len(c.unwritten) - 1 // backwards, so that a search does not follow a read of the same patient
	status, _ = c.send(ctx, i, faults.TraceRequest(c.unwritten[last-i%len(c.unwritten)].Query))
	return status
}

// write sends a PATCH that adds or removes the birth order 1, which neither searches nor duplicate checks use.
// If set, application replaces the usual one.
func (c *isolationClients) write(ctx context.Context, i int, application string) (status int) {
	p := <-c.writable
	defer func() { c.writable <- p }()
	if p.version == 0 {
		if status, p.version = c.get(ctx, i, p.number); status != http.StatusOK {
			return status
		}
	}
	body := []byte(`{"patches":[{"op":"add","path":"/multipleBirthInteger","value":1}]}`)
	if p.hasOrder {
		body = []byte(`{"patches":[{"op":"remove","path":"/multipleBirthInteger"}]}`)
	}
	patch := call.Patch(p.number, strconv.FormatUint(p.version, 10), body)
	if application != "" && c.signedIn == nil {
		patch.Header.Set("Nhsd-Application-Id", application)
	}
	status, version := c.send(ctx, i, patch)
	if status != http.StatusTooManyRequests {
		p.version = version
		p.hasOrder = !p.hasOrder && status == http.StatusOK
	}
	return status
}

// closedLoop has a number of clients write, each as soon as its last write has ended.
func (c *isolationClients) closedLoop(ctx context.Context, writers int, span time.Duration) measured.RequestSummary {
	var clients sync.WaitGroup
	requests := newRequestTally()
	end := time.Now().Add(span)
	for i := range writers {
		clients.Go(func() {
			for more := true; more; more = time.Now().Before(end) && ctx.Err() == nil {
				began := time.Now()
				status := c.write(ctx, i, "")
				requests.add(status, began)
				if status == http.StatusTooManyRequests {
					_ = faults.Sleep(ctx, rejectedPause) // the loop checks ctx
				}
			}
		})
	}
	clients.Wait()
	return requests.summary()
}

// throughput returns the writes per second of a closed loop.
func (c *isolationClients) throughput(ctx context.Context, writers int, span time.Duration) float64 {
	began := time.Now()
	return float64(c.closedLoop(ctx, writers, span).Succeeded) / time.Since(began).Seconds()
}

// findCapacity returns the highest rate at which requests succeed. A closed loop understates it, because larger batches
// are cheaper. Starting from a rate that is known to be sustained, it therefore offers half as much again, for span at
// a time, until that gains less than a tenth.
func findCapacity(ctx context.Context, known float64, span time.Duration, send func(i int) int) float64 {
	const maxProbes = 8
	for probe := range uint64(maxProbes) {
		offering, stop := context.WithTimeout(ctx, span)
		began := time.Now()
		achieved := float64(offer(offering, 1.5*known, probe, send).Succeeded) / max(time.Since(began), span).Seconds()
		stop()
		if achieved < 1.1*known {
			return max(known, achieved)
		}
		known = achieved
	}
	return known
}
