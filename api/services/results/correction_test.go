package results

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/sjson"
	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// described returns a numbered document from its conclusion, status, hour of issue and tests, separated by spaces.
func described(description string) string {
	words := strings.Fields(description)
	body, _ := sjson.Set(numbered(words[0], words[1]), "entry.4.resource.issued", "2025-03-04T0"+words[2]+":00:00Z")
	body, _ = sjson.SetRaw(body, "entry.4.resource.code", `{"coding":[{"system":"s","code":"general"}]}`)
	for _, test := range words[3:] {
		body, _ = sjson.SetRaw(body, "entry.-1",
			`{"resource":{"resourceType":"Observation","code":{"coding":[{"system":"s","code":"`+test+`"}]}}}`)
	}
	return body
}

func TestWhichReportADocumentBelongsTo(t *testing.T) {
	for want, histories := range map[string][][]string{
		"[C]": {
			{"C corrected 3 k", "F final 2 k"}, {"C corrected 3", "F final 2 k"}, {"C corrected 3 k", "F final 2"},
			{"P partial 1 k", "C corrected 3 k", "F final 2 k"}, {"F final 2 k", "C corrected 3 k", "P partial 1 k"},
			{"B amended 3 k", "C corrected 4 k", "F final 2 k"}, {"C corrected 3 k", "F final 2 k", "F final 2 k"},
		},
		"[C F]": {{"F final 2 k", "C corrected 3 na"}, {"F final 1 k", "C corrected 3 na", "G final 2 na"}},
		"[C P]": {
			{"P preliminary 1 k", "F final 2 k", "C corrected 3 k"}, {"P registered 1 k", "F final 2 k na", "C entered-in-error 3"},
		},
		"[C G]": {
			{"C corrected 3 k", "G final 2 na"}, {"C corrected 3 k", "G final 3 k"}, {"C corrected 3 k", "G final 4 k"},
			{"C corrected 3 k", "F final 1 k", "G final 2 k"}, {"F final 1 k", "C corrected 3 k", "G final 1 k"},
			{"G final 1 na", "P preliminary 2 k", "C amended 3 k"},
		},
		"[C F G]": {
			{"F final 1 k", "G final 2 k", "C corrected 3 k"}, {"F final 1 k", "G partial 2 na", "C entered-in-error 3"},
			{"F final 1 k", "G final 2 na", "C corrected 3 urea"},
		},
	} {
		for _, history := range histories {
			f := newFixture(t)
			for _, description := range history {
				f.send(labA, described(description))
			}
			if got := f.listed("conclusion"); got != want {
				t.Errorf("%q: got %s, want %s", history, got, want)
			}
		}
	}
}

func TestASuccessorReplacesOnlyByACorrection(t *testing.T) {
	for _, c := range []struct {
		predecessor, successor []string
		want                   string
	}{
		{[]string{"F final 1 k"}, []string{"C corrected 2 k", "D corrected 3 k"}, "[D]"},
		{[]string{"F final 1 k"}, []string{"F corrected 2 k"}, "[F]"},
		{[]string{"F final 1 k"}, []string{"F final 2 k"}, "[F F]"},
		{[]string{"F final 1 k"}, []string{"C corrected 2 na"}, "[C F]"},
		{[]string{"F final 1 k"}, []string{"G final 2 k", "C corrected 3 k"}, "[C F]"},
		{[]string{"F final 1 k"}, []string{"G final 2 na", "C corrected 3 k"}, "[C G]"},
	} {
		f := newFixture(t)
		f.successor = labB
		for _, description := range c.predecessor {
			f.send(labA, described(description))
		}
		for _, description := range c.successor {
			f.send(labB, described(description))
		}
		if got := f.listed("conclusion"); got != c.want {
			t.Errorf("%q, then %q: got %s, want %s", c.predecessor, c.successor, got, c.want)
		}
	}
}

// Whatever the order, the last correction is current and its report's final version is not. Other reports all stay.
func TestACorrectionEndsCurrentInEveryOrder(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		history := []string{"F final 3 k", "C " + rapid.SampledFrom([]string{"amended", "corrected"}).Draw(t, "status") + " 6 k"}
		for _, optional := range []string{"P preliminary 2 k", "B amended 5 k"} {
			if rapid.Bool().Draw(t, optional) {
				history = append(history, optional)
			}
		}
		history, want := rapid.Permutation(history).Draw(t, "order"), []string{"C"}
		for i := range rapid.IntRange(0, 2).Draw(t, "others") {
			name, hour := fmt.Sprint("G", i), rapid.IntRange(1, 9).Draw(t, "hour")
			at := rapid.IntRange(0, len(history)).Draw(t, "place")
			history, want = slices.Insert(history, at, fmt.Sprint(name, " final ", hour, " na")), append(want, name)
		}
		f := newFixture(t)
		for _, description := range history {
			f.send(labA, described(description))
		}
		if got := strings.Replace(f.listed("conclusion"), " P", "", 1); got != fmt.Sprint(want) {
			t.Fatalf("%q: got %s, want %v", history, got, want)
		}
	})
}
