package bench

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestCustomMix(t *testing.T) {
	for list, want := range map[string]string{
		"patient-read=80,patient-update=20":               "[{patient-read 80} {patient-update 20}]",
		" trace-exact = 1, patient-update=0":              "[{trace-exact 1}]",
		"patient-read=1,patient-read=2":                   "twice",
		"patient-read,trace-exact":                        "needs a weight",
		"patient-read=0.8":                                "whole number",
		"patient-read=-1":                                 "whole number",
		"patient-read=9223372036854775807":                "whole number",
		"patient-read=0":                                  "every weight",
		"event-delay=1,event-collect=1":                   "cannot be mixed",
		"prescription-nominated=1,prescription-release=1": "cannot be mixed",
		"reads=1": "patient-update",
		"nothing": "patient-update",
	} {
		mix, err := LookupMix(list)
		if got := fmt.Sprint(mix.Shares, err); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", list, got, want)
		}
	}
}

// The name of a mix, which reports show, gives the same mix again.
func FuzzLookupMix(f *testing.F) {
	f.Add("patient-read=+8, trace-exact=0,patient-update=02")
	f.Fuzz(func(t *testing.T, list string) {
		mix, err := LookupMix(list)
		if err != nil {
			return
		}
		again, err := LookupMix(mix.Name)
		if err != nil || len(mix.Shares) == 0 || !slices.Equal(mix.Shares, again.Shares) {
			t.Errorf("%v became %v: %v", mix, again, err)
		}
	})
}
