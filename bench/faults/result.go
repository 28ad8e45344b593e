package faults

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"
)

// Verdict is the overall outcome of a run.
type Verdict string

// The verdicts, from best to worst.
const (
	// Passed means that the load was sufficient and there are no findings.
	Passed Verdict = "passed"
	// Void means that the run did too little, or a history could not be checked.
	Void Verdict = "void"
	// Failed means that there are findings.
	Failed Verdict = "failed"
)

// Result is the result of [Run]. Durations are encoded in nanoseconds.
type Result struct {
	Mix      string        `json:"mix"`
	Nodes    int           `json:"nodes"`
	Seed     uint64        `json:"seed"`
	Duration time.Duration `json:"duration"`
	// Operations are counted by kind and outcome.
	Operations map[string]map[string]int64 `json:"operations"`
	// Answered counts the operations with a definite response. PerSecond is their rate, and Minimum the required rate.
	Answered  int64   `json:"answered"`
	PerSecond float64 `json:"perSecond"`
	Minimum   float64 `json:"minimum"`
	Faults    []Fault `json:"faults"`
	// LongestGap is the longest time without an acknowledged write to a patient in use. ServedGap excludes the time in
	// which faults may have left a shard without a majority.
	LongestGap time.Duration `json:"longestGap"`
	ServedGap  time.Duration `json:"servedGap"`
	// Histories counts the checked histories, one per patient, and Undecided those whose check timed out.
	Histories int       `json:"histories"`
	Undecided int       `json:"undecided"`
	Findings  []Finding `json:"findings"`
	Verdict   Verdict   `json:"verdict"`
	// Resizing is set if a run of the resize mix completed its last merge.
	Resizing *ResizeStats `json:"resizing,omitempty"`
}

// finish computes the statistics and the verdict.
func (r *Result) finish(l *Workload) {
	r.Operations = map[string]map[string]int64{}
	for k := range kinds {
		counts := map[string]int64{}
		for o := range outcomes {
			if n := l.counts[k][o].Load(); n > 0 {
				counts[o.String()] = n
			}
		}
		r.Operations[k.String()] = counts
	}
	r.PerSecond = float64(r.Answered) / r.Duration.Seconds()
	everybody := l.subjects.list()
	for i, f := range r.Faults {
		r.Faults[i].LongestGap = longestGap(everybody, span{f.From, min(f.To+recovery, r.Duration)}, span.length)
	}
	voters := l.Config.Replicas
	outages := l.Lab.victims.intervalsWithAtLeast(voters-voters/2, l.Began)
	r.LongestGap = longestGap(everybody, span{0, r.Duration}, span.length)
	r.ServedGap = longestGap(everybody, span{0, r.Duration}, func(gap span) time.Duration {
		// Subtract the outages, which do not overlap each other.
		left := gap.length()
		for _, o := range outages {
			left -= max(0, min(gap.to, o.to)-max(gap.from, o.from))
		}
		return left
	})
	r.Findings = l.Findings
	switch {
	case len(r.Findings) > 0:
		r.Verdict = Failed
	case r.PerSecond < r.Minimum || r.Undecided > 0 || r.lacksFaults():
		r.Verdict = Void
	default:
		r.Verdict = Passed
	}
}

// lacksFaults reports whether the run should have injected faults but injected none.
func (r *Result) lacksFaults() bool { return r.Mix != mixNone && len(r.Faults) == 0 }

// count returns the number of operations with an outcome.
func (r *Result) count(o outcome) (total int64) {
	for _, counts := range r.Operations {
		total += counts[o.String()]
	}
	return total
}

// recovery is how long after healing a write gap is still attributed to the fault.
const recovery = 3 * time.Second

// span is an interval relative to the start of a run.
type span struct{ from, to time.Duration }

func (s span) length() time.Duration { return s.to - s.from }

// longestGap returns the longest time within a span, as measured by length, in which a patient in use was not written.
func longestGap(everybody []*Subject, within span, length func(span) time.Duration) (longest time.Duration) {
	for _, s := range everybody {
		s.mu.Lock()
		used := span{max(within.from, s.born), within.to}
		if s.last > 0 {
			used.to = min(used.to, s.last)
		}
		longest = max(longest, gapOf(s.operations, used, length))
		s.mu.Unlock()
	}
	return longest
}

// gapOf returns the longest time within a span without an acknowledged write.
func gapOf(history []operation, within span, length func(span) time.Duration) (longest time.Duration) {
	before := within.from
	for _, o := range byReturn(history) {
		if o.Kind != kindWrite || o.Outcome != succeeded || o.Return < within.from || o.Return > within.to {
			continue
		}
		longest, before = max(longest, length(span{before, o.Return})), o.Return
	}
	return max(longest, length(span{before, within.to}))
}

// byReturn returns a copy of the history sorted by return time.
func byReturn(history []operation) []operation {
	sorted := slices.Clone(history)
	slices.SortFunc(sorted, func(a, b operation) int {
		switch {
		case a.Return < b.Return:
			return -1
		case a.Return > b.Return:
			return 1
		}
		return 0
	})
	return sorted
}

// saveHistory saves the patient's history as NDJSON and as a Porcupine visualisation.
func (s *Subject) saveHistory(dir string) (err error) {
	name := filepath.Join(dir, "subject-"+strconv.Itoa(s.ordinal))
	file, err := os.Create(name + ".ndjson")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	lines := json.NewEncoder(file)
	for _, o := range s.history() {
		if err := lines.Encode(o); err != nil {
			return err
		}
	}
	picture, err := os.Create(name + ".html")
	if err != nil {
		return err
	}
	m := model(register{1, s.FirstValue})
	_, info := porcupine.CheckOperationsVerbose(m, s.porcupine(), linearizabilityTimeout)
	return errors.Join(porcupine.Visualize(m, info, picture), picture.Close())
}
