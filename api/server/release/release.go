package release

import (
	"fmt"
	"runtime/debug"
	"sync"
)

// Number is the semantic version of this release. It is a constant so that a build without git tags or linker flags
// has it too. The cluster version, not this number, decides which formats nodes may write.
const Number = "0.11.0-dev"

// Tag is the release in the form of a Go module version, which the services report.
const Tag = "v" + Number

// Build is what the Go toolchain records about a binary's source. It is zero for a build without version control.
type Build struct {
	Commit, Time string
	Modified     bool
}

var current = sync.OnceValue(func() Build {
	info, _ := debug.ReadBuildInfo()
	return Of(info)
})

// Current returns the build of this binary.
func Current() Build { return current() }

// Of returns the build that info describes. info may be nil.
func Of(info *debug.BuildInfo) (b Build) {
	if info == nil {
		return b
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.time":
			b.Time = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}

// Short returns the release and the commit as one word, so that the status can tell two builds of a release apart.
func (b Build) Short() string {
	if b.Commit == "" {
		return Number
	}
	return fmt.Sprintf("%s+%.12s", Number, b.Commit)
}

// String returns the first line of `vertebra version`. Scripts rely on the order of its fields.
func (b Build) String() string {
	line := "vertebra " + Tag
	if b.Commit == "" {
		return line
	}
	line += fmt.Sprintf(" %.12s", b.Commit)
	if b.Modified {
		line += " (modified)"
	}
	return line + " " + b.Time
}
