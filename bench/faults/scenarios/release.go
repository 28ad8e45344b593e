package scenarios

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

	"vertebra/bench/faults"
	measured "vertebra/bench/outcome"
	"vertebra/bench/prescribing"
	"vertebra/bench/workloads"
)

// PharmacyConfig configures [Release].
type PharmacyConfig struct {
	// Each pharmacy has Tills clients, which release the prescriptions nominated to it.
	Pharmacies, Tills int
	// Patients is the number of patients. Each starts with one prescription, and surgeries order more during the run.
	Patients int
}

const (
	surgeries = 12
	// staffPause is the average delay between the requests of a till or surgery.
	staffPause = time.Second
)

// ReleaseResult is the result of [Release].
type ReleaseResult struct {
	Nodes, Pharmacies, Tills, Patients int
	Seed                               uint64
	Duration                           time.Duration
	Faults                             []faults.Fault
	// Ordered counts acknowledged orders, and Open those whose outcome is unknown.
	Ordered, Open int
	// Released, Dispensed and Returned prescriptions.
	Released, Dispensed, Returned int
	// Retried counts retries.
	Retried int64
	// Orders and Releases are latencies, including retries.
	Orders, Releases faults.Latency
	// Records counts the records checked on all nodes.
	Records int64
	// Findings lists the violations. They contain no patient data.
	Findings []string
}

// Release makes pharmacies release nominated prescriptions through all nodes while faults are injected. Each
// prescription must reach exactly one till, and its history on every node must follow the service's state transitions.
func Release(ctx context.Context, c faults.Config, who PharmacyConfig) (r ReleaseResult, err error) {
	mix := basicMix()
	if c.Mix != "" {
		if mix, err = faults.MixOf(c.Mix); err != nil {
			return r, err
		}
	}
	err = faults.WithLab(ctx, c, "release", func(l *faults.Lab) error {
		signer, err := prescribing.NewSigner(time.Now())
		if err != nil {
			return err
		}
		high := &releaseBench{signer: signer, lab: l, PharmacyConfig: who, known: map[string]*trackedPrescription{}, orders: measured.NewHistogram(), releases: measured.NewHistogram(),
			series: prescribing.Series{Seed: uint64(time.Now().UnixNano()), Patients: who.Patients, Pharmacies: who.Pharmacies},
		}
		if err := high.open(ctx); err != nil {
			return err
		}
		bounded, cancel := context.WithTimeout(ctx, c.Duration)
		defer cancel()
		injected, err := l.RunWithFaults(bounded, faults.Plan(mix, c.Duration, c.Seed), high.began, func() { high.work(ctx, bounded) })
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		c.Logf("healing, and releasing the remaining prescriptions")
		if err := high.close(ctx); err != nil {
			return err
		}
		high.audit(ctx)
		records := high.check(ctx)
		r = high.result()
		r.Faults, r.Records = injected, records
		l.KeepData = len(r.Findings) > 0
		return ctx.Err()
	})
	return r, err
}

// releaseBench is the state of one run of [Release].
type releaseBench struct {
	findings
	PharmacyConfig
	lab    *faults.Lab
	series prescribing.Series
	signer *prescribing.Signer
	began  time.Time
	// next is the index in the series of the next prescription to order.
	next    atomic.Int64
	retried atomic.Int64

	mu               sync.Mutex
	known            map[string]*trackedPrescription
	orders, releases measured.Histogram
}

// trackedPrescription is the clients' view of one prescription.
type trackedPrescription struct {
	prescribing.Prescription
	// acknowledged is set once the order is accepted.
	acknowledged bool
	// given lists the IDs of the release responses that contained it.
	given []string
	// status is the status that the tracker must return.
	status string
}

// open orders a prescription for each patient before faults begin.
func (h *releaseBench) open(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for number := range faults.Creators {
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
		return fmt.Errorf("faults: the cluster is ready but accepts no order: %v", r.Findings)
	}
	h.lab.Config.Logf("%d prescriptions are ordered", h.result().Ordered)
	h.began = time.Now()
	return nil
}

// work runs all tills and surgeries until bounded is done. Each completes its last request, unless ctx is done.
func (h *releaseBench) work(ctx, bounded context.Context) {
	var working sync.WaitGroup
	work := func(number int, do func(*staff, context.Context)) {
		working.Go(func() {
			s := h.newStaff(number)
			defer s.Close()
			for bounded.Err() == nil {
				do(s, ctx)
				_ = faults.Sleep(bounded, staffPause/2+time.Duration(s.dice.Int64N(int64(staffPause))))
			}
		})
	}
	for i := range h.Pharmacies * h.Tills {
		work(100+i, func(s *staff, ctx context.Context) { s.collect(ctx, prescribing.Pharmacy(i%h.Pharmacies)) })
	}
	for i := range surgeries {
		work(i, (*staff).order)
	}
	for faults.Sleep(bounded, faults.ProgressInterval) == nil {
		r := h.result()
		h.lab.Config.Logf("%v: %d ordered, %d released, %d retries", time.Since(h.began).Round(time.Second), r.Ordered, r.Released, r.Retried)
	}
	working.Wait()
}

// close heals the cluster, and makes each pharmacy release its remaining prescriptions.
func (h *releaseBench) close(ctx context.Context) error {
	err := h.lab.Recover(ctx)
	for _, crash := range h.lab.Crashes() {
		h.addFinding("a node exited: %v", crash)
	}
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(faults.Creators)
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

// audit checks the responses to tills and surgeries against each other and against the tracker.
func (h *releaseBench) audit(ctx context.Context) {
	h.mu.Lock()
	all := make([]*trackedPrescription, 0, len(h.known))
	for _, p := range h.known {
		all = append(all, p)
	}
	h.mu.Unlock()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(faults.Creators)
	for i, p := range all {
		h.passed(ctx, workloads.CheckReleasedOnce(p.ID, p.acknowledged, p.given))
		group.Go(func() error {
			s := h.newStaff(2000 + i)
			defer s.Close()
			if shown := s.track(ctx, p.Prescription); shown != p.status && (p.acknowledged || len(p.given) > 0) {
				h.addFinding("%s is shown as %q, and must be %s", p.ID, shown, p.status)
			}
			return nil
		})
	}
	_ = group.Wait() // none returns an error
}

// check compares the replicas, and makes each node validate its stored prescription histories.
func (h *releaseBench) check(ctx context.Context) (records int64) {
	differ, err := h.lab.CompareReplicas(ctx)
	if err != nil {
		h.addFinding("replicas cannot be compared: %v", err)
	}
	for _, d := range differ {
		h.addFinding("replicas differ: %s", d)
	}
	for _, n := range h.lab.Nodes {
		var resp struct {
			Records  int64    `json:"records"`
			Findings []string `json:"findings"`
		}
		err := n.CallAdmin(ctx, faults.CheckTimeout, http.MethodPost, "/admin/v1/audit", struct{}{}, func(d *json.Decoder) error { return d.Decode(&resp) })
		if err != nil || resp.Records == 0 {
			h.addFinding("%s audits nothing: %v", n.ID, err)
		}
		for _, w := range resp.Findings {
			h.addFinding("%s: %s", n.ID, w)
		}
		records += resp.Records
	}
	return records
}

func (h *releaseBench) result() ReleaseResult {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := ReleaseResult{
		Nodes: h.lab.Config.Nodes, Pharmacies: h.Pharmacies, Tills: h.Tills, Patients: h.Patients, Seed: h.lab.Config.Seed,
		Duration: h.lab.Config.Duration, Retried: h.retried.Load(), Findings: h.list(),
		Orders: faults.LatencyOf(h.orders), Releases: faults.LatencyOf(h.releases),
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

// Wrong implements [faults.Report].
func (r ReleaseResult) Wrong() string { return countOf(r.Findings) }

// WriteText implements [faults.Report].
func (r ReleaseResult) WriteText(w io.Writer) error {
	text := fmt.Sprintf("%d pharmacies with %d tills each, %d patients, %d nodes, seed %d, %v, %d faults\n"+
		"ordered %d, of which released %d, dispensed %d, returned %d; orders without a response %d; retries %d\n"+
		"order      p50 %6s ms  p99 %7s ms  max %8.1f ms  (%d)\nrelease    p50 %6s ms  p99 %7s ms  max %8.1f ms  (%d)\n"+
		"audited %d logs on all nodes, replicas compared: %d findings\n",
		r.Pharmacies, r.Tills, r.Patients, r.Nodes, r.Seed, r.Duration, len(r.Faults),
		r.Ordered, r.Released, r.Dispensed, r.Returned, r.Open, r.Retried,
		r.Orders.Median(), r.Orders.Tail(), r.Orders.Max, r.Orders.Count,
		r.Releases.Median(), r.Releases.Tail(), r.Releases.Max, r.Releases.Count,
		r.Records, len(r.Findings))
	_, err := fmt.Fprintln(w, strings.Join(append([]string{strings.TrimSuffix(text, "\n")}, r.Findings...), "\n"))
	return err
}
