package faults

import (
	"testing"
	"time"
)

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
		{"enough", Result{Mix: "kill", Answered: 100, Minimum: 50, Faults: []Fault{{Kind: "kill"}}}, nil, Passed, "passed"},
		{"too little", Result{Mix: mixNone, Answered: 40, Minimum: 50}, nil, Void, "VOID: under 50 operations per second"},
		{"undecided", Result{Mix: mixNone, Answered: 100, Minimum: 50, Undecided: 2}, nil, Void, "VOID: 2 histories undecided"},
		{"found", Result{Answered: 40, Minimum: 50}, []Finding{{wentBack, 1, "x"}}, Failed, "FAILED: 1 findings"},
	} {
		test.result.Duration = time.Second
		l := NewWorkload(&Lab{}, Default(""))
		l.add(test.findings...)
		test.result.finish(l)
		if test.result.Verdict != test.want || test.result.verdictText() != test.words {
			t.Errorf("%s: %s, %q", test.name, test.result.Verdict, test.result.verdictText())
		}
	}
}
