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

// Verdict is what a run is worth.
type Verdict string

// The verdicts, from best to worst.
const (
	// Passed: enough was done, and nothing is wrong with what was seen.
	Passed Verdict = "passed"
	// Void: too little was done, or a history could not be judged.
	Void Verdict = "void"
	// Failed: there are findings.
	Failed Verdict = "failed"
)

// Result is what a run saw. Durations are in nanoseconds.
type Result struct {
	Mix      string        `json:"mix"`
	Nodes    int           `json:"nodes"`
	Seed     uint64        `json:"seed"`
	Duration time.Duration `json:"duration"`
	// Operations are counted by kind and outcome.
	Operations map[string]map[string]int64 `json:"operations"`
	// Answered is how many the service answered within the duration, PerSecond and Minimum
	// what that is a second and had to be.
	Answered  int64   `json:"answered"`
	PerSecond float64 `json:"perSecond"`
	Minimum   float64 `json:"minimum"`
	Faults    []Fault `json:"faults"`
	// LongestGap is the longest time that a person in use was not written. ServedGap is the
	// longest of those without the time in which so many nodes had a fault that a shard may
	// have lacked a majority: what is left is the service's own.
	LongestGap time.Duration `json:"longestGap"`
	ServedGap  time.Duration `json:"servedGap"`
	// Histories were judged, a person each; Undecided of them not to the end.
	Histories int       `json:"histories"`
	Undecided int       `json:"undecided"`
	Findings  []Finding `json:"findings"`
	Verdict   Verdict   `json:"verdict"`
	// Resizing is of the mix that splits and merges all shards; nil where that did not come to its end.
	Resizing *Resizing `json:"resizing,omitempty"`
}

// finish counts, and comes to a verdict.
func (r *Result) finish(l *load) {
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
	everybody := l.subjects.everybody()
	for i, f := range r.Faults {
		r.Faults[i].LongestGap = longestGap(everybody, span{f.From, min(f.To+recovery, r.Duration)}, span.length)
	}
	voters := l.config.Replicas
	outages := l.lab.victims.many(voters-voters/2, l.began)
	r.LongestGap = longestGap(everybody, span{0, r.Duration}, span.length)
	r.ServedGap = longestGap(everybody, span{0, r.Duration}, func(gap span) time.Duration {
		// How much of the gap is in none of the outages, which do not overlap.
		left := gap.length()
		for _, o := range outages {
			left -= max(0, min(gap.to, o.to)-max(gap.from, o.from))
		}
		return left
	})
	r.Findings = l.findings
	switch {
	case len(r.Findings) > 0:
		r.Verdict = Failed
	case r.PerSecond < r.Minimum || r.Undecided > 0 || r.spared():
		r.Verdict = Void
	default:
		r.Verdict = Passed
	}
}

// spared: nothing went wrong, where something was to.
func (r *Result) spared() bool { return r.Mix != mixNone && len(r.Faults) == 0 }

// count adds up an outcome of all kinds.
func (r *Result) count(o outcome) (total int64) {
	for _, counts := range r.Operations {
		total += counts[o.String()]
	}
	return total
}

// recovery is how long after its end a fault is held answerable for a gap.
const recovery = 3 * time.Second

// span is a time of a run.
type span struct{ from, to time.Duration }

func (s span) length() time.Duration { return s.to - s.from }

// longestGap is the longest time within a span that a person in use was not written, as
// length measures it.
func longestGap(everybody []*subject, within span, length func(span) time.Duration) (longest time.Duration) {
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

// gapOf is the longest time without an acknowledged write within a span.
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

// byReturn sorts a copy by when operations ended.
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

// keep writes a subject's history, as lines of JSON and as porcupine's picture.
func (s *subject) keep(dir string) (err error) {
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
	m := model(register{1, s.first})
	_, info := porcupine.CheckOperationsVerbose(m, s.porcupine(), judgePatience)
	return errors.Join(porcupine.Visualize(m, info, picture), picture.Close())
}
