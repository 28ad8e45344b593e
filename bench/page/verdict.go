package page

import (
	"fmt"
	"strings"

	"vertebra/bench/outcome"
)

// verdict is the beginning of a run's report, in every format.
type verdict struct {
	// Word is passed, failed or noResult, and Reason is the sentence that explains it.
	Word, Reason string
	Checks       []check
	// Reads is the table of read latencies, with its headings first. It is nil if the run had no reads or searches.
	Reads    [][]string
	Warnings []string
}

// The words of a verdict. A run without any operation has no result, although nothing in it has failed.
const passed, failed, noResult = "PASSED", "FAILED", "NO RESULT"

// check is one of the conditions for passing.
type check struct {
	Name string
	// Status is statusOK, statusFailed, or statusNone if the condition does not apply to the run.
	Status string
	Text   string
}

const statusOK, statusFailed, statusNone = "ok", "FAILED", "n/a"

// checkOf returns a check that has passed if ok is set, and otherwise failed.
func checkOf(name string, ok bool, text string) check {
	if ok {
		return check{name, statusOK, text}
	}
	return check{name, statusFailed, text}
}

func verdictOf(r outcome.Run) verdict {
	a := r.Assess()
	v := verdict{Reads: readTable(r), Warnings: r.Findings}
	total := a.Succeeded + a.Incorrect + a.FailedInFault + a.FailedOtherwise
	switch problems := a.Problems(); {
	case len(problems) > 0:
		v.Word, v.Reason = failed, sentence(strings.Join(problems, "; "))
		if a.Incorrect == 0 && a.Succeeded > 0 {
			v.Reason += " No response was incorrect."
		}
	case total == 0:
		v.Word, v.Reason = noResult, "No operation completed while the run was measured."
	default:
		v.Word, v.Reason = passed, "Every response was correct, and no operation failed."
	}

	share := func(n, of int64, what string) string {
		return fmt.Sprintf("%s of %s %s", number(float64(n)), number(float64(of)), what)
	}
	v.Checks = []check{
		checkOf("incorrect responses", a.Incorrect == 0, share(a.Incorrect, a.Succeeded+a.Incorrect, "responses")),
	}
	failures := "failures"
	if len(r.Marks) > 0 {
		failures = "other failures"
		text := share(a.FailedInFault, total, "operations") + ", with " + counted(len(r.Marks), "fault") + " injected"
		if a.FailedInFault > 0 {
			text += "; the benchmark's clients never switch to a healthy node"
		}
		v.Checks = append(v.Checks, checkOf("failures during faults", a.FailedInFault == 0, text))
	}
	v.Checks = append(v.Checks,
		checkOf(failures, a.FailedOtherwise == 0, share(a.FailedOtherwise, total, "operations")),
		loadCheck(r, a), targetCheck(r, a))
	return v
}

// sentence capitalises a text that starts with an ASCII character, and ends it with a full stop.
func sentence(text string) string { return strings.ToUpper(text[:1]) + text[1:] + "." }

// loadCheck says whether the generators sent the planned load.
func loadCheck(r outcome.Run, a outcome.Assessment) check {
	const name = "load"
	result := resultOf(r)
	switch {
	case len(a.LoadProblems) > 0:
		return check{name, statusFailed, strings.Join(a.LoadProblems, "; ")}
	case result.Offered == closedLoop:
		return check{name, statusNone, "no rate was set; the clients completed " + result.Answered + "/s in a closed loop"}
	case r.ProbesRates():
		var unsustained []string
		for _, p := range r.Phases {
			if p.Unsent > 0 {
				unsustained = append(unsustained, offered(p)+"/s")
			}
		}
		if len(unsustained) > 0 {
			return check{name, statusNone, "several rates were tried; not sustained: " + strings.Join(unsustained, ", ")}
		}
		return check{name, statusOK, "every rate that was tried was sustained"}
	}
	return check{name, statusOK, fmt.Sprintf("every operation was sent: %s/s offered, %s/s completed",
		result.Offered, result.Answered)}
}

// targetCheck says whether the run met its latency targets.
func targetCheck(r outcome.Run, a outcome.Assessment) check {
	const name = "latency targets"
	targets := r.Settings.Targets
	switch {
	case targets == nil:
		return check{name, statusNone, "not checked"}
	case len(a.MissedTargets) > 0:
		return check{name, statusFailed, strings.Join(a.MissedTargets, "; ")}
	case r.Settings.Search:
		const format = "%.0f/s is the highest rate that meets a p99 of %v for reads and %v for writes"
		return check{name, statusOK, fmt.Sprintf(format, a.HighestRate, targets.Reads, targets.Writes)}
	}
	text := "the run met " + targets.String()
	reads, writes := r.Whole().Latencies()
	if reads.Supports(99) {
		text += "; reads had " + percentile(reads, 99) + " ms"
	}
	if writes.Supports(99) {
		text += "; writes had " + percentile(writes, 99) + " ms"
	}
	return check{name, statusOK, text}
}
