package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakeRun replaces .ci/run. It logs each step, and ends the step that AT names with the command in DO.
const fakeRun = `#!/usr/bin/env bash
set -eu
case $1 in
--number) echo "${NUMBER:-0.2.0}"; exit ;;
--checks) printf '%s\n' test fuzz:a fuzz:b; exit ;;
--tests) if [ "$2" = test ]; then echo .; else echo "^${2#fuzz:}_"; fi; exit ;;
fuzz:*) [ "$FUZZTIME" = 10s ] ;;
files) echo program >"$RELEASE_FILES/program" ;;
record) echo "new${CI:-}" | tee lab/release/testdata/api >lab/system/testdata/released/new ;;
esac
echo "$1" >>tmp/steps
[ "$1" != "${AT:-}" ] || eval "$DO"
`

const (
	everyCheck = "test fuzz:a fuzz:b"
	everyStep  = everyCheck + " files record"
	firstLine  = "0.1.0 1234567\n"
	filesDir   = "tmp/release/vertebra-0.2.0"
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

func TestReleaseRunsWhatHasNotPassed(t *testing.T) {
	type attempt struct {
		command, steps, prints string
		passes                 bool
	}
	const (
		release  = ".ci/release"
		rehearse = "NUMBER=0.2.0-dev " + release
		passed   = "Every check passed"
	)
	failure := attempt{"AT=fuzz:b DO=false " + release, everyCheck, "fuzz:b failed", false}
	resumed := attempt{release, "fuzz:b files record", passed, true}
	skip := attempt{
		`AT=test DO='printf "SKIPPED:\n  test: a tool\n"' ` + rehearse, everyCheck + " files", "are in", true,
	}
	for name, attempts := range map[string][]attempt{
		"failure":          {failure, resumed},
		"interruption":     {{"AT=fuzz:b DO='kill -9 $PPID' " + release, everyCheck, "", false}, resumed},
		"changed tree":     {failure, {"touch a; git add a; git commit -m a; " + release, everyStep, passed, true}},
		"same tree":        {failure, {"git commit --amend -m other; " + release, resumed.steps, passed, true}},
		"uncommitted file": {{"touch a; " + release, "", "?? a", false}},
		"second run":       {{"AT=test DO=.ci/release " + release, "test", "another .ci/release", false}},
		"released number":  {{"NUMBER=0.1.0 " + release, everyCheck + " files", "Nothing was recorded", true}},
		"changed test": {
			{rehearse, everyCheck + " files", passed, true},
			{"touch b_test.go; git add .; git commit -m b; " + release, "test fuzz:b files record", passed, true},
		},
		"failed check left out": {
			failure,
			{"SKIP=fuzz " + rehearse, "files", "FAILED, and SKIP then named them:\n  fuzz:b\nThe other", true},
			{"cat tmp/release/*-dev/FAILED.txt", "", "fuzz:b\n", true},
			resumed,
		},
		"edit during a check": {
			{"AT=test DO='touch a' " + release, "test", "?? a", false},
			{"rm a; " + release, everyStep, passed, true},
		},
		"commit during a check": {
			{"AT=test DO='git commit --amend -m other' " + release, "test", "another commit", false},
		},
		"failed build and recording": {
			{"AT=files DO=false " + release, everyCheck + " files", "", false},
			{"AT=record DO=false " + release, "files record", "", false},
			{release, "files record", "0.2.0 is recorded", true},
		},
		"missing tool": {
			skip,
			{rehearse, "files", "SKIPPED:\n  test: a tool\n", true},
			{release + " --retry-skipped", "test files record", passed, true},
		},
		"failed retry": {
			skip,
			{"AT=test DO=false " + release + " --retry-skipped", "test", "test failed", false},
			{release, "test files record", passed, true},
		},
		"shared work": {
			{release + " --only fuz", "", "there is no check", false},
			{release + " --only fuzz:b", "fuzz:b", "Copy", true},
			{"AT=fuzz:a DO=false " + release + " --only fuzz test", "fuzz:a", "fuzz:a failed", false},
			{release + " --only fuzz", "fuzz:a", "Copy", true},
			{release, "test files record", passed, true},
		},
		"step left out": {
			{"SKIP=fuzz " + rehearse, "test files", "fuzz:b: the whole step", true},
			{release, "fuzz:a fuzz:b files record", passed, true},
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
	c.mustRun("CI=true SKIP=fuzz:a .ci/release")
	commit := c.mustRun("git rev-parse HEAD")[:8]
	for command, want := range map[string]string{
		"cat .ci/releases.txt":                         firstLine + "0.2.0 " + commit + "\n",
		"cat lab/release/testdata/api":                 "new\n",
		"cat " + filesDir + "/SKIPPED.txt":             "fuzz:a: the whole step (SKIP names it)\n",
		"cd " + filesDir + "; sha256sum -c SHA256SUMS": "SKIPPED.txt: OK\nprogram: OK\n",
	} {
		if got := c.mustRun(command); got != want {
			t.Errorf("%s printed %q, want %q", command, got, want)
		}
	}
}
