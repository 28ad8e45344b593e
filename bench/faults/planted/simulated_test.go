package planted

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

var simulated = flag.Duration("simulated", 0, "have the simulator look for each planted bug, for so much real time at most")

// The simulator runs one seed after the other with each bug, until a run fails. The same seeds pass without a bug.
func TestSimulatorFindsPlantedBugs(t *testing.T) {
	if *simulated == 0 {
		t.Skip("takes up to hours: say with -simulated how long each bug is looked for")
	}
	binary := filepath.Join(t.TempDir(), "simulation")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-tags", "simulation",
		"-ldflags", "-checklinkname=0 -X vertebra/cluster/shard.assertions=on",
		"-overlay", overlay(t, switched(t, plants())), "-o", binary, "./lab/simulation")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	run := func(t *testing.T, bug string, arguments ...string) (string, error) {
		command := exec.CommandContext(t.Context(), binary, arguments...)
		command.Env = append(os.Environ(), switchName+"="+bug)
		out, err := command.CombinedOutput()
		return string(out), err
	}
	found := regexp.MustCompile(`FOUND in (\S+), (.*)`)
	passes := map[string]bool{} // seeds, without a bug
	for _, p := range plants() {
		t.Run(p.name, func(t *testing.T) {
			out, _ := run(t, p.name, "-test.run=^TestCampaign$", "-campaign", simulated.String(), "-first", "-storms", "-for=1m",
				"-known=false", "-seed=1", "-nodes", strconv.Itoa(cmp.Or(p.nodes, 3)), "-out", t.TempDir(), "-leases="+strconv.FormatBool(p.leases),
				"-shards", strconv.Itoa(p.shards), "-splits="+strconv.FormatBool(p.splits), "-backups="+strconv.FormatBool(p.backups),
				"-audit="+strconv.FormatBool(p.audit), "-pauses="+strconv.FormatBool(p.pauses), "-reverts="+strconv.FormatBool(p.reverts))
			first := found.FindStringSubmatch(out)
			if first == nil {
				t.Fatalf("not found:\n%s", out)
			}
			seed := fmt.Sprint(filepath.Base(first[1]), map[bool]string{true: " with splits"}[p.splits], map[bool]string{true: " with backups"}[p.backups])
			if p.audit {
				seed += " with an audit archive"
			}
			if p.pauses {
				seed += " with pauses"
			}
			if p.reverts {
				seed += " with reverts"
			}
			t.Logf("found with %s %s", seed, first[2])
			if passes[seed] {
				return
			}
			if out, err := run(t, "", "-test.run=^TestFaults$", "-plan", filepath.Join(first[1], "plan.json")); err != nil {
				t.Fatalf("%s fails without the bug too:\n%s", seed, out)
			}
			passes[seed] = true
		})
	}
}
