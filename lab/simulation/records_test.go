package simulation

import (
	"math/rand/v2"
	"time"

	"vertebra/bench/faults"
)

// records runs the clients of `vertebra bench faults`, which create, update, read and search a few patients on every
// node. Each patient's history must be linearizable, and stale reads must be no older than they claim.
type records struct{ faults.Observation }

func (r *records) work(w *world, ready func()) {
	var nodes []faults.Endpoint
	for _, m := range w.machines {
		nodes = append(nodes, faults.Endpoint{Node: m.name, Address: m.address(httpPort)})
	}
	usual := time.Duration(len(nodes)) * 400 * time.Millisecond
	c := faults.Config{Seed: w.plan.Seed, Clients: 1, Subjects: 3, Life: 3 * time.Minute, Dial: w.dial, Rest: func(dice *rand.Rand) {
		ready() // the first patients exist
		w.rest(dice, usual)
	}}
	var err error
	if r.Observation, err = faults.Observe(w.ctx, c, nodes, w.healed); err != nil {
		w.report("not served", "records: %v", err)
	}
}

func (r *records) check(v *verdict) {
	var found []faults.Finding
	v.checked, found = r.Check()
	for _, f := range found {
		v.report(f.Kind, "subject %d: %s", f.Subject, f.Detail)
	}
}
