package simulation

import (
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/care"
)

// vaccinations is a workload that records one identifier for two patients concurrently. Exactly one request must
// succeed. Its record may then be corrected, and half of the records are finally deleted. Searches must match a
// sequential model.
type vaccinations struct {
	Doses    []dose
	Searches []vaccinationSearch
}

// dose holds the response statuses of the two requests.
type dose struct{ Told [2]int }

// vaccinationSearch maps the ids of a patient's records to their versions.
type vaccinationSearch struct {
	At        time.Duration
	Want, Got map[string]int
}

func (v *vaccinations) work(w *world, ready func()) {
	var clients [2]*client
	var held [2]map[string]int
	for i := range clients {
		clients[i], held[i] = w.client(fmt.Sprint("vaccinator ", i), http.Header{}), map[string]int{}
		defer clients[i].Close()
	}
	c := clients[0]
	number := func(i int) string { return patient{Place: firstVaccinated + i}.number() }
	search := func(i int) bool {
		a := c.send(httpPort, care.Vaccinations(number(i)))
		if !c.expect(http.StatusOK, "a search for vaccinations", a) {
			return false
		}
		got := map[string]int{}
		for _, found := range gjson.GetBytes(a.Body, `entry.#(resource.resourceType=="Immunization")#.resource`).Array() {
			got[found.Get("id").Str] = int(found.Get("meta.versionId").Int())
		}
		v.Searches = append(v.Searches, vaccinationSearch{w.bus.Now(), maps.Clone(held[i]), got})
		return true
	}
	ready()
	for nth := 0; c.rest(time.Minute); nth++ {
		var responses [2]call.Response
		of := func(i int) care.Vaccination {
			return care.Vaccination{Number: number(i), Identifier: fmt.Sprint(nth), Nth: nth}
		}
		var both sync.WaitGroup
		for i := range clients {
			both.Go(func() { responses[i] = clients[i].send(httpPort, of(i).Record()) })
		}
		both.Wait()
		reported := [2]int{responses[0].Status, responses[1].Status}
		v.Doses = append(v.Doses, dose{reported})
		i := slices.Index(reported[:], http.StatusCreated)
		if i < 0 {
			return
		}
		id := path.Base(responses[i].Header.Get("Location"))
		held[i][id] = 1
		if c.rng.IntN(2) == 0 {
			held[i][id] = 2
			c.expect(http.StatusOK, "a correction", c.send(httpPort, of(i).Correct(id)))
		}
		if !search(c.rng.IntN(2)) {
			return
		}
	}
	for i := range held {
		// Wait for the cluster to heal. A duplicate of a rejected request could still be in flight, and take the freed
		// identifier.
		for _, id := range slices.Sorted(maps.Keys(held[i]))[:len(held[i])/2] {
			delete(held[i], id)
			c.expect(http.StatusNoContent, "a deletion", c.send(httpPort, care.DeleteVaccination(id)))
		}
		search(i)
	}
}

func (v *vaccinations) check(verdict *verdict) {
	verdict.checked = 2*len(v.Doses) + len(v.Searches)
	for nth, d := range v.Doses {
		if min(d.Told[0], d.Told[1]) != http.StatusCreated || max(d.Told[0], d.Told[1]) != http.StatusUnprocessableEntity {
			verdict.report("identifier not given once", "dose %d was answered %v", nth, d.Told)
		}
	}
	for _, s := range v.Searches {
		if !maps.Equal(s.Want, s.Got) {
			verdict.report("vaccinations shown wrongly", "at %v: %v, not %v", s.At, s.Got, s.Want)
		}
	}
}
