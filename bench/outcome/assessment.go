package outcome

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"
)

// FaultAftermath is the number of seconds after the end of a fault in which a failure still counts as part of it. A
// failure is recorded when its request ends, and a node needs a moment to restart or reconnect.
const FaultAftermath = 5

// Assessment says whether a run passed. The verdict of a report and the exit status of a run both come from it, so they
// cannot disagree.
type Assessment struct {
	// Each operation counts in exactly one of these. An incorrect response is never attributed to a fault.
	Succeeded, Incorrect, FailedInFault, FailedOtherwise, Unsent int64
	// LoadProblems says why the cluster had less load than planned.
	LoadProblems []string
	// MissedTargets says why the run missed its latency targets. It is empty if they were met or not checked.
	MissedTargets []string
	// HighestRate is the result of a search for the highest rate that meets the targets, or 0.
	HighestRate float64
	// If set, Interruption is the error that ended the run.
	Interruption string
}

// Assess returns the run's assessment.
func (r Run) Assess() Assessment {
	whole := r.Whole()
	failed := whole.Wrong() - whole.Incorrect()
	a := Assessment{
		Succeeded: whole.Successes(), Incorrect: whole.Incorrect(), Unsent: whole.Unsent,
		// The timeline's first second of a fault may also have failures of the warm-up.
		FailedInFault: min(r.failuresInFaults(), failed),
		LoadProblems:  r.GeneratorProblems(), Interruption: r.Interruption,
	}
	a.FailedOtherwise = failed - a.FailedInFault
	if a.Unsent > 0 && !r.ProbesRates() {
		a.LoadProblems = append(a.LoadProblems, operations(a.Unsent)+" could not be sent: the rate was not sustained")
	}
	switch targets := r.Settings.Targets; {
	case targets == nil:
	case r.Settings.Search: // it exceeds the targets on purpose
		a.HighestRate = highestRate(*targets, r.Phases)
		if a.HighestRate == 0 {
			a.MissedTargets = []string{"no rate meets " + targets.String()}
		}
	case r.ProbesRates():
		a.MissedTargets = missedTargets(*targets, r.Phases...)
	default: // turns are samples of one measurement
		a.MissedTargets = missedTargets(*targets, whole)
	}
	return a
}

// Problems returns the reasons why the run failed, with the most serious first. A run without any has passed.
func (a Assessment) Problems() (problems []string) {
	if a.Incorrect > 0 {
		problems = append(problems, english.Plural(int(a.Incorrect), "response was", "responses were")+" incorrect")
	}
	if a.Interruption != "" {
		problems = append(problems, "the run ended with an error: "+a.Interruption)
	}
	switch {
	case a.FailedOtherwise > 0 && a.FailedInFault > 0:
		problems = append(problems, operations(a.FailedOtherwise)+" failed outside the injected faults")
	case a.FailedOtherwise > 0:
		problems = append(problems, operations(a.FailedOtherwise)+" failed")
	}
	if a.FailedInFault > 0 {
		problems = append(problems, operations(a.FailedInFault)+" failed during an injected fault")
	}
	return slices.Concat(problems, a.LoadProblems, a.MissedTargets)
}

func operations(n int64) string { return english.Plural(int(n), "operation", "") }

// Whole returns the operations of all phases as one phase.
func (r Run) Whole() Phase {
	whole := Phase{Name: "the run", Seconds: r.Seconds()}
	for _, p := range r.Phases {
		whole.Operations = append(whole.Operations, p.Operations...)
		whole.Unsent += p.Unsent
	}
	return whole
}

// ProbesRates reports whether the run tried several rates, of which the cluster need not sustain all.
func (r Run) ProbesRates() bool {
	if r.Settings.Steps || r.Settings.Search {
		return true
	}
	// Older results lack those settings. The rates of a merged run also differ if a generator stopped early.
	return r.Parts == nil && slices.ContainsFunc(r.Phases, func(p Phase) bool { return p.Rate != r.Phases[0].Rate })
}

// failuresInFaults returns the sum of the failures that the table of faults shows.
func (r Run) failuresInFaults() (n int64) {
	for mark := range r.Marks {
		for _, s := range r.Timeline.Operations {
			n += r.failuresIn(mark, s)
		}
	}
	return n
}

// failuresIn counts the failures of a series between the start of a fault, given by its index, and the end of its
// aftermath. Where faults overlap, a failure belongs to the one that began last.
func (r Run) failuresIn(mark int, s Series) (n int64) {
	for second, errors := range s.Errors {
		latest := -1
		for i, m := range r.Marks {
			covers := second >= int(m.At) && float64(second) < max(m.At, m.Until)+FaultAftermath
			if covers && (latest < 0 || m.At >= r.Marks[latest].At) {
				latest = i
			}
		}
		if latest == mark {
			n += errors - s.IncorrectAt(second)
		}
	}
	return n
}

// highestRate returns the highest rate among the phases that met the targets, or 0.
func highestRate(targets Objective, phases []Phase) (highest float64) {
	for _, p := range phases {
		if met, _ := targets.Met(p); met {
			highest = max(highest, p.Rate)
		}
	}
	return highest
}

// missedTargets returns the reason for each phase that missed the targets. It leaves out failures, which an assessment
// reports by themselves.
func missedTargets(targets Objective, phases ...Phase) (missed []string) {
	for _, p := range phases {
		met, why := targets.Met(p)
		onlyFailures := p.Wrong() > 0 && p.Unsent == 0 && p.Successes() > 0
		switch slow := targets.exceeded(p); {
		case slow != "":
			missed = append(missed, fmt.Sprintf("%s missed %s: %s", p.Name, targets, slow))
		case !met && !onlyFailures:
			missed = append(missed, fmt.Sprintf("%s cannot be judged against %s: %s", p.Name, targets, why))
		}
	}
	return missed
}
