package simulation

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

const (
	// seedsFile lists the seeds that CI simulates.
	seedsFile = "testdata/seeds.txt"
	// newSeedPrefix begins the name of a campaign's run that is not one of the fixed ones.
	newSeedPrefix = "seed-"
	// campaignRunLength is the default of -for in a campaign.
	campaignRunLength = 20 * time.Minute
)

type namedPlan struct {
	name string
	plan plan
}

// fixedPlans returns the plans of the fixed seeds, followed by the plans that are saved in testdata.
func fixedPlans(t *testing.T) []namedPlan {
	plans := readSeeds(t, seedsFile)
	files, err := filepath.Glob(filepath.Join("testdata", "*.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		plans = append(plans, namedPlan{strings.TrimSuffix(filepath.Base(file), ".json"), readJSON[plan](t, file)})
	}
	return plans
}

// readSeeds returns the plan for each line of a file of seeds.
func readSeeds(t *testing.T, path string) (plans []namedPlan) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		if strings.TrimSpace(line) == "" {
			continue
		}
		var o planOptions
		flags := flag.NewFlagSet(path, flag.ContinueOnError)
		flags.SetOutput(io.Discard)
		seed := flags.Uint64("seed", 0, "")
		flags.DurationVar(&o.lasts, "for", 0, "")
		flags.DurationVar(&o.calm, "calm", 0, "")
		flags.BoolVar(&o.storms, "storms", false, "")
		flags.BoolVar(&o.splits, "splits", false, "")
		flags.BoolVar(&o.backups, "backups", false, "")
		flags.BoolVar(&o.audit, "audit", false, "")
		flags.BoolVar(&o.pauses, "pauses", false, "")
		flags.BoolVar(&o.reverts, "reverts", false, "")
		if err := flags.Parse(strings.Fields(line)); err != nil {
			t.Fatalf("%s:%d: %v", path, i+1, err)
		}
		if *seed == 0 || o.lasts == 0 || flags.NArg() > 0 {
			t.Fatalf("%s:%d: a line must consist of flags, including -seed and -for", path, i+1)
		}
		plans = append(plans, namedPlan{fmt.Sprintf("line-%d-seed-%d", i+1, *seed), o.draw(*seed)})
	}
	return plans
}

// recordSeed appends a seed to a file of seeds. It may be called from any goroutine, but from only one at a time.
func recordSeed(t *testing.T, path string, seed uint64, o planOptions) {
	line := fmt.Sprintf("-seed %d -for %v", seed, o.lasts)
	if o.calm != 0 {
		line += fmt.Sprint(" -calm ", o.calm)
	}
	if o.storms {
		line += " -storms"
	}
	if o.splits {
		line += " -splits"
	}
	if o.backups {
		line += " -backups"
	}
	if o.audit {
		line += " -audit"
	}
	if o.pauses {
		line += " -pauses"
	}
	if o.reverts {
		line += " -reverts"
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		t.Error(err)
		return
	}
	defer file.Close()
	if _, err := fmt.Fprintln(file, line); err != nil {
		t.Error(err)
	}
}

func TestARecordedSeedGivesTheSamePlan(t *testing.T) {
	path := filepath.Join(t.TempDir(), "seeds.txt")
	all := []planOptions{
		{lasts: time.Hour},
		{lasts: time.Hour, calm: time.Minute},
		{lasts: time.Minute, storms: true, splits: true},
		{lasts: time.Minute, backups: true},
		{lasts: time.Minute, audit: true},
		{lasts: time.Minute, pauses: true},
		{lasts: time.Minute, reverts: true},
	}
	for i, o := range all {
		recordSeed(t, path, uint64(i+1), o)
	}
	plans := readSeeds(t, path)
	if len(plans) != len(all) {
		t.Fatalf("read %d seeds, want %d", len(plans), len(all))
	}
	for i, o := range all {
		if want := o.draw(uint64(i + 1)); !reflect.DeepEqual(plans[i].plan, want) {
			t.Errorf("options %+v: got %+v, want %+v", o, plans[i].plan, want)
		}
	}
}

func TestEveryFixedPlanHasFaults(t *testing.T) {
	for _, p := range fixedPlans(t) {
		if len(p.plan.Faults) == 0 {
			t.Errorf("%s has no faults", p.name)
		}
	}
}
