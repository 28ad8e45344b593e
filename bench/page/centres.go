package page

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"vertebra/bench/outcome"
)

// The rows of the table of data centres that are not kinds of operation.
const controlRow, latenessRow = "control", "lateness"

// centreTable returns the headings, and rows for the reads, searches, writes and controls of each data centre.
func centreTable(r outcome.Run) [][]string {
	sums := centreSumsOf(r)
	table := [][]string{{"data centre", "kind", "count", "p50 ms", "p99 ms", "failed", "incorrect"}}
	for _, centre := range slices.Sorted(maps.Keys(sums)) {
		for _, kind := range append(allKinds(), controlRow, latenessRow) {
			sum := outcome.Phase{Operations: sums[centre][kind]}
			if sum.Successes()+sum.Wrong() == 0 {
				continue
			}
			latency := sum.Latency()
			table = append(table, []string{
				centre, string(kind), number(float64(sum.Successes())), percentile(latency, 50), percentile(latency, 99),
				fmt.Sprint(sum.Wrong() - sum.Incorrect()), fmt.Sprint(sum.Incorrect()),
			})
		}
	}
	return table
}

// readTable returns the headings and the read latency of each data centre. For a run without reads it has the searches
// instead, and without those it is nil.
func readTable(r outcome.Run) [][]string {
	sums := centreSumsOf(r)
	for _, kind := range []outcome.Kind{outcome.KindRead, outcome.KindSearch} {
		table := [][]string{{kindNames(kind) + " in", "count", "p50 ms", "p99 ms", "max ms"}}
		for _, centre := range slices.Sorted(maps.Keys(sums)) {
			sum := outcome.Phase{Operations: sums[centre][kind]}
			if sum.Successes()+sum.Wrong() == 0 {
				continue
			}
			latency := sum.Latency()
			table = append(table, []string{
				centre, number(float64(sum.Successes())), percentile(latency, 50), percentile(latency, 99),
				cmp.Or(milliseconds(latency.Max()), tooFew),
			})
		}
		if len(table) > 1 {
			return table
		}
	}
	return nil
}

// centreSums groups results by data centre and kind.
type centreSums map[string]map[outcome.Kind][]outcome.Operation

func centreSumsOf(r outcome.Run) centreSums {
	sums := centreSums{}
	if r.Parts == nil {
		sums.addGenerator(r)
	}
	for _, part := range r.Parts {
		sums.addGenerator(part.Run)
	}
	return sums
}

// addGenerator adds one generator's results. If its clients are in several data centres, its controls belong to none of
// them.
func (s centreSums) addGenerator(r outcome.Run) {
	own := r.Settings.GeneratorCentre
	if r.Generator != nil {
		own = r.Generator.DataCentre
	} else if own == "" && len(r.Settings.DataCentres) == 1 {
		own = r.Settings.DataCentres[0]
	}
	for _, p := range r.Phases {
		for _, o := range p.Operations {
			s.add(routeName(own, o.DataCentre), o.Kind, o)
		}
		if p.Control != nil {
			s.add(own, controlRow, *p.Control)
		}
		if p.Lateness != nil {
			s.add(own, latenessRow, outcome.Operation{Count: p.Lateness.Count(), Latency: *p.Lateness})
		}
	}
}

// routeName names the row of the requests from a generator's data centre to a node's. Either may be unknown.
func routeName(from, to string) string {
	if from == "" || to == "" || from == to {
		return cmp.Or(from, to)
	}
	return to + " from " + from
}

func (s centreSums) add(centre string, kind outcome.Kind, o outcome.Operation) {
	centre = cmp.Or(centre, "all")
	if s[centre] == nil {
		s[centre] = map[outcome.Kind][]outcome.Operation{}
	}
	s[centre][kind] = append(s[centre][kind], o)
}
