package edge

import (
	"cmp"
	"runtime/debug"
	"sync"
)

// build is the version information from the Go toolchain.
type build struct {
	version string // never empty
	commit  string // empty if unknown
}

// thisBuild returns the version that services report.
var thisBuild = sync.OnceValue(func() build {
	info, _ := debug.ReadBuildInfo()
	if info == nil {
		info = &debug.BuildInfo{}
	}
	b := build{version: cmp.Or(info.Main.Version, "(unknown)")}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			b.commit = s.Value
		}
	}
	return b
})

// Version returns the version of this binary.
func Version() string { return thisBuild().version }
