package release

import (
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestBuildFormats(t *testing.T) {
	const when = "2026-11-20T12:00:00Z"
	settings := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{
			{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.time", Value: when}, {Key: "vcs.modified", Value: modified},
		}
	}
	for _, test := range []struct {
		settings    []debug.BuildSetting
		short, long string // after the number
	}{
		{nil, "", ""},
		{settings("false"), "+0123456789ab", " 0123456789ab " + when},
		{settings("true"), "+0123456789ab", " 0123456789ab (modified) " + when},
	} {
		b := Of(&debug.BuildInfo{Settings: test.settings})
		if b.Short() != Number+test.short || b.String() != "vertebra v"+Number+test.long {
			t.Errorf("%v is formatted as %q and %q", test.settings, b.Short(), b)
		}
	}
}

func TestReleaseIsNamedEverywhere(t *testing.T) {
	patch := regexp.MustCompile(`\.\d+(-dev)?$`)
	for file, want := range map[string]string{
		"README.md":                   "release " + patch.ReplaceAllString(Number, "$1") + ".",
		"docs/deploy/helm/Chart.yaml": "version: " + Number + " appVersion: " + Number,
		"docs/operations/upgrade.md":  "`v" + Number + "`",
	} {
		text, err := os.ReadFile("../../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(strings.Join(strings.Fields(string(text)), " "), want) {
			t.Errorf("%s lacks %q", file, want)
		}
	}
}
