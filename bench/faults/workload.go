package faults

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
)

const (
	// writeRetryTimeout is how long an unacknowledged write is retried. It outlasts any election and most restarts of the
	// whole cluster.
	writeRetryTimeout = 6 * time.Second
	// writeRetryDelay is the delay between those retries.
	writeRetryDelay = 100 * time.Millisecond
	// subjectLife is the minimum time for which a patient stays in use.
	subjectLife = 4 * time.Second
	// One acknowledged write in retriedOneIn is sent again.
	retriedOneIn = 20
	// maxFindings limits the findings kept of each kind. Later ones rarely add information.
	maxFindings = 50
	// maxReportedFailures is how many failed requests a finding describes.
	maxReportedFailures = 10
)

// Workload runs the clients of a run, and holds their histories and findings.
type Workload struct {
	Lab      *Lab
	Config   Config
	Began    time.Time
	subjects subjects
	Names    *NameGenerator
	counts   [kinds][outcomes]atomic.Int64
	// failed counts the requests whose first attempt got no definite response.
	failed atomic.Int64

	mu sync.Mutex
	// failures describes the first few of those requests.
	failures []string
	Findings []Finding
	kept     map[string]int // by kind
	// overtime is how long the run continued after its Duration.
	overtime time.Duration
}

// NewWorkload returns a workload for the cluster, without starting its clients.
func NewWorkload(l *Lab, c Config) *Workload {
	return &Workload{Lab: l, Config: c, Began: time.Now(), Names: NewNameGenerator(c.Seed), kept: map[string]int{}}
}

// now returns the monotonic time since the start of the run.
func (l *Workload) now() time.Duration { return time.Since(l.Began) }

// fail counts a request whose first attempt got no definite response.
func (l *Workload) fail(a call.Response) {
	if l.failed.Add(1) > maxReportedFailures {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures = append(l.failures, fmt.Sprintf("at %v: status %d %s", l.now().Round(time.Millisecond), a.Status, gjson.GetBytes(a.Body, "issue.0.diagnostics").Str))
}

// AddFinding records a finding. s may be nil.
func (l *Workload) AddFinding(kind string, s *Subject, format string, arguments ...any) {
	f := Finding{Kind: kind, Subject: -1, Detail: fmt.Sprintf(format, arguments...)}
	if s != nil {
		f.Subject = s.ordinal
	}
	l.add(f)
}

func (l *Workload) add(found ...Finding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range found {
		if l.kept[f.Kind]++; l.kept[f.Kind] <= maxFindings {
			l.Findings = append(l.Findings, f)
		}
	}
}

// answered counts the operations that got a definite response.
func (l *Workload) answered() (total int64) {
	for k := range l.counts {
		total += l.counts[k][succeeded].Load() + l.counts[k][mismatched].Load()
	}
	return total
}

// Worker is a client attached to one node. It uses other nodes only to retry writes.
type Worker struct {
	Client
	load   *Workload
	number int
	Home   *Node
	rng    *rand.Rand
}

// NewWorker returns a client whose number determines its home node and its random choices.
func (l *Workload) NewWorker(number int) *Worker {
	c := NewClient(RequestTimeout)
	if l.Config.Dial != nil {
		c.SetDialer(l.Config.Dial)
	}
	return &Worker{Client: c, load: l, number: number, Home: l.Lab.Nodes[number%len(l.Lab.Nodes)],
		rng: rand.New(rand.NewPCG(l.Config.Seed, 100+uint64(number)))}
}

// randomNode returns a random node.
func (w *Worker) randomNode() *Node { return w.load.Lab.Nodes[w.rng.IntN(len(w.load.Lab.Nodes))] }

// operate performs one operation of a random kind.
func (w *Worker) operate(ctx context.Context, s *Subject) {
	switch roll := w.rng.IntN(100); {
	case roll < 38:
		w.read(ctx, s)
	case roll < 63:
		w.finishWrite(ctx, s, kindWrite, s.Newest().Version)
	case roll < 67:
		// Write to an outdated version, if there is one.
		if before := s.Newest().Version - 1; before > 0 {
			w.finishWrite(ctx, s, kindCompare, before)
		}
	case roll < 79:
		// Search for the newest name or for the first, which is usually outdated, with or without a wildcard. Postings
		// serve both forms.
		family := s.Newest().value
		if w.rng.IntN(4) == 0 {
			family = s.FirstValue
		}
		if w.rng.IntN(2) == 0 {
			family = withWildcard(family)
		}
		w.searchFor(ctx, s, family)
	case roll < 91:
		seconds := 1 + w.rng.IntN(5)
		o := w.begin(kindBounded)
		o.MaxAge = time.Duration(seconds) * time.Second
		w.finishRead(ctx, s, o, BoundedRequest(s, seconds))
	default:
		w.readPositioned(ctx, s)
	}
}

func (w *Worker) begin(k kind) operation {
	return operation{Client: w.number, Node: w.Home.ID, Kind: k, Call: w.load.now()}
}

func (w *Worker) end(s *Subject, o operation) {
	w.load.counts[o.Kind][o.Outcome].Add(1)
	s.record(o)
}

// sendHome sends a request to the worker's own node.
func (w *Worker) sendHome(ctx context.Context, r call.Request) call.Response {
	a, err := w.SendTo(ctx, w.Home, r)
	if !a.OutcomeKnown() {
		w.load.fail(a)
	}
	if err != nil {
		_ = Sleep(ctx, RetryDelay) // an operation's context is never cancelled
	}
	return a
}

func (w *Worker) read(ctx context.Context, s *Subject) (call.Response, bool) {
	return w.finishRead(ctx, s, w.begin(KindRead), ReadRequest(s))
}

func (w *Worker) readPositioned(ctx context.Context, s *Subject) (call.Response, bool) {
	known := s.Newest()
	o := w.begin(kindPositioned)
	o.AtLeast = known.Version
	r := ReadRequest(s)
	r.Header.Set("Vertebra-Position", known.Position)
	return w.finishRead(ctx, s, o, r)
}

// finishRead sends a read and records the result. A missing patient is recorded as version 0, which no register has.
func (w *Worker) finishRead(ctx context.Context, s *Subject, o operation, r call.Request) (call.Response, bool) {
	a := w.sendHome(ctx, r)
	o.Return, o.Outcome = w.load.now(), refused
	switch {
	case a.Status == http.StatusOK:
		o.Outcome, o.Version, o.Got = succeeded, a.Version(), FamilyOf(a.Body)
		if age := a.Age(); o.Kind == kindBounded && age != call.NoAge {
			// Age is rounded up to a second, and includes the time until the response is sent.
			if age-time.Second >= o.MaxAge+o.Return-o.Call {
				w.load.AddFinding(boundExceeded, s, "%s returned Age %v to a max-age of %v", o.Node, age, o.MaxAge)
			}
			o.MaxAge = min(o.MaxAge, age) // check the response against the age that it claims
		}
		s.Observe(State{o.Version, o.Got, positionOf(a)})
	case a.Status == http.StatusNotFound:
		o.Outcome = succeeded
	case a.OutcomeKnown():
		w.load.AddFinding(WrongResponse, s, "%v at %s: status %d %s", o.Kind, o.Node, a.Status, a.Code())
	}
	w.end(s, o)
	return a, o.Outcome == succeeded
}

func positionOf(a call.Response) string { return a.Header.Get("Vertebra-Position") }

// withWildcard replaces four letters of a name with a wildcard, which the API allows from the third letter on.
func withWildcard(family string) string { return family[:2] + "*" + family[6:] }

func (w *Worker) searchFor(ctx context.Context, s *Subject, family string) (found bool) {
	o := w.begin(kindSearch)
	o.Value = family
	a := w.sendHome(ctx, SearchRequest(s, family))
	o.Return, o.Outcome = w.load.now(), refused
	if a.OutcomeKnown() {
		if a.Status == http.StatusOK && gjson.GetBytes(a.Body, "resourceType").Str == "Bundle" {
			o.Outcome = succeeded
		} else {
			w.load.AddFinding(WrongResponse, s, "search at %s: status %d %s", o.Node, a.Status, a.Code())
		}
		o.Version, o.Got, _ = foundIn(a.Body, s.Number)
	}
	w.end(s, o)
	return o.Outcome == succeeded
}

func (w *Worker) finishWrite(ctx context.Context, s *Subject, k kind, expect uint64) {
	o := w.begin(k)
	o.Expect, o.Value = expect, w.load.Names.Name()
	r := WriteRequest(s, o.Expect, o.Value)
	a := w.retryWrite(ctx, r)
	o.Return = w.load.now()
	switch {
	case a.Status == http.StatusTooManyRequests:
		o.Outcome = refused
	case !a.OutcomeKnown():
		o.Outcome = ambiguous
	case a.Status == http.StatusConflict && a.Code() == codeMismatch:
		o.Outcome = mismatched
	case a.Status != http.StatusOK || a.Version() != o.Expect+1 || FamilyOf(a.Body) != o.Value:
		o.Outcome = ambiguous
		w.load.AddFinding(WrongResponse, s, "%v: status %d %s, version %d", o, a.Status, a.Code(), a.Version())
	default:
		s.Observe(State{a.Version(), o.Value, positionOf(a)})
	}
	w.end(s, o)
	if o.Outcome == succeeded && w.rng.IntN(retriedOneIn) == 0 {
		// Repeating an acknowledged write at any node must return the original response.
		at := w.randomNode()
		again, _ := w.SendTo(ctx, at, r)
		outcome := refused
		if again.OutcomeKnown() {
			outcome = succeeded
			if again.Status != a.Status || again.Version() != a.Version() || !bytes.Equal(again.Body, a.Body) {
				w.load.AddFinding(retryDiffers, s, "at %s: status %d version %d, first %d version %d", at.ID, again.Status, again.Version(), a.Status, a.Version())
			}
		}
		w.load.counts[kindRetry][outcome].Add(1)
	}
}

// retryWrite retries a write until its outcome is known, first at the home node and then at random nodes. It returns a 429
// only if every attempt got one, since only that proves that the write had no effect.
func (w *Worker) retryWrite(ctx context.Context, r call.Request) call.Response {
	began := time.Now()
	a, _ := w.SendTo(ctx, w.Home, r)
	// A resize allows no failed request, but a write that is rejected under load and then succeeds has not failed.
	for w.load.Config.Mix == mixResize && a.Status == http.StatusTooManyRequests &&
		time.Since(began) < writeRetryTimeout && Sleep(ctx, writeRetryDelay) == nil {
		a, _ = w.SendTo(ctx, w.Home, r)
	}
	if a.OutcomeKnown() {
		return a
	}
	w.load.fail(a)
	if a.Status == http.StatusTooManyRequests {
		_ = Sleep(ctx, RetryDelay)
		return a
	}
	_ = Sleep(ctx, writeRetryDelay)
	if a, _ = w.Retry(ctx, r, writeRetryTimeout-time.Since(began), writeRetryDelay, w.randomNode); !a.OutcomeKnown() {
		return call.Response{}
	}
	return a
}

// Create creates a patient. It reports false without an acknowledgement, because the NHS number is then unknown.
func (w *Worker) Create(ctx context.Context) (*Subject, bool) {
	s := &Subject{FirstValue: w.load.Names.Name(), birthDate: w.load.Names.birthDate(), createSent: time.Now()}
	a := w.retryWrite(ctx, createRequest(s.FirstValue, s.birthDate))
	o := succeeded
	switch {
	case a.Status == http.StatusTooManyRequests:
		o = refused
	case !a.OutcomeKnown():
		o = ambiguous
	case a.Status != http.StatusCreated:
		o = refused
		w.load.AddFinding(WrongResponse, nil, "create: status %d %s", a.Status, a.Code())
	default:
		s.Number, s.nameID = gjson.GetBytes(a.Body, "id").String(), gjson.GetBytes(a.Body, "name.0.id").String()
		s.known, s.createAcked = State{a.Version(), s.FirstValue, positionOf(a)}, time.Now()
	}
	w.load.counts[kindCreate][o].Add(1)
	return s, o == succeeded
}

// renew periodically brings a new patient into use, and replaces exhausted ones, until ctx is done.
func (w *Worker) renew(ctx context.Context) {
	defer w.Close()
	wanted := w.load.Config.Subjects
	for Sleep(ctx, max(subjectLife, w.load.Config.Life)/time.Duration(wanted)) == nil {
		for missing := 1 + w.load.subjects.dropExhausted(w.load.now()); missing > 0 && ctx.Err() == nil; missing-- {
			w.Home = w.randomNode()
			if s, ok := w.Create(context.WithoutCancel(ctx)); ok {
				w.searchNew(context.WithoutCancel(ctx), s)
				w.load.subjects.add(s, wanted, w.load.now())
			}
		}
	}
}

// searchNew checks, through a random node, that bleve finds a newly created patient. A later search would prove less:
// any indexed version leads to the patient, whose current name is then compared.
func (w *Worker) searchNew(ctx context.Context, s *Subject) {
	w.Home = w.randomNode()
	a := w.sendHome(ctx, mistypedRequest(s, s.FirstValue))
	if !a.OutcomeKnown() {
		w.load.counts[kindSearch][refused].Add(1)
		return
	}
	w.load.counts[kindSearch][succeeded].Add(1)
	if _, _, found := foundIn(a.Body, s.Number); !found {
		w.load.AddFinding(notFound, nil, "a new patient, at %s: status %d %s", w.Home.ID, a.Status, a.Code())
	}
}
