package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/url"
	"slices"
	"sync"
	"time"

	"vertebra/bench/drive"
	"vertebra/bench/outcome"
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

// requestTimeout limits each request of the open loop. Clients do not retry.
const requestTimeout = 5 * time.Second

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

// random returns the generator of a data centre's nth arrival in a phase. It is the same for every system.
func (w *centresWorkload) random(phase, centre, n int) *rand.Rand {
	return rand.New(rand.NewPCG(w.seed, uint64(phase)<<48|uint64(centre)<<40|uint64(n)))
}

// The phases, which draw different patients. Each loss adds its data centre to phaseLoss.
const (
	phaseOpen = iota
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
func (w *centresWorkload) send(ctx context.Context, centre int, kind requestKind, rng *rand.Rand) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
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
			err := w.send(ctx, centre, s.kind, rng)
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
