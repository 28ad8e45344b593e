package simulation

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"vertebra/bench/call"
)

// handovers is a workload that changes a patient on one node, and searches on another as soon as the change is
// acknowledged. The second node has just served two searches, so it holds a read lease if leases are enabled. The
// search must see the change.
type handovers struct{ Searches []handover }

type handover struct {
	At    time.Duration
	Node  string
	Found bool
}

func (h *handovers) work(w *world, ready func()) {
	c := w.client("handovers", clinician())
	defer c.Close()
	p := patient{Place: firstHandedOver}
	c.load(p.resource("P99999"))
	ready()
	for version := 1; c.rest(2 * time.Minute); version++ {
		gender, m := [...]string{"male", "female"}[version%2], oneOf(c.rng, w.machines...)
		query := url.Values{"family": {p.family()}, "gender": {gender}, "birthdate": {"1980-01-01"}}
		search := func() (call.Response, error) {
			return c.try(m, httpPort, call.New(http.MethodGet, call.Demographics+"/Patient?"+query.Encode()))
		}
		for range 2 {
			w.sleep(20 * time.Millisecond)
			_, _ = search()
		}
		patch := fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/gender","value":%q}]}`, gender)
		if !c.expect(http.StatusOK, "a change", c.send(httpPort, call.Patch(p.number(), strconv.Itoa(version), patch))) {
			return
		}
		if a, err := search(); err == nil && c.expect(http.StatusOK, "a search", a) {
			_, found := call.FindResource(a.Body, p.number())
			h.Searches = append(h.Searches, handover{w.bus.Now(), m.name, found})
		}
	}
}

func (h *handovers) check(v *verdict) {
	for _, search := range h.Searches {
		v.checked += 2
		if !search.Found {
			v.report("stale search", "at %v, %s does not find what was acknowledged", search.At, search.Node)
		}
	}
}
