package submissions

import (
	"strings"
	"testing"

	"vertebra/api/framework/matching"
)

// An unmatched line's reason says what would settle it, but is stored only once every node can read it.
func TestUnmatchedReasons(t *testing.T) {
	sent := matching.Details{Postcode: "ZZ99 3VZ"}
	for _, c := range []struct {
		result matching.Result
		advice string
	}{
		{matching.Result{Outcome: matching.None, Doubt: matching.DoubtPostcode}, "the home postcode"},
		{matching.Result{Outcome: matching.None, Doubt: matching.DoubtFurtherNames}, "further given names"},
		{matching.Result{Outcome: matching.Several, Doubt: matching.DoubtOtherPerson}, "Check the number"},
		{matching.Result{Outcome: matching.Several}, "ZZ99"},
		{matching.Result{Outcome: matching.Insufficient}, "ZZ99"},
	} {
		code, text := unmatchedReason(sent, c.result).message()
		if code != string(c.result.Outcome) || !strings.Contains(text, c.advice) || !strings.Contains(text, "is kept") {
			t.Errorf("%s %s: %s, %s", c.result.Outcome, c.result.Doubt, code, text)
		}
	}
}
