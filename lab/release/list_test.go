package release

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	current "vertebra/api/server/release"
	"vertebra/cluster/versions"
)

const repository = "../.."

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return string(text)
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, []byte(text), 0o700))
}

func splitLines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

// seriesOf returns 0.5 for 0.5.0, 0.5.1 or 0.5.0-dev.
func seriesOf(number string) string { return number[:strings.LastIndex(number, ".")] }

func TestEveryReleaseIsRecordedAndDescribed(t *testing.T) {
	upgradePage := readFile(t, repository, "docs/operations/upgrade.md")
	linePattern := regexp.MustCompile(`^\d+\.\d+\.\d+ [0-9a-f]{7,}$`)
	series := map[string]bool{seriesOf(current.Number): true}
	for i, line := range splitLines(readFile(t, repository, ".ci/releases.txt")) {
		if !linePattern.MatchString(line) {
			t.Fatalf("releases.txt has %q, want a number and a commit", line)
		}
		number, commit, _ := strings.Cut(line, " ")
		series[seriesOf(number)] = true
		_, err := os.Stat(fmt.Sprintf("%s/lab/system/testdata/released/format-%d.zip", repository, i+1))
		if err != nil {
			t.Errorf("release %s has no recorded data: %v", number, err)
		}
		if number != current.Number && !strings.Contains(upgradePage, commit) {
			t.Errorf("the upgrade page lacks commit %s of release %s", commit, number)
		}
	}
	changelog := readFile(t, repository, "CHANGELOG.md")
	for name := range series {
		if !strings.Contains(changelog, "\n## "+name+"\n") {
			t.Errorf("the changelog lacks release %s", name)
		}
	}
	if got, want := len(versions.Earlier()), len(series)-1; got != want {
		t.Errorf("versions.Earlier has %d releases, want %d", got, want)
	}
}
