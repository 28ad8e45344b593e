package clinical

import (
	"fmt"
	"testing"

	"vertebra/api/fhir"
)

func flagOfText(t *testing.T, test string) Flag {
	t.Helper()
	parsed, err := fhir.ParseJSON([]byte(test))
	if err != nil {
		t.Fatal(err)
	}
	return FlagOf(parsed)
}

func TestFlagsOfTheLaboratory(t *testing.T) {
	for interpretations, want := range map[string]Flag{
		`{"coding":[{"code":"HH"}]}`:                           {"Critical high", Critical},
		`{"coding":[{"code":"LL"}],"text":"Phoned"}`:           {"Phoned (critical low)", Critical},
		`{"coding":[{"code":"N"}]}`:                            {"Normal", NoConcern},
		`{"coding":[{"code":"N"}]},{"coding":[{"code":"U"}]}`:  {"Normal, Significant change up", Abnormal},
		`{"coding":[{"system":"urn:local","code":"PANIC"}]}`:   {"PANIC", Abnormal},
		`{"coding":[{"code":"AA"}]},{"coding":[{"code":"H"}]}`: {"Critical abnormal, High", Critical},
	} {
		if got := flagOfText(t, `{"interpretation":[`+interpretations+`]}`); got != want {
			t.Errorf("%s: %v, want %v", interpretations, got, want)
		}
	}
}

// The model lists the values that a result can stand for, in steps of a half.
func TestAValueIsFlaggedIfAllThatItMeansIsOutsideTheRange(t *testing.T) {
	const low, high = 4, 6
	means := map[string]func(actual, sent float64) bool{
		"": func(a, s float64) bool { return a == s }, "<": func(a, s float64) bool { return a < s },
		"<=": func(a, s float64) bool { return a <= s }, ">": func(a, s float64) bool { return a > s },
		">=": func(a, s float64) bool { return a >= s },
	}
	for comparator, couldBe := range means {
		for sent := 2.0; sent <= 8; sent++ {
			want := Abnormal
			for actual := float64(low); actual <= high; actual += 0.5 {
				if couldBe(actual, sent) {
					want = NoConcern
				}
			}
			got := flagOfText(t, fmt.Sprintf(`{"valueQuantity":{"comparator":%q,"value":%v},
				"referenceRange":[{"low":{"value":%d},"high":{"value":%d}}]}`, comparator, sent, low, high))
			if got.Concern != want {
				t.Errorf("%s %v: %v", comparator, sent, got)
			}
		}
	}
}
