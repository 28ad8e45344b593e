package recalls

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
	"vertebra/consensus/pacing"
)

// ErrWrong means that a recall omitted or wrongly included a patient.
var ErrWrong = errors.New("some recalls returned incorrect results")

// Settings describe the node and the run.
type Settings struct {
	// HTTP is the node's host:port. It holds the first People of the Generator, with Vaccinations each.
	HTTP                 string
	Generator            *people.Generator
	People, Vaccinations int
	// Recalls is how many lots of each size are recalled while nothing is written.
	Recalls int
	// Writes is the vaccinations recorded per second in the second phase, which lasts for Measure.
	Writes  int
	Measure time.Duration
	// Nonce distinguishes this run's data from that of other runs.
	Nonce uint64
}

const (
	// writers limits the writes in flight.
	writers = 64
	// usualPage is the service's default, and largestPage its limit.
	usualPage, largestPage = 100, 1000
)

// lot is the expected result of a recall.
type lot struct {
	name     string
	listed   []string
	withheld int
}

// page is one page of a recall response.
type page struct {
	AsOf            time.Time
	Total, Withheld int
	People          []struct{ NHSNumber string }
	Next            string
}

type run struct {
	Settings
	client *call.Client
	out    io.Writer
	// listed holds the patients that a recall may disclose.
	listed []recipient
	wrong  atomic.Int64
}

// Run waits for the search index to be built, runs the benchmark and writes one line per result.
func Run(ctx context.Context, s Settings, out io.Writer) error {
	r := &run{Settings: s, client: call.NewClient(http.Header{}, time.Minute), out: out}
	defer r.client.Close()
	usual, large := r.scan()
	if len(r.listed) == 0 {
		return errors.New("none of these people can be vaccinated")
	}
	if err := r.awaitIndex(ctx); err != nil {
		return err
	}
	for _, lots := range [][]lot{usual, large} {
		if err := r.idle(ctx, lots); err != nil {
			return err
		}
	}
	if s.Writes > 0 {
		if err := r.busy(ctx, usual); err != nil {
			return err
		}
	}
	if n := r.wrong.Load(); n > 0 {
		return fmt.Errorf("%w: %d", ErrWrong, n)
	}
	return nil
}

// scan computes the expected usual and large lots, in random order.
func (r *run) scan() (usual, large []lot) {
	var numbers []string
	hidden := map[string]bool{}
	for i := range r.People {
		if p := r.Generator.Person(i); p.Live {
			numbers = append(numbers, string(p.Number))
			if gjson.GetBytes(p.Resource, "meta.security.0.code").Str == "V" {
				hidden[string(p.Number)] = true
			} else {
				r.listed = append(r.listed, recipient{string(p.Number), p.BirthDate})
			}
		}
	}
	slices.Sort(numbers)
	dice := rand.New(rand.NewPCG(r.Nonce, 0))
	for nth := range r.Vaccinations {
		places := map[string]int{}
		var lots []lot
		for _, number := range numbers {
			name := care.LotOf(number, nth)
			if _, known := places[name]; !known {
				places[name], lots = len(lots), append(lots, lot{name: name})
			}
			l := &lots[places[name]]
			if hidden[number] {
				l.withheld++
			} else {
				l.listed = append(l.listed, number)
			}
		}
		if nth == care.LargeDose {
			large = lots
		} else {
			usual = append(usual, lots...)
		}
	}
	for _, lots := range [][]lot{usual, large} {
		dice.Shuffle(len(lots), func(i, j int) { lots[i], lots[j] = lots[j], lots[i] })
	}
	return usual, large
}

// awaitIndex waits until the node serves recalls.
func (r *run) awaitIndex(ctx context.Context) error {
	for began, waited := time.Now(), false; ; waited = true {
		a, err := r.client.Send(ctx, r.HTTP, care.Recall("none", 1, ""))
		switch {
		case err != nil:
			return err
		case a.Status != http.StatusServiceUnavailable && waited:
			fmt.Fprintf(r.out, "waited %v for the search index\n", time.Since(began).Round(time.Second))
			return nil
		case a.Status != http.StatusServiceUnavailable:
			return nil
		case !waited:
			fmt.Fprintln(r.out, "the node cannot serve recalls yet: waiting")
		}
		if !pacing.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

func (r *run) ask(ctx context.Context, name string, limit int, after string) (p page, took time.Duration, err error) {
	began := time.Now()
	a, err := r.client.Send(ctx, r.HTTP, care.Recall(name, limit, after))
	took = time.Since(began)
	if err == nil && a.Status != http.StatusOK {
		err = fmt.Errorf("a recall got status %d %s", a.Status, a.Code())
	}
	if err == nil {
		err = json.Unmarshal(a.Body, &p)
	}
	return p, took, err
}

func (p page) numbers() (all []string) {
	for _, person := range p.People {
		all = append(all, person.NHSNumber)
	}
	return all
}

// whole reads all pages of a lot. asOf is that of the first page, and oldest the greatest age of a page on arrival.
func (r *run) whole(ctx context.Context, name string) (numbers []string, asOf time.Time, oldest time.Duration, err error) {
	for after, more := "", true; more && err == nil; more = after != "" {
		var p page
		p, _, err = r.ask(ctx, name, largestPage, after)
		if after == "" {
			asOf = p.AsOf
		}
		numbers, after, oldest = append(numbers, p.numbers()...), p.Next, max(oldest, time.Since(p.AsOf))
	}
	return numbers, asOf, oldest, err
}

// first reads and checks the first page of a lot.
func (r *run) first(ctx context.Context, l lot) (time.Duration, error) {
	p, took, err := r.ask(ctx, l.name, usualPage, "")
	if err == nil && (p.Total != len(l.listed) || p.Withheld != l.withheld || !slices.Equal(p.numbers(), l.listed[:min(len(l.listed), usualPage)])) {
		r.wrong.Add(1)
	}
	return took, err
}

// idle recalls each lot once, so that no cache has it, and then reads all pages of a twentieth of them.
func (r *run) idle(ctx context.Context, lots []lot) error {
	if lots = lots[:min(len(lots), r.Recalls)]; len(lots) == 0 {
		return nil
	}
	firsts, wholes := outcome.NewHistogram(), outcome.NewHistogram()
	size, before := 0, r.wrong.Load()
	for _, l := range lots {
		took, err := r.first(ctx, l)
		if err != nil {
			return err
		}
		firsts.Record(took)
		size += len(l.listed)
	}
	for _, l := range lots[:1+len(lots)/20] {
		began := time.Now()
		numbers, _, _, err := r.whole(ctx, l.name)
		if err != nil {
			return err
		}
		wholes.Record(time.Since(began))
		if !slices.Equal(numbers, l.listed) {
			r.wrong.Add(1)
		}
	}
	fmt.Fprintf(r.out, "%d lots of %d people: total and first page p50 %v, p99 %v; all pages of %d lots p50 %v; %d differ from the scan\n",
		len(lots), size/len(lots), firsts.Rounded(50), firsts.Describe(99),
		wholes.Count(), wholes.Rounded(50), r.wrong.Load()-before)
	return nil
}

// acknowledged are the vaccinations of a run, by their lot. A new lot begins after each largestPage.
type acknowledged struct {
	mu     sync.Mutex
	lots   map[string][]vaccinated
	newest string
	count  int
	// slowest is the longest time that a write took, whatever its outcome.
	slowest time.Duration
}

// vaccinated records when a patient's vaccination was acknowledged.
type vaccinated struct {
	number string
	at     time.Time
}

// missing counts the vaccinations of a lot that a recall lacks, although they were acknowledged before the recall was
// sent or before its asOf. The node runs on this machine, so the clocks agree.
func (a *acknowledged) missing(lot string, recalled []string, sent, asOf time.Time) (n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, v := range a.lots[lot] {
		if _, found := slices.BinarySearch(recalled, v.number); !found && (v.at.Before(sent) || v.at.Before(asOf)) {
			n++
		}
	}
	return n
}

// busy records vaccinations at the configured rate, while one client alternately recalls the newest lot and a preloaded
// one.
func (r *run) busy(ctx context.Context, lots []lot) error {
	written := &acknowledged{lots: map[string][]vaccinated{}}
	began := time.Now()
	all, ctx := errgroup.WithContext(ctx)
	var next atomic.Int64
	for range writers {
		all.Go(func() error { return r.write(ctx, began, &next, written) })
	}
	loaded := outcome.NewHistogram()
	var oldest time.Duration
	fresh, missed, before := 0, 0, r.wrong.Load()
	all.Go(func() error {
		for i := len(lots) - 1; time.Since(began) < r.Measure; i = (i + len(lots) - 1) % len(lots) {
			took, err := r.first(ctx, lots[i])
			if err != nil {
				return err
			}
			loaded.Record(took)
			written.mu.Lock()
			name, sent := written.newest, time.Now()
			written.mu.Unlock()
			if name == "" {
				continue
			}
			numbers, asOf, age, err := r.whole(ctx, name)
			if err != nil {
				return err
			}
			missed += written.missing(name, numbers, sent, asOf)
			fresh, oldest = fresh+1, max(oldest, age)
		}
		return nil
	})
	if err := all.Wait(); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "under %.0f writes/s: %d lots of the load p50 %v, p99 %v, %d differ from the scan\n",
		float64(written.count)/time.Since(began).Seconds(), loaded.Count(), loaded.Rounded(50), loaded.Describe(99), r.wrong.Load()-before)
	fmt.Fprintf(r.out, "%d recalls of the lot being written: %d vaccinations missing that were acknowledged before; asOf at most %v old on arrival\n",
		fresh, missed, oldest.Round(time.Millisecond))
	fmt.Fprintf(r.out, "the slowest write took %v\n", written.slowest.Round(time.Millisecond))
	r.wrong.Add(int64(missed))
	return nil
}

// write records each next vaccination when it is due, until the time is over.
func (r *run) write(ctx context.Context, began time.Time, next *atomic.Int64, written *acknowledged) error {
	for {
		nth := next.Add(1) - 1
		due := time.Duration(nth) * time.Second / time.Duration(r.Writes)
		if max(due, time.Since(began)) >= r.Measure {
			return nil
		}
		if !pacing.Sleep(ctx, time.Until(began.Add(due))) {
			return ctx.Err()
		}
		to := r.listed[(r.Nonce/1000+uint64(nth)*7919)%uint64(len(r.listed))]
		v := care.Vaccination{Number: to.number, Born: to.born,
			Identifier: fmt.Sprint("recall-", r.Nonce, "-", nth), Lot: fmt.Sprint("N", r.Nonce, "X", nth/largestPage)}
		sent := time.Now()
		a, err := r.client.Send(ctx, r.HTTP, v.Record())
		written.mu.Lock()
		written.slowest = max(written.slowest, time.Since(sent))
		written.mu.Unlock()
		switch {
		case err != nil:
			return err
		case !a.OutcomeKnown():
			continue // excluded from the reported rate
		case a.Status != http.StatusCreated:
			return fmt.Errorf("a vaccination got status %d %s", a.Status, a.Code())
		}
		written.mu.Lock()
		written.lots[v.Lot], written.newest = append(written.lots[v.Lot], vaccinated{v.Number, time.Now()}), v.Lot
		written.count++
		written.mu.Unlock()
	}
}

// recipient is a patient who can be given a dose.
type recipient struct{ number, born string }
