package e2e

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/cluster/clustertest"
)

// serveAsProduction is like serve, but the edge does not know that its callers are the sandbox's personas.
func (s *spine) serveAsProduction(through backend.Cluster) {
	personas := struct{ access.Authenticator }{access.Sandbox{Tokens: s}}
	s.edge = newEdge(s.t, api.Config{Cluster: through, Access: personas, Domains: []string{"dars-0001"}})
	s.handler = handlerOf(s.t, s.edge)
}

// No patient is in any numerator, so only noise can make one positive. It does that for one in three.
func TestAuditsHaveNoiseThatRepeats(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		for i := range 12 {
			s.load(someoneAt(100+i).line("U", registeredA, ""))
		}
		var groups []measureGroup
		for i := range 12 {
			groups = append(groups, measureGroup{"Patient", "Patient", fmt.Sprint("Patient?age=ge", 130+i)})
		}
		numerators := func() (all string) {
			for year := 2021; year <= 2024; year++ {
				period := fmt.Sprintf("/$evaluate-measure?periodStart=%d&periodEnd=%[1]d", year)
				report, _ := s.awaitAudit(s.startAudit(period, groups...))
				all += report.Get("group.#.population.2.count").Raw
			}
			return all
		}
		if exact := numerators(); strings.Contains(exact, "5") {
			t.Errorf("in the sandbox, the numerators are %s", exact)
		}
		s.serveAsProduction(s)
		first := numerators()
		if !strings.Contains(first, "5") || !strings.Contains(first, "0") {
			t.Errorf("the numerators are %s", first)
		}
		if again := numerators(); again != first {
			t.Errorf("the numerators are %s, and then %s", first, again)
		}
		// Another patient changes the noise, although the criteria and the numerators stay the same.
		s.load(someoneAt(112).line("U", registeredA, ""))
		later := numerators()
		if later == first {
			t.Errorf("the numerators are still %s", later)
		}
		// So does a change of a patient's record that leaves every population as it is.
		s.load(someoneAt(112).but(func(d *details) { d.gender = "other" }).line("U", registeredA, ""))
		if changed := numerators(); changed == later {
			t.Errorf("after a change of a record, the numerators are still %s", changed)
		}
		// An older node could not continue a job whose tally seeds the noise.
		s.serveAsProduction(notFinalised{s})
		if held := numerators(); strings.Contains(held, "5") {
			t.Errorf("before the upgrade is finalised, the numerators are %s", held)
		}
	})
}
