package simulation

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"vertebra/bench/prescribing"
	"vertebra/bench/workloads"
)

// prescriptions is a workload in which a surgery orders prescriptions for one pharmacy. Two terminals there release
// them, and sometimes two other pharmacies request one by id. Each prescription must be released exactly once.
type prescriptions struct {
	mu sync.Mutex
	// Given maps each acknowledged order to the terminals that received it.
	Given map[string][]string
}

func (p *prescriptions) work(w *world, ready func()) {
	p.Given = map[string][]string{}
	signer, err := prescribing.NewSigner(time.Now().Add(-24 * time.Hour))
	w.check(err)
	if err != nil {
		return
	}
	series := prescribing.Series{Seed: w.plan.Seed, Patients: 5, Pharmacies: 1}
	collect := func(c *client) bool {
		release, err := workloads.ReleaseNominated(c.sender(), prescribing.Pharmacy(0))
		return c.passed(err) && p.received(c, release)
	}
	var tills sync.WaitGroup
	for till := range 2 {
		tills.Go(func() {
			c := w.client(fmt.Sprint("till ", till), prescribing.Caller())
			defer c.Close()
			for c.rest(30 * time.Second) {
				collect(c)
			}
		})
	}
	c := w.client("surgery", prescribing.Caller())
	defer c.Close()
	ready()
	for place := 0; c.rest(30 * time.Second); place++ {
		prescription := series.At(place)
		signed := time.Now().Add(-3 * time.Hour) // not in the future of any clock
		if !c.passed(workloads.Order(c.sender(), prescription, signer, signed)) {
			break
		}
		p.gave(prescription.ID)
		for rival := range c.rng.IntN(2) * 2 {
			tills.Go(func() {
				c := w.client(fmt.Sprint("pharmacy ", rival, " for ", place), prescribing.Caller())
				defer c.Close()
				release, err := workloads.ReleaseByID(c.sender(), prescription, prescribing.Pharmacy(1+rival))
				if c.passed(err) {
					p.received(c, release)
				}
			})
		}
	}
	tills.Wait()
	for collect(c) {
	}
}

// gave records a prescription and the terminals that received it.
func (p *prescriptions) gave(id string, tills ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Given[id] = append(p.Given[id], tills...)
}

// received records a release, and reports whether it contains any prescription.
func (p *prescriptions) received(c *client, release workloads.Release) bool {
	for _, id := range release.Prescriptions {
		p.gave(id, c.name)
	}
	return len(release.Prescriptions) > 0
}

func (p *prescriptions) check(v *verdict) {
	for _, id := range slices.Sorted(maps.Keys(p.Given)) {
		v.checked += 1 + len(p.Given[id])
		if err := workloads.CheckReleasedOnce(id, true, p.Given[id]); err != nil {
			v.report("prescription not given once", "%v", err)
		}
	}
}
