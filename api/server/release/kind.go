package release

import (
	"runtime/debug"
	"slices"
)

// Kind says how this binary was built, which affects its speed and its use of memory: "cgo, static", "cgo, dynamic" or
// "no cgo". The first is the shipped build.
func Kind() string {
	info, _ := debug.ReadBuildInfo()
	return kindOf(info, linkedStatically())
}

func kindOf(info *debug.BuildInfo, static bool) string {
	switch {
	case info == nil:
		return "unknown"
	case !slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"}):
		return "no cgo"
	case static:
		return "cgo, static"
	}
	return "cgo, dynamic"
}
