package edge

import (
	"cmp"
	"runtime/debug"
	"sync"
)

// build is what this program was made from, as the Go toolchain stamped it.
type build struct {
	version string // never empty
	commit  string // "" where the toolchain did not know it
}

// thisBuild is what services say of themselves to everybody.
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

// Version is that of the build.
func Version() string { return thisBuild().version }
