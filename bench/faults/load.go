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
	// settlePatience is how long a write without an answer is sent again: longer than
	// any election, and than a restart of all nodes at once mostly takes.
	settlePatience = 6 * time.Second
	// settlePause is between two tries of it.
	settlePause = 100 * time.Millisecond
	// subjectLife is how long a subject is in use, at least.
	subjectLife = 4 * time.Second
	// retriedOneIn is the share of acknowledged writes that are sent once more.
	retriedOneIn = 20
	// maxFindings is how many findings of one kind are kept: after a few the rest are
	// seldom news.
	maxFindings = 50
	// toldFailures is how many failed requests a finding describes.
	toldFailures = 10
)

// load is the clients of a run, and what they were told.
type load struct {
	lab      *lab
	config   Config
	began    time.Time
	subjects subjects
	coiner   *coiner
	counts   [kinds][outcomes]atomic.Int64
	// failed counts the requests that the service did not answer at the first try.
	failed atomic.Int64

	mu sync.Mutex
	// failures tell when the first of those requests ended, and how.
	failures []string
	findings []Finding
	kept     map[string]int // by kind
	// overtime is how long the run continued after its Duration.
	overtime time.Duration
}

func newLoad(l *lab, c Config) *load {
	return &load{lab: l, config: c, began: time.Now(), coiner: newCoiner(c.Seed), kept: map[string]int{}}
}

// now is the time since the run began, by a clock that never jumps.
func (l *load) now() time.Duration { return time.Since(l.began) }

// fail counts a request that the service did not answer at the first try.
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

// answered counts the operations that the service answered.
func (l *load) answered() (total int64) {
	for k := range l.counts {
		total += l.counts[k][succeeded].Load() + l.counts[k][mismatched].Load()
	}
	return total
}

// worker is one caller at one node. It reaches the others only to settle what its own
// left open.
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

// anywhere draws a node.
func (w *worker) anywhere() *node { return w.load.lab.nodes[w.dice.IntN(len(w.load.lab.nodes))] }

// operate does one operation. A hundred is dealt out among the kinds.
func (w *worker) operate(ctx context.Context, s *subject) {
	switch roll := w.dice.IntN(100); {
	case roll < 38:
		w.read(ctx, s)
	case roll < 63:
		w.finishWrite(ctx, s, kindWrite, s.newest().version)
	case roll < 67:
		// For a version that is gone, where one is.
		if before := s.newest().version - 1; before > 0 {
			w.finishWrite(ctx, s, kindCompare, before)
		}
	case roll < 79:
		// The newest name, or the first one, which is mostly gone: as it is, or with a wildcard in the middle. Postings answer
		// both.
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
		_ = wait(ctx, retryPause) // the context of an operation does not end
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

// finishRead carries out a read and enters what it saw. A person who is not there is
// version 0, which no register has.
func (w *worker) finishRead(ctx context.Context, s *subject, o operation, r call.Request) (call.Answer, bool) {
	a := w.ask(ctx, r)
	o.Return, o.Outcome = w.load.now(), refused
	switch {
	case a.Status == http.StatusOK:
		o.Outcome, o.Version, o.Got = succeeded, a.Version(), familyOf(a.Body)
		if age := a.Age(); o.Kind == kindBounded && age != call.NoAge {
			// Age is rounded up to a second, and counts until the answer leaves.
			if age-time.Second >= o.MaxAge+o.Return-o.Call {
				w.load.find(boundExceeded, s, "%s answered with Age %v to a max-age of %v", o.Node, age, o.MaxAge)
			}
			o.MaxAge = min(o.MaxAge, age) // an answer that says it is younger is held to that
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

// withWildcard leaves four letters out of a name. It may have a wildcard from the third
// letter on.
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
		// An acknowledged write is sent again, to any node: the answer is the first one.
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

// settle sends a write until it is known what became of it, first at home and then anywhere. Only a 429 to the
// first try says that nothing was done, and is returned: a later one says nothing of the tries before it.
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

// create makes a subject. One whose creation is never answered is left out: its number
// is not known.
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

// renew brings new subjects into use until the context ends: one every so often, and
// more while there are too few.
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

// searchNew searches for a person just created, through any node and in the way that
// bleve answers. Later it would prove less: any version that bleve was ever fed leads
// to the person, and the name is compared with the present one.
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
