package page

import (
	"fmt"
	"slices"
	"time"

	"vertebra/bench/outcome"
)

// settingFacts returns labels and texts for the known settings of a run.
func settingFacts(r outcome.Run) [][2]string {
	facts := [][2]string{
		{"run", describe(r)},
		{"started", r.Environment.Started.Format(time.RFC3339)},
		{"length", fmt.Sprintf("%g s of warm-up, then %g s measured", r.Settings.WarmUp, r.Settings.Measure)},
		{"version", r.Environment.Program()},
		{"generator", counted(r.Environment.CPUs, "core")},
		{"seed", fmt.Sprint(r.Settings.Seed)},
		{"shards", ifKnown("%d", r.Settings.Shards)},
		{"replicas", ifKnown("%d", r.Settings.Replicas)},
	}
	for _, l := range r.Settings.Links {
		conditions := fmt.Sprintf("%g ms, jitter %g ms, loss %g %%", l.Delay, l.Jitter, l.Loss*100)
		facts = append(facts, [2]string{"link " + l.From + " to " + l.To, conditions})
	}
	return slices.DeleteFunc(facts, func(fact [2]string) bool { return fact[1] == "" })
}

// methodNotes explains the terms that the reports of the runs use.
func methodNotes(runs ...outcome.Run) []string {
	notes := []string{
		"A run passes if no response is incorrect, no operation fails, and the load and any checked targets are met. " +
			"An incorrect response is stale, lacks the expected patient or has the wrong content. " +
			"A failed operation got an error or no response.",
		"Latencies cover successful requests with their retries. At a fixed rate they count from the scheduled start, " +
			"even if all clients were busy. A dash replaces a figure that rests on too few requests.",
	}
	hasRow := func(kind string) bool {
		return slices.ContainsFunc(runs, func(r outcome.Run) bool {
			return slices.ContainsFunc(centreTable(r), func(row []string) bool { return row[1] == kind })
		})
	}
	if slices.ContainsFunc(runs, func(r outcome.Run) bool { return len(r.Marks) > 0 }) {
		notes = append(notes, fmt.Sprintf("A failure counts as during a fault from the fault's start until %d s after its "+
			"end, and only for the latest of several. Each client stays with its node, so the clients of a failed node see "+
			"failures. Times include the warm-up, and recovery counts from the fault's start.", outcome.FaultAftermath))
	}
	if hasRow(latenessRow) {
		notes = append(notes, "Lateness is how long after its scheduled start an idle client sent a request. "+
			"It comes from the generator's machine, and is not subtracted.")
	}
	if hasRow(controlRow) {
		notes = append(notes, "A control is a request to a server that does no work. Its latency is not subtracted.")
	}
	if slices.ContainsFunc(runs, func(r outcome.Run) bool { return causeFacts(r) != nil }) {
		notes = append(notes, "The percentages after slow reads and searches divide their time in the server by what "+
			"they waited for. Unaccounted time has no measured cause, and includes running and waiting for a core.")
	}
	return notes
}
