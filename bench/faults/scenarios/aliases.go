package scenarios

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/faults"
	"vertebra/bench/people"
)

const (
	// pairWorkers create pairs concurrently. Each pauses for up to pairRest between pairs, so that a thousand pairs
	// span many faults.
	pairWorkers = 4
	pairRest    = 1500 * time.Millisecond
	// pairTimeout is how long a client retries a request.
	pairTimeout = 45 * time.Second
	// pairPeople is the number of patients that the pointers refer to.
	pairPeople = 64
)

// AliasResult is the result of [Aliases].
type AliasResult struct {
	Nodes int    `json:"nodes"`
	Seed  uint64 `json:"seed"`
	// Pairs counts the pairs of creates with the same ID, and Disturbed those that needed a retry.
	Pairs, Disturbed int
	// Reads counts the concurrent reads, and Answered those that got a definite response.
	Reads, Answered int
	// Audited counts the final reads and searches through every node.
	Audited  int
	Faults   []faults.Fault
	Took     time.Duration
	Findings []string
}

// Aliases checks that pointer IDs stay unique while nodes are killed, paused and partitioned. Two clients repeatedly
// race to create a pointer with the same ID, for different patients and through different nodes, while a third reads
// it.
//
// Exactly one create must succeed, and the other must get a conflict. Reads must return only the winner's pointer, and
// must not miss it once it was read or acknowledged. At the end, every node must return it by ID and in a search for
// the winner's patient only.
func Aliases(ctx context.Context, c faults.Config, pairs int) (AliasResult, error) {
	r := &aliasRun{config: c, result: AliasResult{Nodes: c.Nodes, Seed: c.Seed, Pairs: pairs}}
	err := faults.WithLab(ctx, c, "aliases", func(l *faults.Lab) (err error) {
		r.lab, r.began = l, time.Now()
		r.result.Faults, err = l.RunWithFaults(ctx, faults.Plan(basicMix(), scheduleLength, c.Seed), r.began, func() {
			var workers sync.WaitGroup
			for k := range pairWorkers {
				workers.Go(func() { r.work(ctx, k, pairs) })
			}
			workers.Wait()
		})
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		r.audit(ctx)
		for _, crash := range l.Crashes() {
			r.addFinding("%v", crash)
		}
		r.result.Took = time.Since(r.began)
		l.KeepData = len(r.list()) > 0
		return ctx.Err()
	})
	r.result.Findings = r.list()
	return r.result, err
}

// aliasRun is the state of one run of [Aliases].
type aliasRun struct {
	findings
	lab    *faults.Lab
	config faults.Config
	began  time.Time
	next   atomic.Int64

	mu     sync.Mutex
	result AliasResult
	pairs  []*pair
}

// pair is two concurrent creates with the same ID.
type pair struct {
	id     string
	people [2]string
	// statuses holds each client's final HTTP status, or 0 after a timeout.
	statuses [2]int
	// seen is set once the pointer was read or acknowledged. about is the patient that a read returned.
	seen  atomic.Bool
	about atomic.Value
}

// work runs pairs until the requested number is reached.
func (r *aliasRun) work(ctx context.Context, worker, pairs int) {
	dice := rand.New(rand.NewPCG(r.config.Seed, uint64(worker)+7))
	generator := people.New(r.config.Seed)
	for ctx.Err() == nil {
		n := int(r.next.Add(1))
		if n > pairs {
			return
		}
		one := dice.IntN(pairPeople)
		p := &pair{id: fmt.Sprintf("%s-%d-%d", pointerOrganisation, r.config.Seed, n),
			people: [2]string{string(generator.Number(one)), string(generator.Number((one + 1 + dice.IntN(pairPeople-1)) % pairPeople))}}
		r.make(ctx, p, dice)
		r.check(p)
		if n%100 == 0 {
			r.config.Logf("%d pairs, %v", n, time.Since(r.began).Round(time.Second))
		}
		_ = faults.Sleep(ctx, time.Duration(dice.Int64N(int64(pairRest))))
	}
}

// make runs both creates and a concurrent reader.
func (r *aliasRun) make(ctx context.Context, p *pair, dice *rand.Rand) {
	nodes := r.lab.Nodes
	first := dice.IntN(len(nodes))
	start, done := make(chan struct{}), make(chan struct{})
	disturbed := [2]bool{}
	var both, reading sync.WaitGroup
	for i := range p.people {
		at, seed := (first+i)%len(nodes), dice.Uint64()
		both.Go(func() {
			<-start
			p.statuses[i], disturbed[i] = r.create(ctx, p, i, at, rand.New(rand.NewPCG(seed, 1)))
		})
	}
	at := dice.IntN(len(nodes))
	reading.Go(func() { r.read(ctx, p, at, done) })
	close(start)
	both.Wait()
	close(done)
	reading.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pairs = append(r.pairs, p)
	if disturbed[0] || disturbed[1] {
		r.result.Disturbed++
	}
}

// create retries one client's request until its outcome is known. Retries go to random nodes.
func (r *aliasRun) create(ctx context.Context, p *pair, i, at int, dice *rand.Rand) (status int, disturbed bool) {
	c := newPointerClient()
	defer c.Close()
	a, again := c.Retry(ctx, pointerRequest(http.MethodPut, p.id, p.people[i]), pairTimeout, 100*time.Millisecond, func() *faults.Node {
		n := r.lab.Nodes[at]
		at = dice.IntN(len(r.lab.Nodes))
		return n
	})
	switch {
	case !a.OutcomeKnown():
		return 0, true
	case a.Status == http.StatusCreated || a.Status == http.StatusConflict:
		p.seen.Store(true) // a conflict also proves that the pointer exists
	default:
		r.addFinding("%s: create got status %d %s", p.id, a.Status, a.Code())
	}
	return a.Status, again > 0
}

// read reads the ID until both creates have finished, moving to the next node after a failure.
func (r *aliasRun) read(ctx context.Context, p *pair, at int, done <-chan struct{}) {
	c := newPointerClient()
	defer c.Close()
	reads, responded := 0, 0
	for over := false; !over && ctx.Err() == nil; {
		select {
		case <-done:
			over = true // read once more, after the acknowledgements
		case <-time.After(time.Millisecond):
		}
		before := p.seen.Load()
		reads++
		a, _ := c.SendTo(ctx, r.lab.Nodes[at%len(r.lab.Nodes)], call.New(http.MethodGet, consumerPath+"/"+p.id))
		switch {
		case a.Status == http.StatusOK:
			responded++
			r.checkRead(p, a.Body)
		case a.Status == http.StatusNotFound:
			responded++
			if before {
				r.addFinding("%s: read as absent after it was there", p.id)
			}
		case a.OutcomeKnown():
			r.addFinding("%s: a read got status %d %s", p.id, a.Status, a.Code())
		default:
			at++
			_ = faults.Sleep(ctx, faults.RetryDelay)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result.Reads, r.result.Answered = r.result.Reads+reads, r.result.Answered+responded
}

// checkRead checks a read response against earlier ones.
func (r *aliasRun) checkRead(p *pair, body []byte) {
	about := gjson.GetBytes(body, "subject.identifier.value").Str
	if gjson.GetBytes(body, "id").Str != p.id || about != p.people[0] && about != p.people[1] {
		r.addFinding("%s: a read shows another pointer", p.id)
		return
	}
	if before := p.about.Swap(about); before != nil && before != about {
		r.addFinding("%s: reads show pointers about both people", p.id)
	}
	p.seen.Store(true)
}

// check checks that exactly one create won, and that reads agree with it.
func (r *aliasRun) check(p *pair) {
	won := 0
	for i, status := range p.statuses {
		switch status {
		case http.StatusCreated:
			won++
			if about := p.about.Load(); about != nil && about != p.people[i] {
				r.addFinding("%s: the one who won is not the one whose pointer was read", p.id)
			}
		case 0:
			r.addFinding("%s: a client got no response for %v", p.id, pairTimeout)
		}
	}
	if won != 1 {
		r.addFinding("%s: %d clients each created it: %v", p.id, won, p.statuses)
	}
}

// audit heals the cluster and looks up every pair's pointer through every node.
func (r *aliasRun) audit(ctx context.Context) {
	settling, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := r.lab.Recover(settling); err != nil {
		r.addFinding("the nodes did not recover: %v", err)
		return
	}
	var nodes sync.WaitGroup
	for _, n := range r.lab.Nodes {
		nodes.Go(func() { r.auditNode(ctx, n) })
	}
	nodes.Wait()
}

func (r *aliasRun) auditNode(ctx context.Context, n *faults.Node) {
	c := newPointerClient()
	defer c.Close()
	audited := 0
	ask := func(q call.Request) (call.Response, bool) {
		a, _ := c.Retry(ctx, q, recoveryTimeout, 100*time.Millisecond, func() *faults.Node { return n })
		if !a.OutcomeKnown() {
			r.addFinding("%s does not respond", n.ID)
			return a, false
		}
		audited++
		return a, true
	}
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.result.Audited += audited
	}()
	found := map[string]map[string]bool{}
	for _, p := range r.pairs {
		for _, number := range p.people {
			if found[number] == nil {
				a, ok := ask(consumerSearch(number))
				if !ok {
					return
				}
				found[number] = pointersIn(a.Body)
			}
		}
	}
	for _, p := range r.pairs {
		winner, loser := p.people[0], p.people[1]
		if p.statuses[1] == http.StatusCreated {
			winner, loser = loser, winner
		}
		for _, path := range []string{consumerPath, producerPath} {
			a, ok := ask(call.New(http.MethodGet, path+"/"+p.id))
			if !ok {
				return
			}
			if about := gjson.GetBytes(a.Body, "subject.identifier.value").Str; a.Status != http.StatusOK || about != winner {
				r.addFinding("%s: through %s it is read with %d, about the winner %t", p.id, n.ID, a.Status, about == winner)
			}
		}
		if !found[winner][p.id] || found[loser][p.id] {
			r.addFinding("%s: through %s a search finds it about the winner %t, about the loser %t", p.id, n.ID, found[winner][p.id], found[loser][p.id])
		}
	}
}

// Wrong implements [faults.Report].
func (r AliasResult) Wrong() string {
	if len(r.Findings) == 0 {
		return ""
	}
	return fmt.Sprintf("%d findings", len(r.Findings))
}

// WriteText implements [faults.Report].
func (r AliasResult) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%d nodes, seed %d: %d pairs in %v, %d of them retried; %d faults; %d of %d concurrent reads completed; %d reads and searches afterwards\n",
		r.Nodes, r.Seed, r.Pairs, r.Took.Round(time.Second), r.Disturbed, len(r.Faults), r.Answered, r.Reads, r.Audited)
	for _, f := range r.Findings {
		fmt.Fprintln(&b, "  finding:", f)
	}
	if len(r.Findings) == 0 {
		fmt.Fprintln(&b, "  no findings")
	}
	_, err := io.WriteString(w, b.String())
	return err
}
