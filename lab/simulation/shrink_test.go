package simulation

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

var shrinkTries = flag.Int("tries", 3, "how often TestShrink runs a plan before it takes it for one that does not fail")

// shrink removes faults from a plan while it still fails, first in halves and finally one by one. A fault's preceding
// delay is removed with it.
func shrink(p plan, fails func(plan) bool) plan {
	for size := max(len(p.Faults)/2, 1); size > 0; size /= 2 {
		for end := len(p.Faults); end > 0; end -= size { // from the end: faults after the failure go first
			smaller := p
			smaller.Faults = slices.Delete(slices.Clone(p.Faults), max(end-size, 0), end)
			if fails(smaller) {
				p = smaller
			}
		}
	}
	return p
}

// TestShrink minimises a failing plan while it produces the same kind of finding. The subdirectory "smallest" of -out
// holds the smallest plan so far, with the files of its run.
func TestShrink(t *testing.T) {
	if *planFile == "" || *out == "" {
		t.Skip("name a plan that fails with -plan, and a folder with -out")
	}
	kind, scratch := "", filepath.Join(*out, "try")
	fails := func(p plan) bool {
		for try := range *shrinkTries {
			r, _ := runInSubprocess(t, p, scratch)
			at := slices.IndexFunc(r.Findings, func(f finding) bool { return kind == "" || f.Kind == kind })
			if at >= 0 {
				kind = r.Findings[at].Kind
				if err := errors.Join(os.RemoveAll(filepath.Join(*out, "smallest")), os.Rename(scratch, filepath.Join(*out, "smallest"))); err != nil {
					t.Fatal(err)
				}
				fmt.Printf("%d faults, try %d: %.200s\n", len(p.Faults), try+1, r.Findings[at])
				return true
			}
			p.Seed++ // try the same faults with different clients and delays
		}
		return false
	}
	p := readJSON[plan](t, *planFile)
	if !fails(p) {
		t.Fatalf("the plan does not fail in %d tries", *shrinkTries)
	}
	t.Logf("%d of %d faults are left, in %s", len(shrink(p, fails).Faults), len(p.Faults), filepath.Join(*out, "smallest"))
}

// Shrinking keeps exactly the faults that the failure needs, in order.
func TestShrinkingKeepsWhatFails(t *testing.T) {
	p := drawPlan(1, 10*time.Minute, true)
	needed := []fault{p.Faults[3], p.Faults[len(p.Faults)/2], p.Faults[len(p.Faults)-1]}
	small := shrink(p, func(p plan) bool {
		return !slices.ContainsFunc(needed, func(f fault) bool { return !slices.Contains(p.Faults, f) })
	})
	if !slices.Equal(small.Faults, needed) {
		t.Errorf("of %d faults %v are left, want %v", len(p.Faults), small.Faults, needed)
	}
}
