package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/bench/drive"
	"vertebra/bench/outcome"
	"vertebra/consensus/pacing"
)

// requestKind is a kind of request in a comparison across data centres.
type requestKind string

const (
	kindRead   requestKind = "read"
	kindSearch requestKind = "exact search"
	kindWrite  requestKind = "write"
)

// The mix, in percent. The rest is reads. Writes have the share that they have in the spine day.
const (
	searchPercent = 20
	writePercent  = 20
)

const (
	// saturatingClients is the number of the closed loop's clients in each data centre.
	saturatingClients = 64
	// requestTimeout limits each request of both loops. Clients do not retry.
	requestTimeout = 5 * time.Second
	// longestOpenLoop limits the time that is spent collecting samples.
	longestOpenLoop = 2 * time.Minute
)

var (
	errWrongRecord = errors.New("the response is not the record")
	errStale       = errors.New("a read missed an acknowledged write")
)

// centresWorkload sends and checks the requests of one system. All data centres read, search for and write the same
// patients, chosen uniformly.
//
// A patient has one write in progress at a time, and writes are numbered in order, so a read must return at least the
// number that was acknowledged before it began. A failed write may take effect at any later time, so it ends that check
// for its patient.
type centresWorkload struct {
	data  data
	seed  uint64
	exact shape
	sites []site // by data centre

	mu        sync.Mutex // guards the fields below
	lastWrite uint64
	patients  []patientState
}

type patientState struct {
	acknowledged       uint64
	writing, uncertain bool
}

func newCentresWorkload(d data, seed uint64) (*centresWorkload, error) {
	shapes, err := traceShapes([]string{"trace-exact"})
	if err != nil {
		return nil, err
	}
	n := len(d.keys)
	return &centresWorkload{
		data: d, seed: seed, exact: shapes[0], lastWrite: uint64(n), patients: make([]patientState, n),
	}, nil
}

// initial returns the record that patient i has before the first write.
func (w *centresWorkload) initial(i int) []byte { return w.data.value(i, uint64(i+1)) }

// random returns the generator of a data centre's nth client or arrival in a phase. It is the same for every system.
func (w *centresWorkload) random(phase, centre, n int) *rand.Rand {
	return rand.New(rand.NewPCG(w.seed, uint64(phase)<<48|uint64(centre)<<40|uint64(n)))
}

// The phases, which draw different patients. Each loss adds its data centre to phaseLoss.
const (
	phaseClosed = iota
	phaseOpen
	phaseRecovery
	phaseLoss
)

// drawKind returns the kind of a data centre's next request.
func (w *centresWorkload) drawKind(centre int, rng *rand.Rand) requestKind {
	switch n := rng.IntN(100); {
	case n < writePercent:
		return kindWrite
	case n < writePercent+searchPercent && w.sites[centre].search != nil:
		return kindSearch
	}
	return kindRead
}

// send sends one request from a data centre, and checks the response.
func (w *centresWorkload) send(
	ctx context.Context, centre int, kind requestKind, rng *rand.Rand, timeout time.Duration,
) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch kind {
	case kindWrite:
		return w.write(ctx, w.sites[centre], rng.IntN(len(w.patients)))
	case kindSearch:
		return w.search(ctx, w.sites[centre], rng)
	}
	return w.read(ctx, w.sites[centre], rng.IntN(len(w.patients)))
}

func (w *centresWorkload) state(i int) patientState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.patients[i]
}

func (w *centresWorkload) read(ctx context.Context, s site, i int) error {
	before := w.state(i)
	value, err := s.read(ctx, w.data.keys[i])
	switch {
	case err != nil:
		return err
	case !w.data.isOf(i, value):
		return errWrongRecord
	case !before.uncertain && writeOf(value) < before.acknowledged:
		return errStale
	}
	return nil
}

func (w *centresWorkload) search(ctx context.Context, s site, rng *rand.Rand) error {
	number, query, err := w.data.draw(w.exact, rng)
	if err != nil {
		return err
	}
	found, err := s.search(ctx, query)
	if err == nil && !slices.Contains(found, number) {
		return errNotFound
	}
	return err
}

// write replaces the record of the first patient, from the given one on, who has no write in progress.
func (w *centresWorkload) write(ctx context.Context, s site, first int) error {
	i, number, ok := w.beginWrite(first)
	if !ok {
		return errors.New("every patient has a write in progress")
	}
	err := s.write(ctx, w.data.keys[i], w.data.value(i, number))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.patients[i] = patientState{acknowledged: number, uncertain: w.patients[i].uncertain || err != nil}
	return err
}

func (w *centresWorkload) beginWrite(first int) (i int, number uint64, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for step := range w.patients {
		i = (first + step) % len(w.patients)
		if !w.patients[i].writing {
			w.patients[i].writing = true
			w.lastWrite++
			return i, w.lastWrite, true
		}
	}
	return 0, 0, false
}

// saturate runs a closed loop in every data centre. It returns the successful requests per second after the warm-up,
// and the failures of that time.
func (w *centresWorkload) saturate(ctx context.Context, warmUp, d time.Duration) (float64, failures) {
	const failurePause = 10 * time.Millisecond // keeps a rejected client from spinning
	start := time.Now().Add(warmUp)
	end := start.Add(d)
	var completed atomic.Int64
	var mu sync.Mutex
	failed := failures{}
	var clients sync.WaitGroup
	for k := range len(w.sites) * saturatingClients {
		clients.Go(func() {
			centre := k % len(w.sites)
			rng := w.random(phaseClosed, centre, k)
			for ctx.Err() == nil && time.Now().Before(end) {
				err := w.send(ctx, centre, w.drawKind(centre, rng), rng, requestTimeout)
				now := time.Now()
				if err == nil && now.After(start) && !now.After(end) {
					completed.Add(1)
				}
				if err == nil {
					continue
				}
				if now.After(start) {
					mu.Lock()
					failed.add(err)
					mu.Unlock()
				}
				pacing.Sleep(ctx, failurePause)
			}
		})
	}
	clients.Wait()
	return float64(completed.Load()) / d.Seconds(), failed
}

// timeForSamples returns how long an open loop at a total rate must run for each data centre to send that many requests
// of the rarest kind. Arrivals are random, so it adds 15%, which is over four standard deviations of 1,000.
func timeForSamples(samples int, rate float64) time.Duration {
	rarest := rate / voters * min(searchPercent, writePercent) / 100
	seconds := min(1.15*float64(samples)/rarest, longestOpenLoop.Seconds())
	return time.Duration(seconds * float64(time.Second))
}

// offer runs an open loop at a total rate, and returns the latencies of each kind in each data centre. They count from
// a request's arrival. A failed request counts as a timeout, so that failing quickly cannot improve a percentile.
func (w *centresWorkload) offer(ctx context.Context, rate float64, warmUp, d time.Duration) (all []latency) {
	type series struct {
		kind   requestKind
		centre int
	}
	var mu sync.Mutex // guards both maps
	took, failed := map[series]outcome.Histogram{}, map[series]failures{}
	var order []series
	for _, kind := range []requestKind{kindRead, kindSearch, kindWrite} {
		for centre := range w.sites {
			s := series{kind, centre}
			order, took[s], failed[s] = append(order, s), outcome.NewHistogram(), failures{}
		}
	}
	start := time.Now().Add(warmUp)
	arriving, cancel := context.WithTimeout(ctx, warmUp+d)
	defer cancel()
	var loops sync.WaitGroup
	for centre := range w.sites {
		send := func(i int, due time.Time) {
			rng := w.random(phaseOpen, centre, i)
			s := series{w.drawKind(centre, rng), centre}
			err := w.send(ctx, centre, s.kind, rng, requestTimeout)
			elapsed := time.Since(due)
			if due.Before(start) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed[s].add(err)
				elapsed = max(elapsed, requestTimeout)
			}
			took[s].Record(elapsed)
		}
		loops.Go(func() { drive.Offer(arriving, rate/float64(len(w.sites)), w.seed+uint64(centre), send) })
	}
	loops.Wait()
	for _, s := range order {
		if h := took[s]; h.Count() > 0 {
			all = append(all, latency{
				Kind: s.kind, Centre: centreName(s.centre), Requests: h.Count(),
				P50: milliseconds(h.At(50)), P99: milliseconds(h.At(99)), Failures: failed[s],
			})
		}
	}
	return all
}

// failures counts failed requests by their reasons.
type failures map[string]int

// maxReasons limits the reasons that failures tells apart.
const maxReasons = 5

func (f failures) add(err error) {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err // the URL identifies the patient
	}
	reason := err.Error()
	if len(f) >= maxReasons && f[reason] == 0 && !errors.Is(err, errStale) {
		reason = "other errors"
	}
	f[reason]++
}

func (f failures) total() (n int) {
	for _, count := range f {
		n += count
	}
	return n
}
