package benchcmd

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"vertebra/bench/harness"
	"vertebra/cmd/vertebra/cli"
)

func parseCapacity(t *testing.T, args string) (harness.Capacity, error) {
	t.Helper()
	flags := (&benchProgram{}).benchCapacityCommand().Flags()
	if err := flags.Parse(strings.Fields(args)); err != nil {
		t.Fatal(err)
	}
	var s capacitySettings
	if _, err := cli.MergeSettings(flags, nil, &s); err != nil {
		t.Fatal(err)
	}
	return s.capacity()
}

func TestCapacityComparisons(t *testing.T) {
	const shards, nodes = "[3 nodes, 6 shards 3 nodes, 96 shards]", "[4 × (3 nodes, 6 shards) 12 nodes, 24 shards]"
	for args, want := range map[string][]string{
		"":                                     {shards + " true", shards + " false", nodes + " true"},
		"--compare shards --read-leases false": {shards + " false"},
		"--compare nodes --nodes 12,3,12":      {nodes + " true"},
		"--nodes 3 --shards 12":                {"[3 nodes, 12 shards 3 nodes, 12 shards] true"},
	} {
		c, err := parseCapacity(t, args)
		var got []string
		for _, comparison := range c.Comparisons {
			got = append(got, fmt.Sprintf("%v %s", comparison.Sides, comparison.ReadLeases))
		}
		if err != nil || !slices.Equal(got, want) || !c.Plan.Lab.NoAudit {
			t.Errorf("%q: got %q, NoAudit %t and error %v; want %q", args, got, c.Plan.Lab.NoAudit, err, want)
		}
	}
}

func TestCapacityAcrossCentresWithACustomMix(t *testing.T) {
	c, err := parseCapacity(t, `--across-centres --workload reads,"trace-typo=2,trace-year=1"`)
	if err != nil || len(c.Plan.Links) == 0 || len(c.Mixes) != 2 {
		t.Errorf("links %v, mixes %v, error %v", c.Plan.Links, c.Mixes, err)
	}
}

func TestCapacityRejectsInvalidSettings(t *testing.T) {
	for _, arg := range []string{"--compare=disks", "--read-leases=", "--read-leases=on", "--turns=2", "--capacity-share=0"} {
		name, _, _ := strings.Cut(arg, "=")
		if _, err := parseCapacity(t, arg); err == nil || !strings.HasPrefix(err.Error(), name) {
			t.Errorf("%s: error %v", arg, err)
		}
	}
}

func TestCapacityAcceptsNoWorkload(t *testing.T) {
	if c, err := parseCapacity(t, "--workload="); err != nil || len(c.Mixes) > 0 {
		t.Errorf("%d mixes, error %v", len(c.Mixes), err)
	}
}
