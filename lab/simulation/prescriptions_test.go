package simulation

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/prescribing"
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
	if w.check(err); err != nil {
		return
	}
	series := prescribing.Series{Seed: w.plan.Seed, Patients: 5, Pharmacies: 1}
	collect := func(c *client) bool {
		return p.release(c, prescribing.Collect(uuid.NewString(), prescribing.Pharmacy(0)))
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
		order, err := prescription.Order(signer, time.Now().Add(-3*time.Hour)) // not in the future of any clock
		if w.check(err); !c.expect(http.StatusOK, "an order", c.send(httpPort, post(prescribing.MessagePath, "%s", order))) {
			break
		}
		p.gave(prescription.ID)
		for rival := range c.rng.IntN(2) * 2 {
			tills.Go(func() {
				c := w.client(fmt.Sprint("pharmacy ", rival, " for ", place), prescribing.Caller())
				defer c.Close()
				p.release(c, prescription.Release(uuid.NewString(), prescribing.Pharmacy(1+rival)))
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

// release requests prescriptions, and reports whether it received any.
func (p *prescriptions) release(c *client, body []byte) bool {
	r := call.New(http.MethodPost, prescribing.ReleasePath)
	r.Body = body
	a := c.send(httpPort, r)
	if code := a.Code(); code == "NO_MORE_PRESCRIPTIONS" || code == "PRESCRIPTION_WITH_ANOTHER_DISPENSER" || !c.expect(http.StatusOK, "a release", a) {
		return false
	}
	given := gjson.GetBytes(a.Body, `parameter.#(name=="passedPrescriptions").resource.entry`).Array()
	for _, bundle := range given {
		p.gave(bundle.Get(`resource.entry.#(resource.resourceType=="MedicationRequest").resource.groupIdentifier.value`).Str, c.name)
	}
	return len(given) > 0
}

func (p *prescriptions) check(v *verdict) {
	for _, id := range slices.Sorted(maps.Keys(p.Given)) {
		if v.checked += 1 + len(p.Given[id]); len(p.Given[id]) != 1 {
			v.report("prescription not given once", "%s was given to %q", id, p.Given[id])
		}
	}
}
