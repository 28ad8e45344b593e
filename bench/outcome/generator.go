package outcome

import (
	"fmt"
	"time"
)

// MaxGenerators limits the generators of one run.
const MaxGenerators = 1000

// Generator identifies one of several processes that run a workload together.
type Generator struct {
	// Index counts from 0 to Count-1.
	Index      int    `json:"index"`
	Count      int    `json:"count"`
	DataCentre string `json:"data_centre,omitempty"`
	// If set, StartAt is the agreed start. It distinguishes one run from another.
	StartAt time.Time `json:"start_at,omitzero"`
	// Origin is the time at which the generator's timeline begins, by its own clock.
	Origin time.Time `json:"origin"`
	// StoppedEarly means that a signal or an error ended the measurement.
	StoppedEarly bool `json:"stopped_early,omitempty"`
}

// String returns the generator's name in reports.
func (g Generator) String() string {
	if g.DataCentre == "" {
		return fmt.Sprint("generator ", g.Index)
	}
	return fmt.Sprintf("generator %d (%s)", g.Index, g.DataCentre)
}

// Part is one generator's contribution to a merged run.
type Part struct {
	Run
	// Missing means that there are no results. Only Run.Generator is set.
	Missing bool
	// If set, Late is how long after the first generator this one began to measure.
	Late time.Duration
}

// Problem describes why the generator did not cover the whole run, or returns "" if it did.
func (p Part) Problem() string {
	switch {
	case p.Missing:
		return "is missing"
	case p.Generator.StoppedEarly:
		return fmt.Sprintf("stopped early, after %.0f s", p.Seconds())
	case p.Late > 0:
		return fmt.Sprintf("started %.0f s late", p.Late.Seconds())
	}
	return ""
}

// GeneratorProblems names each generator that did not cover the whole of a merged run.
func (r Run) GeneratorProblems() (problems []string) {
	for _, p := range r.Parts {
		if problem := p.Problem(); problem != "" {
			problems = append(problems, p.Generator.String()+" "+problem)
		}
	}
	return problems
}

// Shift moves the run along its timeline by a number of seconds. A negative number drops the first seconds.
func (r Run) Shift(seconds int) Run {
	shifted := r
	shifted.Phases, shifted.Timeline = nil, Timeline{}
	for _, p := range r.Phases {
		p.Began += float64(seconds)
		shifted.Phases = append(shifted.Phases, p)
	}
	for _, s := range r.Timeline.Operations {
		s.Count, s.Errors = shift(s.Count, seconds), shift(s.Errors, seconds)
		s.P50, s.P99, s.Max = shift(s.P50, seconds), shift(s.P99, seconds), shift(s.Max, seconds)
		if s.Incorrect != nil {
			s.Incorrect = shift(s.Incorrect, seconds)
		}
		shifted.Timeline.Operations = append(shifted.Timeline.Operations, s)
	}
	for _, s := range r.Timeline.Servers {
		shifted.Timeline.Servers = append(shifted.Timeline.Servers, ProcessSeries{s.Name, shift(s.CPU, seconds)})
	}
	return shifted
}

func shift[T any](values []T, by int) []T {
	if by < 0 {
		return values[min(-by, len(values)):]
	}
	return append(make([]T, by), values...)
}
