package outcome

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// startTolerance is how far apart generators may begin to measure. Each waits for its last warm-up request first.
	// A long run tolerates 1% of its length.
	startTolerance = 3 * time.Second
	// maxStartGap is the gap beyond which two generators cannot belong to one run.
	maxStartGap = time.Hour
)

// Merge replaces the results of generators that ran together with one run, and leaves other runs unchanged. It adds
// their histograms, so a percentile of the merged run is that of all its requests. It fails if a generator appears
// twice or has incompatible settings.
func Merge(runs []Run) (merged []Run, _ error) {
	var groups [][]Run
	for _, r := range runs {
		if i := slices.IndexFunc(groups, func(group []Run) bool { return ranTogether(group[0], r) }); i >= 0 {
			groups[i] = append(groups[i], r)
		} else {
			groups = append(groups, []Run{r})
		}
	}
	for _, group := range groups {
		if group[0].Generator == nil {
			merged = append(merged, group[0])
			continue
		}
		parts, err := alignParts(group)
		if err != nil {
			return nil, err
		}
		merged = append(merged, mergeParts(parts))
	}
	return merged, nil
}

func ranTogether(a, b Run) bool {
	return a.Generator != nil && b.Generator != nil && a.Generator.StartAt.Equal(b.Generator.StartAt) &&
		a.Settings.Workload == b.Settings.Workload
}

// alignParts returns a part for every generator index, on the timeline of the generator that started first.
func alignParts(group []Run) ([]Part, error) {
	first := slices.MinFunc(group, func(a, b Run) int { return a.Generator.Origin.Compare(b.Generator.Origin) })
	parts := make([]Part, first.Generator.Count)
	for i := range parts {
		parts[i] = Part{Run: Run{Generator: &Generator{Index: i, Count: len(parts)}}, Missing: true}
	}
	for _, r := range group {
		g, gap := r.Generator, r.Generator.Origin.Sub(first.Generator.Origin)
		switch setting := differingSetting(first, r); {
		case setting != "":
			return nil, fmt.Errorf("cannot merge %s and %s: they differ in %s", first.Generator, g, setting)
		case !parts[g.Index].Missing:
			return nil, fmt.Errorf("cannot merge two results of %s", g)
		case gap > maxStartGap:
			return nil, fmt.Errorf("cannot merge %s and %s: they started %v apart", first.Generator, g,
				gap.Round(time.Second))
		}
		parts[g.Index] = Part{Run: r.Shift(int(gap.Round(time.Second).Seconds())), Late: lateness(r, group)}
	}
	return parts, nil
}

// differingSetting names a setting that the generators of a run must share, or returns "" if a and b share them all.
func differingSetting(a, b Run) string {
	switch x, y := a.Settings, b.Settings; {
	case a.Generator.Count != b.Generator.Count:
		return "the number of generators"
	case x.People != y.People || x.Seed != y.Seed || x.NationalDensity != y.NationalDensity:
		return "their patients"
	case x.Measure != y.Measure:
		return "the length of the measurement"
	case x.Client != y.Client, x.HTTP != y.HTTP && x.HTTP != "" && y.HTTP != "":
		return "their protocol"
	case x.Freshness != y.Freshness:
		return "the freshness of reads"
	case len(a.Phases) > 0 && len(b.Phases) > 0 && (a.Phases[0].Rate == 0) != (b.Phases[0].Rate == 0):
		return "whether they have a rate"
	}
	return ""
}

// lateness returns how long after the earliest generator r began to measure, or 0 if that is within the tolerance.
func lateness(r Run, group []Run) (late time.Duration) {
	start := func(r Run) time.Time {
		return r.Generator.Origin.Add(time.Duration(r.Phases[0].Began * float64(time.Second)))
	}
	for _, other := range group {
		if len(r.Phases) > 0 && len(other.Phases) > 0 {
			late = max(late, start(r).Sub(start(other)))
		}
	}
	if late <= startTolerance || late.Seconds() <= r.Settings.Measure/100 {
		return 0
	}
	return late
}

// mergeParts adds up aligned parts. The part that measured for longest provides the settings and the phases' times.
func mergeParts(parts []Part) Run {
	present := slices.DeleteFunc(slices.Clone(parts), func(p Part) bool { return p.Missing })
	longest := slices.MaxFunc(present, func(a, b Part) int {
		return cmp.Or(cmp.Compare(a.Seconds(), b.Seconds()), cmp.Compare(len(a.Phases), len(b.Phases)))
	})
	r := Run{Environment: longest.Environment, Settings: longest.Settings, Parts: parts}
	r.Environment.Started, r.Findings = longest.Generator.Origin, r.GeneratorProblems()
	// Generators may share nodes, so the number of nodes is unknown.
	r.Settings.Clients, r.Settings.Rate, r.Settings.Nodes, r.Settings.DataCentres = 0, 0, 0, nil
	for _, p := range longest.Phases {
		r.Phases = append(r.Phases, Phase{
			Name: p.Name, Began: p.Began, Seconds: p.Seconds, UnsentWait: new(NewHistogram()),
		})
	}
	for _, part := range present {
		r.Settings.Clients += part.Settings.Clients
		r.Settings.Rate += part.Settings.Rate
		r.Timeline.Operations = append(r.Timeline.Operations, part.Timeline.Operations...)
		for i, p := range part.Phases {
			if i >= len(r.Phases) { // a surplus turn adds requests to the last one, but no load
				i, p.Rate, p.Clients = len(r.Phases)-1, 0, 0
			}
			r.Phases[i].add(p)
		}
		for _, finding := range part.Findings {
			r.Findings = append(r.Findings, part.Generator.String()+": "+finding)
		}
	}
	r.mergeServers()
	return r
}

// add adds another generator's load and requests to a merged phase.
func (p *Phase) add(other Phase) {
	p.Operations = append(p.Operations, other.Operations...)
	p.Rate += other.Rate
	p.Clients += other.Clients
	p.ClientCPU += other.ClientCPU
	p.Unsent += other.Unsent
	if other.UnsentWait != nil {
		p.UnsentWait.Add(*other.UnsentWait)
	}
}

// mergeServers takes each server's usage from the first generator that measured it. It takes none unless every
// generator measured its servers throughout, because the CPU time per operation would be wrong.
func (r *Run) mergeServers() {
	if slices.ContainsFunc(r.Parts, func(p Part) bool { return p.Problem() != "" || CPUPerOperation(p.Phases...) == 0 }) {
		return
	}
	measuredBy := map[string]*Generator{}
	for _, part := range r.Parts {
		for i, p := range part.Phases {
			into := &r.Phases[min(i, len(r.Phases)-1)]
			for _, s := range p.Servers {
				if measuredBy[s.Name] = cmp.Or(measuredBy[s.Name], part.Generator); measuredBy[s.Name] == part.Generator {
					into.Servers = append(into.Servers, s)
				}
			}
		}
	}
}
