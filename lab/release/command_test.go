package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakeRun replaces .ci/run. It logs each argument as a step, and ends the step that AT names with the command in DO.
const fakeRun = `#!/usr/bin/env bash
set -eu
for step in "$@"; do
  case $step in
  --number) echo "${NUMBER:-0.2.0}"; exit ;;
  files) echo program >"$RELEASE_FILES/program" ;;
  record) echo "new${CI:-}" | tee lab/release/testdata/api >lab/system/testdata/released/new ;;
  esac
  echo "$step" >>tmp/steps
  [ "$step" != "${AT:-}" ] || eval "$DO"
done
`

const (
	rehearsed = "gate release files"
	everyStep = rehearsed + " record"
	firstLine = "0.1.0 1234567\n"
	filesDir  = "tmp/release/vertebra-0.2.0"
	// skipATool makes the gate report that it lacked a tool.
	skipATool = `AT=gate DO='printf "SKIPPED:\n  test: a tool\n"' `
)

// checkout is a temporary git repository with the real .ci/release.
type checkout struct {
	t   *testing.T
	dir string
}

func newCheckout(t *testing.T) checkout {
	for _, tool := range []string{"bash", "git", "flock", "sha256sum"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	c := checkout{t, t.TempDir()}
	for name, text := range map[string]string{
		".ci/release":                      readFile(t, repository, ".ci/release"),
		".ci/run":                          fakeRun,
		".ci/releases.txt":                 firstLine,
		".gitignore":                       readFile(t, repository, ".gitignore"),
		"lab/release/testdata/api":         "old\n",
		"lab/system/testdata/released/old": "old\n",
		"tmp/bin/go":                       "#!/bin/sh\necho ${GO_VERSION:-go1.99.0}\n",
		"tmp/steps":                        "",
	} {
		writeFile(t, filepath.Join(c.dir, name), text)
	}
	c.mustRun("git init && git config user.name test && git config user.email test@example.org")
	c.mustRun("git add . && git commit -m first")
	return c
}

// run runs a shell command without the caller's git configuration or variables, such as SKIP.
func (c checkout) run(command string) (string, error) {
	cmd := exec.CommandContext(c.t.Context(), "bash", "-c", command)
	cmd.Dir = c.dir
	cmd.Env = []string{"PATH=" + filepath.Join(c.dir, "tmp/bin") + ":" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c checkout) mustRun(command string) string {
	c.t.Helper()
	out, err := c.run(command)
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return out
}

func TestOnlyACommitThatPassesIsRecorded(t *testing.T) {
	type attempt struct {
		command, steps, prints string
		passes                 bool
	}
	const release = ".ci/release"
	recorded := attempt{release, everyStep, "0.2.0 is recorded", true}
	for name, attempts := range map[string][]attempt{
		"failure":          {{"AT=release DO=false " + release, "gate release", "a step failed", false}, recorded},
		"interruption":     {{"AT=gate DO='kill -9 $PPID; exit' " + release, "gate", "", false}, recorded},
		"uncommitted file": {{"touch a; " + release, "", "?? a", false}},
		"second run":       {{"AT=gate DO=.ci/release " + release, "gate", "another .ci/release", false}},
		"released number":  {{"NUMBER=0.1.0 " + release, rehearsed, "Nothing was recorded", true}},
		"in development":   {{"NUMBER=0.2.0-dev " + release, rehearsed, "Nothing was recorded", true}, recorded},
		"step left out":    {{"SKIP=image " + release, rehearsed, "Nothing was recorded, because SKIP", true}, recorded},
		"missing tool":     {{skipATool + release, everyStep, "SKIPPED:\n  test: a tool\n", true}},
		"edit during a check": {
			{"AT=gate DO='touch a' " + release, rehearsed, "?? a", false},
			{"rm a; " + release, everyStep, "Every check passed", true},
		},
		"commit during a check": {
			{"AT=gate DO='git commit --amend -m other' " + release, rehearsed, "another commit", false},
		},
		"failed build and recording": {
			{"AT=files DO=false " + release, rehearsed, "", false},
			{"AT=record DO=false " + release, everyStep, "", false},
			recorded,
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCheckout(t)
			for _, want := range attempts {
				out, err := c.run(": >tmp/steps; " + want.command)
				steps := strings.Join(splitLines(readFile(t, c.dir, "tmp/steps")), " ")
				if steps != want.steps || (err == nil) != want.passes || !strings.Contains(out, want.prints) {
					t.Fatalf("ran %q with the error %v, want %+v:\n%s", steps, err, want, out)
				}
			}
		})
	}
}

func TestReleaseLeavesRecordsAndChecksums(t *testing.T) {
	c := newCheckout(t)
	c.mustRun("CI=true " + skipATool + ".ci/release")
	commit := c.mustRun("git rev-parse HEAD")[:8]
	for command, want := range map[string]string{
		"cat .ci/releases.txt":                         firstLine + "0.2.0 " + commit + "\n",
		"cat lab/release/testdata/api":                 "new\n",
		"cat " + filesDir + "/SKIPPED.txt":             "test: a tool\n",
		"cd " + filesDir + "; sha256sum -c SHA256SUMS": "SKIPPED.txt: OK\nprogram: OK\n",
	} {
		if got := c.mustRun(command); got != want {
			t.Errorf("%s printed %q, want %q", command, got, want)
		}
	}
}
