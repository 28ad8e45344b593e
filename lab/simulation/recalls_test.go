package simulation

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/care"
)

// recalls is a workload in which vaccinations are recorded, moved to the next lot and deleted. A recall on any node, in
// pages of two, must list exactly the patients of a sequential model.
type recalls struct{ Recalls []recall }

type recall struct {
	At        time.Duration
	Lot       string
	Want, Got []string
}

func (r *recalls) work(w *world, ready func()) {
	c := w.client("recaller", http.Header{})
	defer c.Close()
	const people, lotSize = 6, 4
	lotOf := func(nth int) string { return fmt.Sprint("R", nth/lotSize) }
	given := map[string][]string{}
	ask := func(lot string) bool {
		one := recall{Lot: lot, Want: slices.Compact(slices.Sorted(slices.Values(given[lot])))}
		for after, more := "", true; more; more = after != "" && len(one.Got) <= people {
			a := c.send(httpPort, care.Recall(lot, 2, after))
			if !c.expect(http.StatusOK, "a recall", a) {
				return false
			}
			for _, number := range gjson.GetBytes(a.Body, "people.#.nhsNumber").Array() {
				one.Got = append(one.Got, number.Str)
			}
			after = gjson.GetBytes(a.Body, "next").Str
		}
		one.At = w.bus.Now()
		r.Recalls = append(r.Recalls, one)
		return true
	}
	ready()
	nth := 0
	for ; c.rest(2 * time.Minute); nth++ {
		v := care.Vaccination{Number: patient{Place: firstRecalled + c.rng.IntN(people)}.number(), Identifier: fmt.Sprint("recalled ", nth), Lot: lotOf(nth)}
		a := c.send(httpPort, v.Record())
		if !c.expect(http.StatusCreated, "a vaccination", a) {
			return
		}
		switch id := path.Base(a.Header.Get("Location")); c.rng.IntN(4) {
		case 0:
			c.expect(http.StatusNoContent, "a deletion", c.send(httpPort, care.DeleteVaccination(id)))
		case 1:
			v.Lot = lotOf(nth + lotSize)
			c.expect(http.StatusOK, "a correction", c.send(httpPort, v.Correct(id)))
			fallthrough
		default:
			given[v.Lot] = append(given[v.Lot], v.Number)
		}
		if !ask(lotOf(nth)) || c.rng.IntN(4) == 0 && !ask(lotOf(c.rng.IntN(nth+1))) {
			return
		}
	}
	ask(lotOf(0))
}

func (r *recalls) check(verdict *verdict) {
	verdict.checked = len(r.Recalls)
	for _, one := range r.Recalls {
		if !slices.Equal(one.Want, one.Got) {
			verdict.report("recalled wrongly", "at %v, lot %s: %v, not %v", one.At, one.Lot, one.Got, one.Want)
		}
	}
}
