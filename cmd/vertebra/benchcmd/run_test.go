package benchcmd

import (
	"testing"
	"time"

	"vertebra/bench/outcome"
)

func TestResultsHaveOnlyCheckedTargets(t *testing.T) {
	for name, c := range map[string]struct {
		settings runSettings
		checked  bool
	}{
		"a target alone":  {runSettings{hasTarget: true}, false},
		"steps":           {runSettings{Steps: []string{"1", "2"}}, false},
		"--check-targets": {runSettings{CheckTargets: true}, true},
		"--search":        {runSettings{Search: true}, true},
	} {
		c.settings.Reads, c.settings.Writes = time.Second, time.Minute
		var got outcome.Settings
		c.settings.recordGoals(&got)
		checked := got.Targets != nil && *got.Targets == outcome.Objective{Reads: time.Second, Writes: time.Minute}
		if checked != c.checked || got.Search != c.settings.Search || got.Steps != (name == "steps") {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
