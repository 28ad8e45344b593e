package system

import (
	"strings"
	"testing"

	"vertebra/cmd/vertebra/cli"
)

func TestScenarioUsageErrors(t *testing.T) {
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"too few to lose one":   {[]string{"scale", "--nodes", "2"}, "--nodes"},
		"no older binary there": {[]string{"scale", "--old-binary", "testdata/nothing"}, "--old-binary"},
		"clients of the past":   {[]string{"scale", "--think", "-1s"}, "--think"},
		"no patients to load":   {[]string{"wipe"}, "--file"},
		"no data centres":       {[]string{"wan", "--nodes", "1"}, "--nodes"},
		"a cut of the past":     {[]string{"wan", "--cut", "-1s"}, "--cut"},
		"no binary there":       {[]string{"idle", "--binary", "testdata/nothing"}, "--binary"},
		"too few to compare":    {[]string{"capacity", "--nodes", "3,2"}, "--nodes"},
		"no time away":          {[]string{"repair", "--away", "0s"}, "--away"},
		"a negative copy rate":  {[]string{"repair", "--copy-rate", "32,-1"}, "--copy-rate"},
		"more than all cores":   {[]string{"repair", "--bulk-share", "0.2,2"}, "--bulk-share"},
		"a share in words":      {[]string{"repair", "--bulk-share", "half"}, "bulk-share"},
		"too many shards":       {[]string{"idle", "--shards", "1000"}, "--shards"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newTestProgram()
			if status := p.Run(t.Context(), append([]string{"bench"}, c.args...)); status != cli.ExitUsage || !strings.Contains(p.err.String(), c.want) {
				t.Errorf("status %d, %s", status, p.err.String())
			}
		})
	}
}
