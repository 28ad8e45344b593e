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
	// settlePatience is how long an unacknowledged write is retried. It outlasts any election and most restarts of the
	// whole cluster.
	settlePatience = 6 * time.Second
	// settlePause is the delay between those retries.
	settlePause = 100 * time.Millisecond
	// subjectLife is the minimum time for which a patient stays in use.
	subjectLife = 4 * time.Second
	// One acknowledged write in retriedOneIn is sent again.
	retriedOneIn = 20
	// maxFindings limits the findings kept of each kind. Later ones rarely add information.
	maxFindings = 50
	// toldFailures is how many failed requests a finding describes.
	toldFailures = 10
)

// load runs the clients of a run, and holds their histories and findings.
type load struct {
	lab      *lab
	config   Config
	began    time.Time
	subjects subjects
	coiner   *coiner
	counts   [kinds][outcomes]atomic.Int64
	// failed counts the requests whose first attempt got no definite response.
	failed atomic.Int64

	mu sync.Mutex
	// failures describes the first few of those requests.
	failures []string
	findings []Finding
	kept     map[string]int // by kind
	// overtime is how long the run continued after its Duration.
	overtime time.Duration
}

func newLoad(l *lab, c Config) *load {
	return &load{lab: l, config: c, began: time.Now(), coiner: newCoiner(c.Seed), kept: map[string]int{}}
}

// now returns the monotonic time since the start of the run.
func (l *load) now() time.Duration { return time.Since(l.began) }

// fail counts a request whose first attempt got no definite response.
func (l *load) fail(a call.Answer) {
	if l.failed.Add(1) > toldFailures {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures = append(l.failures, fmt.Sprintf("at %v: status %d %s", l.now().Round(time.Millisecond), a.Status, gjson.GetBytes(a.Body, "issue.0.diagnostics").Str))
}

func (l *load) find(kind string, s *subject, format string, arguments ...any) {
	f := Finding{Kind: kind, Subject: -1, Detail: fmt.Sprintf(format, arguments...)}
	if s != nil {
		f.Subject = s.ordinal
	}
	l.add(f)
}

func (l *load) add(found ...Finding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range found {
		if l.kept[f.Kind]++; l.kept[f.Kind] <= maxFindings {
			l.findings = append(l.findings, f)
		}
	}
}

// answered counts the operations that got a definite response.
func (l *load) answered() (total int64) {
	for k := range l.counts {
		total += l.counts[k][succeeded].Load() + l.counts[k][mismatched].Load()
	}
	return total
}

// worker is a client attached to one node. It uses other nodes only to retry writes.
type worker struct {
	client
	load   *load
	number int
	home   *node
	dice   *rand.Rand
}

func (l *load) newWorker(number int) *worker {
	c := newClient(callPatience)
	if l.config.Dial != nil {
		c.DialBy(l.config.Dial)
	}
	return &worker{client: c, load: l, number: number, home: l.lab.nodes[number%len(l.lab.nodes)],
		dice: rand.New(rand.NewPCG(l.config.Seed, 100+uint64(number)))}
}

// anywhere returns a random node.
func (w *worker) anywhere() *node { return w.load.lab.nodes[w.dice.IntN(len(w.load.lab.nodes))] }

// operate performs one operation of a random kind.
func (w *worker) operate(ctx context.Context, s *subject) {
	switch roll := w.dice.IntN(100); {
	case roll < 38:
		w.read(ctx, s)
	case roll < 63:
		w.finishWrite(ctx, s, kindWrite, s.newest().version)
	case roll < 67:
		// Write to an outdated version, if there is one.
		if before := s.newest().version - 1; before > 0 {
			w.finishWrite(ctx, s, kindCompare, before)
		}
	case roll < 79:
		// Search for the newest name or for the first, which is usually outdated, with or without a wildcard. Postings
		// serve both forms.
		family := s.newest().value
		if w.dice.IntN(4) == 0 {
			family = s.first
		}
		if w.dice.IntN(2) == 0 {
			family = withWildcard(family)
		}
		w.searchFor(ctx, s, family)
	case roll < 91:
		seconds := 1 + w.dice.IntN(5)
		o := w.begin(kindBounded)
		o.MaxAge = time.Duration(seconds) * time.Second
		w.finishRead(ctx, s, o, boundedRequest(s, seconds))
	default:
		w.readPositioned(ctx, s)
	}
}

func (w *worker) begin(k kind) operation {
	return operation{Client: w.number, Node: w.home.id, Kind: k, Call: w.load.now()}
}

func (w *worker) end(s *subject, o operation) {
	w.load.counts[o.Kind][o.Outcome].Add(1)
	s.record(o)
}

// ask sends a request to the worker's own node.
func (w *worker) ask(ctx context.Context, r call.Request) call.Answer {
	a, err := w.send(ctx, w.home, r)
	if !a.Settled() {
		w.load.fail(a)
	}
	if err != nil {
		_ = wait(ctx, retryPause) // an operation's context is never cancelled
	}
	return a
}

func (w *worker) read(ctx context.Context, s *subject) (call.Answer, bool) {
	return w.finishRead(ctx, s, w.begin(kindRead), readRequest(s))
}

func (w *worker) readPositioned(ctx context.Context, s *subject) (call.Answer, bool) {
	known := s.newest()
	o := w.begin(kindPositioned)
	o.AtLeast = known.version
	r := readRequest(s)
	r.Header.Set("Vertebra-Position", known.position)
	return w.finishRead(ctx, s, o, r)
}

// finishRead sends a read and records the result. A missing patient is recorded as version 0, which no register has.
func (w *worker) finishRead(ctx context.Context, s *subject, o operation, r call.Request) (call.Answer, bool) {
	a := w.ask(ctx, r)
	o.Return, o.Outcome = w.load.now(), refused
	switch {
	case a.Status == http.StatusOK:
		o.Outcome, o.Version, o.Got = succeeded, a.Version(), familyOf(a.Body)
		if age := a.Age(); o.Kind == kindBounded && age != call.NoAge {
			// Age is rounded up to a second, and includes the time until the response is sent.
			if age-time.Second >= o.MaxAge+o.Return-o.Call {
				w.load.find(boundExceeded, s, "%s answered with Age %v to a max-age of %v", o.Node, age, o.MaxAge)
			}
			o.MaxAge = min(o.MaxAge, age) // check the response against the age that it claims
		}
		s.learn(knowledge{o.Version, o.Got, positionOf(a)})
	case a.Status == http.StatusNotFound:
		o.Outcome = succeeded
	case a.Settled():
		w.load.find(wrongAnswer, s, "%v at %s: status %d %s", o.Kind, o.Node, a.Status, a.Code())
	}
	w.end(s, o)
	return a, o.Outcome == succeeded
}

func positionOf(a call.Answer) string { return a.Header.Get("Vertebra-Position") }

// withWildcard replaces four letters of a name with a wildcard, which the API allows from the third letter on.
func withWildcard(family string) string { return family[:2] + "*" + family[6:] }

func (w *worker) searchFor(ctx context.Context, s *subject, family string) (found bool) {
	o := w.begin(kindSearch)
	o.Value = family
	a := w.ask(ctx, searchRequest(s, family))
	o.Return, o.Outcome = w.load.now(), refused
	if a.Settled() {
		if a.Status == http.StatusOK && gjson.GetBytes(a.Body, "resourceType").Str == "Bundle" {
			o.Outcome = succeeded
		} else {
			w.load.find(wrongAnswer, s, "search at %s: status %d %s", o.Node, a.Status, a.Code())
		}
		o.Version, o.Got, _ = foundIn(a.Body, s.number)
	}
	w.end(s, o)
	return o.Outcome == succeeded
}

func (w *worker) finishWrite(ctx context.Context, s *subject, k kind, expect uint64) {
	o := w.begin(k)
	o.Expect, o.Value = expect, w.load.coiner.name()
	r := writeRequest(s, o.Expect, o.Value)
	a := w.settle(ctx, r)
	o.Return = w.load.now()
	switch {
	case a.Status == http.StatusTooManyRequests:
		o.Outcome = refused
	case !a.Settled():
		o.Outcome = ambiguous
	case a.Status == http.StatusConflict && a.Code() == codeMismatch:
		o.Outcome = mismatched
	case a.Status != http.StatusOK || a.Version() != o.Expect+1 || familyOf(a.Body) != o.Value:
		o.Outcome = ambiguous
		w.load.find(wrongAnswer, s, "%v: status %d %s, version %d", o, a.Status, a.Code(), a.Version())
	default:
		s.learn(knowledge{a.Version(), o.Value, positionOf(a)})
	}
	w.end(s, o)
	if o.Outcome == succeeded && w.dice.IntN(retriedOneIn) == 0 {
		// Repeating an acknowledged write at any node must return the original response.
		at := w.anywhere()
		again, _ := w.send(ctx, at, r)
		outcome := refused
		if again.Settled() {
			outcome = succeeded
			if again.Status != a.Status || again.Version() != a.Version() || !bytes.Equal(again.Body, a.Body) {
				w.load.find(answeredAnew, s, "at %s: status %d version %d, first %d version %d", at.id, again.Status, again.Version(), a.Status, a.Version())
			}
		}
		w.load.counts[kindRetry][outcome].Add(1)
	}
}

// settle retries a write until its outcome is known, first at the home node and then at random nodes. It returns a 429
// only from the first attempt, since a later one does not prove that earlier attempts had no effect.
func (w *worker) settle(ctx context.Context, r call.Request) call.Answer {
	began := time.Now()
	a, _ := w.send(ctx, w.home, r)
	if a.Settled() {
		return a
	}
	if w.load.fail(a); a.Status == http.StatusTooManyRequests {
		_ = wait(ctx, retryPause)
		return a
	}
	_ = wait(ctx, settlePause)
	if a, _ = w.insist(ctx, r, settlePatience-time.Since(began), settlePause, w.anywhere); !a.Settled() {
		return call.Answer{}
	}
	return a
}

// create creates a patient. It reports false without an acknowledgement, because the NHS number is then unknown.
func (w *worker) create(ctx context.Context) (*subject, bool) {
	s := &subject{first: w.load.coiner.name(), birthDate: w.load.coiner.birthDate(), asked: time.Now()}
	a := w.settle(ctx, createRequest(s.first, s.birthDate))
	o := succeeded
	switch {
	case a.Status == http.StatusTooManyRequests:
		o = refused
	case !a.Settled():
		o = ambiguous
	case a.Status != http.StatusCreated:
		o = refused
		w.load.find(wrongAnswer, nil, "create: status %d %s", a.Status, a.Code())
	default:
		s.number, s.nameID = gjson.GetBytes(a.Body, "id").String(), gjson.GetBytes(a.Body, "name.0.id").String()
		s.known, s.made = knowledge{a.Version(), s.first, positionOf(a)}, time.Now()
	}
	w.load.counts[kindCreate][o].Add(1)
	return s, o == succeeded
}

// renew periodically brings a new patient into use, and replaces exhausted ones, until ctx is done.
func (w *worker) renew(ctx context.Context) {
	defer w.Close()
	wanted := w.load.config.Subjects
	for wait(ctx, max(subjectLife, w.load.config.Life)/time.Duration(wanted)) == nil {
		for missing := 1 + w.load.subjects.dropExhausted(w.load.now()); missing > 0 && ctx.Err() == nil; missing-- {
			w.home = w.anywhere()
			if s, ok := w.create(context.WithoutCancel(ctx)); ok {
				w.searchNew(context.WithoutCancel(ctx), s)
				w.load.subjects.add(s, wanted, w.load.now())
			}
		}
	}
}

// searchNew checks, through a random node, that bleve finds a newly created patient. A later search would prove less:
// any indexed version leads to the patient, whose current name is then compared.
func (w *worker) searchNew(ctx context.Context, s *subject) {
	w.home = w.anywhere()
	a := w.ask(ctx, mistypedRequest(s, s.first))
	if !a.Settled() {
		w.load.counts[kindSearch][refused].Add(1)
		return
	}
	w.load.counts[kindSearch][succeeded].Add(1)
	if _, _, found := foundIn(a.Body, s.number); !found {
		w.load.find(notFound, nil, "somebody just made, at %s: status %d %s", w.home.id, a.Status, a.Code())
	}
}
