package release

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// withRealRun returns a checkout of release 0.2.0 that has the real .ci/run.
func withRealRun(t *testing.T) checkout {
	c := newCheckout(t)
	for name, text := range map[string]string{
		".ci/run":                       readFile(t, repository, ".ci/run"),
		".ci/tool":                      readFile(t, repository, ".ci/tool"),
		"api/server/release/release.go": "const Number = \"0.2.0\"\n",
	} {
		writeFile(t, filepath.Join(c.dir, name), text)
	}
	c.mustRun("git add . && git commit -m second")
	return c
}

// ciRun starts .ci/run with a cache of its own.
const ciRun = "XDG_CACHE_HOME=$PWD/tmp/cache .ci/run "

// SKIP names every step, so the script only reports which ones it would run.
func TestEachSetRunsAllItsSteps(t *testing.T) {
	c := withRealRun(t)
	var all []string
	sets := map[string][]string{}
	for _, line := range splitLines(c.mustRun(ciRun + "--list")) {
		words := strings.Fields(line)
		all = append(all, words[0])
		sets[words[1]] = append(sets[words[1]], words[0])
	}
	summaryLine := regexp.MustCompile(`(?m)^(\w+) +0 +0$`)
	for argument, set := range map[string]string{"": "gate", "gate": "gate", "soak": "soak", "release": "release"} {
		var ran []string
		summary := c.mustRun("SKIP=" + strings.Join(all, ",") + " " + ciRun + argument)
		for _, line := range summaryLine.FindAllStringSubmatch(summary, -1) {
			if line[1] != "all" {
				ran = append(ran, line[1])
			}
		}
		slices.Sort(ran)
		if want := slices.Sorted(slices.Values(sets[set])); len(want) == 0 || !slices.Equal(ran, want) {
			t.Errorf(".ci/run %s runs %v, and lists %v", argument, ran, want)
		}
	}
}

func TestAReleasedNumberNamesOneProgram(t *testing.T) {
	for change, passes := range map[string]bool{
		"true":                               true,
		"touch a_test.go":                    true,
		"echo new >lab/release/testdata/api": true,
		"touch a.go":                         false,
		"touch CHANGELOG.md; git add .; git commit -m notes":         false,
		"git rm .gitignore; echo tmp >.git/info/exclude":             false,
		"touch a.go; sed -i s/0.2.0/0.3.0-dev/ api/server/release/*": true,
	} {
		c := withRealRun(t)
		c.mustRun(`echo "0.2.0 $(git rev-parse --short HEAD)" >>.ci/releases.txt; ` + change)
		out, err := c.run(ciRun + "number")
		if (err == nil) != passes || strings.Contains(out, "Set the next number") == passes {
			t.Errorf("%s: %v\n%s", change, err, out)
		}
	}
}
