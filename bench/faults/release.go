package faults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	measured "vertebra/bench/outcome"
	"vertebra/bench/prescribing"
)

// HighStreet is the size of a run of pharmacies.
type HighStreet struct {
	// Pharmacies each have so many Tills, which release what is nominated to their pharmacy.
	Pharmacies, Tills int
	// Patients have a prescription each when the faults begin. Surgeries send more for them meanwhile.
	Patients int
}

const (
	surgeries = 12
	// staffPause is about how long a till or a surgery rests between two calls.
	staffPause = time.Second
)

// ReleaseResult is what pharmacies saw, and what is wrong with it.
type ReleaseResult struct {
	Nodes, Pharmacies, Tills, Patients int
	Seed                               uint64
	Duration                           time.Duration
	Faults                             []Fault
	// Ordered prescriptions were acknowledged; Open are orders that were never answered.
	Ordered, Open int
	// Released, Dispensed and Returned prescriptions.
	Released, Dispensed, Returned int
	// Retried counts tries that were followed by another.
	Retried int64
	// Orders and Releases are how long those took, retries included.
	Orders, Releases Latency
	// Records that were audited, of all nodes.
	Records int64
	// Findings are what must not be. None holds anything about a person.
	Findings []string
}

// Release has pharmacies release nominated prescriptions through all nodes of a
// cluster that is broken meanwhile. Each prescription must be given to one till and no
// other; none may be lost; every till must get to know what it was given; and the logs
// of all, on every node, must obey the table of the service.
func Release(ctx context.Context, c Config, who HighStreet) (r ReleaseResult, err error) {
	mix := roughMix()
	if c.Mix != "" {
		if mix, err = mixOf(c.Mix); err != nil {
			return r, err
		}
	}
	err = inLab(ctx, c, "release", func(l *lab) error {
		mix, err := l.able(mix, c.Mix)
		if err != nil {
			return err
		}
		signer, err := prescribing.NewSigner(time.Now())
		if err != nil {
			return err
		}
		high := &highStreet{signer: signer, lab: l, HighStreet: who, known: map[string]*tracked{}, orders: measured.NewHistogram(), releases: measured.NewHistogram(),
			series: prescribing.Series{Seed: uint64(time.Now().UnixNano()), Patients: who.Patients, Pharmacies: who.Pharmacies},
		}
		if err := high.open(ctx); err != nil {
			return err
		}
		bounded, cancel := context.WithTimeout(ctx, c.Duration)
		defer cancel()
		faults, err := l.beside(bounded, plan(mix, c.Duration, c.Seed), high.began, func() { high.work(ctx, bounded) })
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		c.say("healing, and collecting what is left")
		if err := high.close(ctx); err != nil {
			return err
		}
		high.audit(ctx)
		records := high.check(ctx)
		r = high.result()
		r.Faults, r.Records = faults, records
		l.suspect = len(r.Findings) > 0
		return ctx.Err()
	})
	return r, err
}

// highStreet is the surgeries and pharmacies of a run, and what became of each
// prescription as they were told.
type highStreet struct {
	findings
	HighStreet
	lab    *lab
	series prescribing.Series
	signer *prescribing.Signer
	began  time.Time
	// next is the place in the series of the next prescription to be ordered.
	next    atomic.Int64
	retried atomic.Int64

	mu               sync.Mutex
	known            map[string]*tracked
	orders, releases measured.Histogram
}

// tracked is what the surgery and the pharmacy of a prescription know of it.
type tracked struct {
	prescribing.Prescription
	// acknowledged: the surgery was told that the order was taken.
	acknowledged bool
	// given are the release responses that it was in.
	given []string
	// status is what the tracker must show.
	status string
}

// open orders a prescription for each patient, while all is well.
func (h *highStreet) open(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for number := range creators {
		group.Go(func() error {
			s := h.newStaff(number)
			defer s.Close()
			for int(h.next.Load()) < h.Patients {
				s.order(ctx)
			}
			return ctx.Err()
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if r := h.result(); r.Ordered == 0 {
		return fmt.Errorf("faults: the cluster is ready and takes no order: %v", r.Findings)
	}
	h.lab.config.say("%d prescriptions are ordered", h.result().Ordered)
	h.began = time.Now()
	return nil
}

// work runs all tills and surgeries until the time is up. Each finishes its last call, unless ctx ends.
func (h *highStreet) work(ctx, bounded context.Context) {
	var working sync.WaitGroup
	work := func(number int, do func(*staff, context.Context)) {
		working.Go(func() {
			s := h.newStaff(number)
			defer s.Close()
			for bounded.Err() == nil {
				do(s, ctx)
				_ = wait(bounded, staffPause/2+time.Duration(s.dice.Int64N(int64(staffPause))))
			}
		})
	}
	for i := range h.Pharmacies * h.Tills {
		work(100+i, func(s *staff, ctx context.Context) { s.collect(ctx, prescribing.Pharmacy(i%h.Pharmacies)) })
	}
	for i := range surgeries {
		work(i, (*staff).order)
	}
	for wait(bounded, reportEvery) == nil {
		r := h.result()
		h.lab.config.say("%v: %d ordered, %d released, %d tries again", time.Since(h.began).Round(time.Second), r.Ordered, r.Released, r.Retried)
	}
	working.Wait()
}

// close heals what is broken, and has each pharmacy collect until there is no more.
func (h *highStreet) close(ctx context.Context) error {
	err := h.lab.comeBack(ctx)
	for _, crash := range h.lab.crashes() {
		h.find("a node ended: %v", crash)
	}
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(creators)
	for i := range h.Pharmacies {
		group.Go(func() error {
			s := h.newStaff(1000 + i)
			defer s.Close()
			for s.collect(ctx, prescribing.Pharmacy(i)) > 0 && ctx.Err() == nil {
			}
			return ctx.Err()
		})
	}
	return group.Wait()
}

// audit compares what tills and surgeries were told with each other, and with what the tracker shows.
func (h *highStreet) audit(ctx context.Context) {
	h.mu.Lock()
	all := make([]*tracked, 0, len(h.known))
	for _, p := range h.known {
		all = append(all, p)
	}
	h.mu.Unlock()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(creators)
	for i, p := range all {
		switch {
		case len(p.given) > 1:
			h.find("%s was given %d times", p.ID, len(p.given))
		case p.acknowledged && len(p.given) == 0:
			h.find("%s was ordered and never given to anybody", p.ID)
		}
		group.Go(func() error {
			s := h.newStaff(2000 + i)
			defer s.Close()
			if shown := s.track(ctx, p.Prescription); shown != p.status && (p.acknowledged || len(p.given) > 0) {
				h.find("%s is shown as %q, and must be %s", p.ID, shown, p.status)
			}
			return nil
		})
	}
	_ = group.Wait() // none returns an error
}

// check has each node audit what it has, so that every log obeys the table on every
// replica, and has the replicas compared byte by byte.
func (h *highStreet) check(ctx context.Context) (records int64) {
	differ, err := h.lab.compareReplicas(ctx)
	if err != nil {
		h.find("replicas cannot be compared: %v", err)
	}
	for _, d := range differ {
		h.find("replicas differ: %s", d)
	}
	for _, n := range h.lab.nodes {
		var answer struct {
			Records  int64    `json:"records"`
			Findings []string `json:"findings"`
		}
		err := n.operate(ctx, checkPatience, http.MethodPost, "/admin/v1/audit", struct{}{}, func(d *json.Decoder) error { return d.Decode(&answer) })
		if err != nil || answer.Records == 0 {
			h.find("%s audits nothing: %v", n.id, err)
		}
		for _, w := range answer.Findings {
			h.find("%s: %s", n.id, w)
		}
		records += answer.Records
	}
	return records
}

func (h *highStreet) result() ReleaseResult {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := ReleaseResult{
		Nodes: h.lab.config.Nodes, Pharmacies: h.Pharmacies, Tills: h.Tills, Patients: h.Patients, Seed: h.lab.config.Seed,
		Duration: h.lab.config.Duration, Retried: h.retried.Load(), Findings: h.list(),
		Orders: latencyOf(h.orders), Releases: latencyOf(h.releases),
	}
	for _, p := range h.known {
		if p.acknowledged {
			r.Ordered++
		} else if len(p.given) == 0 {
			r.Open++
		}
		r.Released += min(len(p.given), 1)
		switch p.status {
		case statusDispensed:
			r.Dispensed++
		case statusReturned:
			r.Returned++
		}
	}
	return r
}

// Wrong implements Seen.
func (r ReleaseResult) Wrong() string { return countOf(r.Findings) }

// WriteText writes a run for people.
func (r ReleaseResult) WriteText(w io.Writer) error {
	text := fmt.Sprintf("%d pharmacies with %d tills each, %d patients, %d nodes, seed %d, %v, %d faults\n"+
		"ordered %d, of which released %d, handed over %d, given back %d; orders without answer %d; tries again %d\n"+
		"order      p50 %6.1f ms  p99 %7.1f ms  max %8.1f ms  (%d)\nrelease    p50 %6.1f ms  p99 %7.1f ms  max %8.1f ms  (%d)\n"+
		"audited %d logs on all nodes, replicas compared: %d findings\n",
		r.Pharmacies, r.Tills, r.Patients, r.Nodes, r.Seed, r.Duration, len(r.Faults),
		r.Ordered, r.Released, r.Dispensed, r.Returned, r.Open, r.Retried,
		r.Orders.P50, r.Orders.P99, r.Orders.Max, r.Orders.Count, r.Releases.P50, r.Releases.P99, r.Releases.Max, r.Releases.Count,
		r.Records, len(r.Findings))
	_, err := fmt.Fprintln(w, strings.Join(append([]string{strings.TrimSuffix(text, "\n")}, r.Findings...), "\n"))
	return err
}
