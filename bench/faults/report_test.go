package faults

import (
	"strings"
	"testing"
	"time"
)

// p99 is the maximum of twenty outages, but not of a hundred.
func TestOutages(t *testing.T) {
	for _, test := range []struct {
		count int
		want  string
	}{
		{1, "1 times: median 1s, p99 1s, longest 1s\n"},
		{4, "4 times: median 2s, p99 4s, longest 4s\n"},
		{100, "100 times: median 50s, p99 1m39s, longest 1m40s\n"},
		{0, ""},
	} {
		var outages Outages
		for i := range test.count {
			outages = append(outages, Outage{Took: time.Duration(test.count-i) * time.Second})
		}
		var text strings.Builder
		if err := outages.WriteText(&text); err != nil || text.String() != test.want {
			t.Errorf("%d: %q %v", test.count, text.String(), err)
		}
	}
}

// Findings take precedence, and an inconclusive run does not pass.
func TestVerdict(t *testing.T) {
	for _, test := range []struct {
		name     string
		result   Result
		findings []Finding
		want     Verdict
		words    string
	}{
		{"spared", Result{Mix: "kill", Answered: 100, Minimum: 50}, nil, Void, "VOID: no fault was carried out"},
		{"enough", Result{Mix: "kill", Answered: 100, Minimum: 50, Faults: []Fault{{Sort: "kill"}}}, nil, Passed, "passed"},
		{"too little", Result{Mix: mixNone, Answered: 40, Minimum: 50}, nil, Void, "VOID: under 50 operations a second"},
		{"undecided", Result{Mix: mixNone, Answered: 100, Minimum: 50, Undecided: 2}, nil, Void, "VOID: 2 histories undecided"},
		{"found", Result{Answered: 40, Minimum: 50}, []Finding{{wentBack, 1, "x"}}, Failed, "FAILED: 1 findings"},
	} {
		test.result.Duration = time.Second
		l := newLoad(&lab{}, Default(""))
		l.add(test.findings...)
		test.result.finish(l)
		if test.result.Verdict != test.want || test.result.verdictWords() != test.words {
			t.Errorf("%s: %s, %q", test.name, test.result.Verdict, test.result.verdictWords())
		}
	}
}
